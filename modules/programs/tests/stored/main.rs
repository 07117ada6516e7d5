//! What format version 1 stored on nodes and in clusters is read, taken up and ended by the present code. The scenes below
//! `v1` were made by a program of that version, and stay as they are: `docs/stored-formats.md` says what follows from a
//! test that fails here.

#[cfg(test)]
mod credentials;
#[cfg(test)]
mod cut_off;
#[cfg(test)]
mod records;
#[cfg(test)]
mod scene;
