//! HTTP over TLS: the server on port 8006 (`server`), its request handling (`gate`), and requests to other nodes
//! (`client`).

pub mod client;
mod gate;
pub mod message;
pub mod proxy;
pub mod server;
mod tls;
