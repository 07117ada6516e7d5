//! Caches parsed corosync.conf texts. The fake consults the file after every program and every sleep, and it rarely changes.

use std::cell::RefCell;
use std::rc::Rc;

use formats::corosync_conf::{ConfNode, CorosyncConf};

/// Enough for the shared and the local file of the few fake nodes that a test has.
const KEPT: usize = 8;

/// A corosync.conf with the views of it that are costly to derive.
pub(super) struct Parsed {
    pub(super) conf: CorosyncConf,
    pub(super) nodes: Vec<ConfNode>,
    pub(super) version: Option<u64>,
    /// Of the nodes and the quorum device together.
    pub(super) votes: u32,
}

impl Parsed {
    /// The node of that name, or an empty one.
    pub(super) fn node(&self, name: &str) -> ConfNode {
        self.nodes.iter().find(|node| node.name == name).cloned().unwrap_or_default()
    }
}

/// `None` for a text that is not valid.
pub(super) fn parse(text: &str) -> Option<Rc<Parsed>> {
    thread_local! {
        static RECENT: RefCell<Vec<(String, Rc<Parsed>)>> = const { RefCell::new(Vec::new()) };
    }
    RECENT.with_borrow_mut(|recent| {
        if let Some((_, parsed)) = recent.iter().find(|(known, _)| known == text) {
            return Some(parsed.clone());
        }
        let conf = CorosyncConf::parse(text).ok()?;
        let votes = conf.expected_votes().saturating_add(conf.qdevice_votes());
        let parsed = Rc::new(Parsed { nodes: conf.nodes(), version: conf.config_version(), votes, conf });
        recent.truncate(KEPT - 1);
        recent.insert(0, (text.to_owned(), parsed.clone()));
        Some(parsed)
    })
}
