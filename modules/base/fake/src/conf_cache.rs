//! Caches parsed corosync.conf files. The fake reads the file after every command and every sleep, but it rarely
//! changes.

use std::cell::RefCell;
use std::rc::Rc;

use formats::corosync_conf::{ConfNode, CorosyncConf};

/// The number of cached files. It is enough for the shared and local files of the few fake nodes in a test.
const CACHE_SIZE: usize = 8;

/// A parsed corosync.conf, with the derived values that are expensive to compute.
pub(super) struct ParsedConf {
    pub(super) conf: CorosyncConf,
    pub(super) nodes: Vec<ConfNode>,
    pub(super) version: Option<u64>,
    /// The total votes of the nodes and the quorum device.
    pub(super) votes: u32,
}

impl ParsedConf {
    /// Returns the node with that name, or an empty node if there is none.
    pub(super) fn node(&self, name: &str) -> ConfNode {
        self.nodes.iter().find(|node| node.name == name).cloned().unwrap_or_default()
    }
}

/// Parses a corosync.conf, using the cache. Returns `None` if the text is invalid.
pub(super) fn parse(text: &str) -> Option<Rc<ParsedConf>> {
    thread_local! {
        static RECENT: RefCell<Vec<(String, Rc<ParsedConf>)>> = const { RefCell::new(Vec::new()) };
    }
    RECENT.with_borrow_mut(|recent| {
        if let Some((_, parsed)) = recent.iter().find(|(cached_text, _)| cached_text == text) {
            return Some(parsed.clone());
        }
        let conf = CorosyncConf::parse(text).ok()?;
        let votes = conf.expected_votes().saturating_add(conf.qdevice_votes());
        let parsed = Rc::new(ParsedConf { nodes: conf.nodes(), version: conf.config_version(), votes, conf });
        recent.truncate(CACHE_SIZE - 1);
        recent.insert(0, (text.to_owned(), parsed.clone()));
        Some(parsed)
    })
}
