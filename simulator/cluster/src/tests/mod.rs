//! Holds the model to the transcripts of real nodes in `lab/emulator/tests/golden`. Each test brings simulated nodes
//! into the recorded state without the product, repeats the recorded commands, and compares the results.

mod cluster;
mod corosync;
mod pmxcfs;
mod pvecm;
mod replay;
#[expect(dead_code, reason = "the emulator's tests use the rest")]
#[path = "../../../../lab/emulator/tests/contract/transcript.rs"]
mod transcript;
