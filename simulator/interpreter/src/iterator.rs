//! A host's position in a play. This is a port of ansible-core's `executor/play_iterator.py`, with its quirks.

use std::sync::Arc;

use crate::load::{Block, Item, Task};

const TASKS: usize = 0;
const RESCUE: usize = 1;
const ALWAYS: usize = 2;
const COMPLETE: usize = 3;

/// The position in one block. A play is a block without `rescue` and `always`.
#[derive(Clone, Default)]
pub struct HostState {
    block: Arc<Block>,
    section: usize,
    next: [usize; 3],
    failed: [bool; 3],
    did_rescue: bool,
    child: Option<Box<HostState>>,
}

impl HostState {
    pub fn new(block: Arc<Block>) -> Self {
        Self { block, ..Self::default() }
    }

    fn has_failure(&self) -> bool {
        self.failed.contains(&true)
    }

    /// Moves to the next task and returns it.
    pub fn advance(&mut self) -> Option<Arc<Task>> {
        while self.section != COMPLETE {
            if let Some(child) = &mut self.child {
                let task = child.advance();
                if child.is_failed() {
                    self.child = None;
                    self.fail();
                } else if task.is_none() {
                    self.child = None;
                }
                if task.is_some() {
                    return task;
                }
            } else if self.section == TASKS && self.is_failed() {
                self.section = RESCUE;
            } else if self.section == RESCUE && self.failed[RESCUE] {
                self.section = ALWAYS;
            } else if let Some(item) = self.block.0[self.section].get(self.next[self.section]) {
                self.next[self.section] += 1;
                match item {
                    Item::Task(task) => return Some(task.clone()),
                    Item::Block(block) => self.child = Some(Box::new(Self::new(block.clone()))),
                }
            } else if self.section == ALWAYS {
                self.section = COMPLETE;
            } else {
                if self.section == RESCUE {
                    if !self.block.0[RESCUE].is_empty() {
                        self.failed = [false; 3];
                    }
                    self.did_rescue = true;
                }
                self.section = ALWAYS;
            }
        }
        None
    }

    pub fn fail(&mut self) {
        if let Some(child) = &mut self.child {
            child.fail();
        } else if self.section != COMPLETE {
            self.failed[self.section] = true;
            let mut later = self.section + 1..COMPLETE;
            self.section = later.find(|section| !self.block.0[*section].is_empty()).unwrap_or(COMPLETE);
        }
    }

    pub fn is_failed(&self) -> bool {
        let has_child_failed = self.child.as_ref().is_some_and(|child| child.is_failed());
        let is_handling = matches!(self.section, RESCUE | ALWAYS);
        if is_handling && has_child_failed {
            true
        } else if self.has_failure() {
            (!is_handling || self.failed[self.section]) && (!self.did_rescue || self.failed[ALWAYS])
        } else {
            has_child_failed && self.block.0[RESCUE].is_empty()
        }
    }

    pub fn is_any_block_rescuing(&self) -> bool {
        self.section == TASKS && !self.block.0[RESCUE].is_empty()
            || self.child.as_ref().is_some_and(|child| child.is_any_block_rescuing())
    }

    /// Inserts included tasks at the current position.
    pub fn insert(&mut self, items: Vec<Item>) {
        if let Some(child) = &mut self.child {
            child.insert(items);
        } else if self.section != COMPLETE {
            let at = self.next[self.section];
            Arc::make_mut(&mut self.block).0[self.section].splice(at..at, items);
        }
    }
}
