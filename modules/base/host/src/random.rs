//! Random bytes from the host, in the forms that callers need.

use rand_core::{CryptoRng, RngCore, impls};
use zeroize::Zeroizing;

use crate::Node;

/// The host's random number generator, for libraries that generate keys.
pub struct Random<'n>(&'n Node);

impl Node {
    /// Returns the host's random number generator.
    pub fn random(&self) -> Random<'_> {
        Random(self)
    }
}

impl Random<'_> {
    /// Fills a buffer with random bytes.
    pub fn fill(&self, bytes: &mut [u8]) {
        self.0.host.fill_random(bytes);
    }

    /// Returns `length` random lower-case letters and digits, without those that are easily confused.
    pub fn text(&self, length: usize) -> String {
        // The alphabet has 32 characters, so masking a byte selects one without bias.
        const ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
        let mut bytes = Zeroizing::new(vec![0; length]);
        self.fill(&mut bytes);
        bytes.iter().map(|byte| char::from(ALPHABET[usize::from(byte & 31)])).collect()
    }

    /// Returns a random number.
    pub fn number(&mut self) -> u64 {
        self.next_u64()
    }
}

impl RngCore for Random<'_> {
    fn next_u32(&mut self) -> u32 {
        impls::next_u32_via_fill(self)
    }

    fn next_u64(&mut self) -> u64 {
        impls::next_u64_via_fill(self)
    }

    fn fill_bytes(&mut self, bytes: &mut [u8]) {
        self.fill(bytes);
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), rand_core::Error> {
        self.fill(bytes);
        Ok(())
    }
}

impl CryptoRng for Random<'_> {}
