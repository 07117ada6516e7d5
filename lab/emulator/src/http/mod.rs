//! HTTP over TLS: the server on port 8006 (`server`), its request handling (`handler`), and requests to other nodes
//! (`client`).

pub mod client;
mod handler;
pub mod message;
pub mod proxy;
pub mod server;
mod tls;
