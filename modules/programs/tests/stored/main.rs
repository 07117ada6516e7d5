//! Verifies that the current code can read, resume and clean up everything that format version 1 stored on nodes and in
//! clusters. The fixtures below `v1` were produced by released binaries and must not be edited.
//! `docs/contributing/stored-formats.md` explains what to do when one of these tests fails.

#[cfg(test)]
mod credentials;
#[cfg(test)]
mod fixture;
#[cfg(test)]
mod identity_changes;
#[cfg(test)]
mod interrupted;
#[cfg(test)]
mod records;
