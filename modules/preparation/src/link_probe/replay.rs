//! Replay protection. A sliding window records which probes of a session have been received: the newest one and the 127
//! before it. Older probes count as already received, so a replayed datagram never gets a second reply.

/// Size of the window. Within it, reordered probes can be distinguished from duplicates.
const WIDTH: u32 = 128;

/// The replay window of one session.
#[derive(Clone, Copy, Debug, Default)]
pub struct Window {
    /// The highest sequence number received, plus one.
    next: u64,
    /// Bitmap of the probes received. Bit 0 is the newest.
    received: u128,
}

impl Window {
    /// Records a sequence number and returns whether it is new.
    pub fn accept(&mut self, sequence: u32) -> bool {
        let number = u64::from(sequence) + 1;
        if number > self.next {
            let advance = u32::try_from(number - self.next).unwrap_or(WIDTH);
            self.received = self.received.checked_shl(advance).unwrap_or(0) | 1;
            self.next = number;
            return true;
        }
        let age = u32::try_from(self.next - number).unwrap_or(WIDTH);
        let Some(bit) = 1_u128.checked_shl(age) else { return false };
        let is_new = self.received & bit == 0;
        self.received |= bit;
        is_new
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn each_sequence_number_is_accepted_once_and_old_ones_are_rejected() {
        let mut window = Window::default();
        let mut accept = |sequence| window.accept(sequence);
        assert!(accept(0) && !accept(0) && accept(2) && accept(1) && !accept(1) && !accept(2));
        assert!(accept(129));
        assert!(!accept(1) && !accept(2) && accept(3));
        assert!(accept(u32::MAX) && !accept(u32::MAX) && !accept(129) && accept(u32::MAX - 127));
        assert!(!accept(u32::MAX - 128));
    }

    proptest! {
        #[test]
        fn window_behaves_like_a_set_of_recent_sequence_numbers(sequences in prop::collection::vec(0_u32..400, 0..300)) {
            let (mut window, mut seen, mut newest) = (Window::default(), BTreeSet::new(), 0);
            for sequence in sequences {
                newest = newest.max(sequence);
                let expected = newest - sequence < WIDTH && seen.insert(sequence);
                prop_assert_eq!(window.accept(sequence), expected, "{}", sequence);
            }
        }
    }
}
