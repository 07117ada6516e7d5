//! Forwards requests that are addressed to another node. The status is 500 if that node's name does not resolve, 596 if
//! it presents a certificate that the cluster does not know, and 595 if it does not respond.

use std::io::Write;

use super::client::{self, ClientError};
use super::message::{self, JSON, Request, Response, failure};
use crate::api::ApiError;
use crate::certificates;
use crate::corosync;
use crate::host::Host;

pub fn forward(host: &Host, node: &str, request: &Request) -> Response {
    let address = match address_of(host, node) {
        Ok(address) => address,
        Err(error) => return failure(&error),
    };
    match send_upstream(host, node, &address, request) {
        Ok(response) => response,
        Err(error) => Response { status: error.status, reason: error.message, ..Response::default() },
    }
}

/// Returns the address to which requests for a node are forwarded.
pub fn address_of(host: &Host, node: &str) -> Result<String, ApiError> {
    corosync::address_of(host, node).ok_or_else(|| {
        let reason = host.system.resolve(node).err().map_or_else(String::new, |error| client::reason(&error));
        ApiError::die(format!(
            "hostname lookup '{node}' failed - failed to get address info for: {node}: {reason}\n"
        ))
    })
}

fn send_upstream(host: &Host, node: &str, address: &str, request: &Request) -> Result<Response, ClientError> {
    let proxy_error =
        |status: u16, message: String| ClientError { status, message, ..ClientError::default() };
    let certificate_error =
        || proxy_error(596, "error:0A000086:SSL routines::certificate verify failed".to_owned());
    let expected_fingerprint = certificates::node_fingerprint(host, node).map_err(|_| certificate_error())?;
    let mut stream =
        client::open(address, Some(&expected_fingerprint)).map_err(|error| match error.status {
            596 => certificate_error(),
            // Extract the reason from "Can't connect to X:8006 (reason)".
            _ => proxy_error(
                595,
                error.message.rsplit('(').next().unwrap_or_default().trim_end_matches(')').to_owned(),
            ),
        })?;
    let target = match request.query.as_str() {
        "" => request.path.clone(),
        query => format!("{}?{query}", request.path),
    };
    let mut head =
        format!("{} {target} HTTP/1.1\r\nHost: {address}:8006\r\nConnection: close\r\n", request.method);
    for name in ["cookie", "csrfpreventiontoken", "authorization", "content-type"] {
        if let Some(value) = request.header(name) {
            head.push_str(&format!("{name}: {value}\r\n"));
        }
    }
    head.push_str(&format!("Content-Length: {}\r\n\r\n", request.body.len()));
    let io_error = |error: std::io::Error| proxy_error(596, client::reason(&error));
    stream.write_all(head.as_bytes()).and_then(|()| stream.write_all(&request.body)).map_err(io_error)?;
    let (status, reason, body) = message::read_response(&mut stream).map_err(io_error)?;
    let content_type = (!body.is_empty()).then_some(JSON);
    Ok(Response { status, reason, content_type, body })
}
