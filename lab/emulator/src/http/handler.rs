//! Turns an HTTP request into an API call and its result into a response. This includes authentication, whose errors
//! use PVE's wording.

use serde_json::Map;

use super::message::{Request, Response, failure, json_response, percent_decode};
use super::proxy;
use crate::api::{self, Caller, Reply, tokens};
use crate::auth;
use crate::delays::Step;
use crate::host::Host;

/// Handles a request that this node has received.
pub fn handle(host: &Host, request: &Request) -> Response {
    let Some(path) = request.path.strip_prefix("/api2/json") else {
        if request.path.starts_with("/api2/") {
            return failure(&crate::modelled::not_modelled_error(
                host,
                &format!("{} {}", request.method, request.path),
            ));
        }
        return page(request);
    };
    let path: String = path.split('/').map(|part| percent_decode(part, false)).collect::<Vec<_>>().join("/");
    let caller = match authenticate(host, request, &path) {
        Ok(caller) => caller,
        Err(reason) => {
            host.delays.sleep(Step::FailedLogin);
            return Response { status: 401, reason: reason.to_owned(), ..Response::default() };
        }
    };
    if let Some(node) = api::remote_node(host, &path) {
        return proxy::forward(host, &node, request);
    }
    let call = api::Request { host, method: &request.method, path: &path, params: request.params(), caller };
    match api::call(&call) {
        Ok(reply) => success(reply),
        Err(error) => {
            if error.status == Some(401) {
                host.delays.sleep(Step::FailedLogin);
            }
            failure(&error)
        }
    }
}

/// Handles a path outside the API. The lab has no web interface, and neither did the nodes on which the transcripts
/// were recorded.
fn page(request: &Request) -> Response {
    if request.path == "/" {
        let text = "file error - /usr/share/pve-manager/index.html.tpl: not found";
        return Response {
            status: 500,
            reason: text.to_owned(),
            body: format!("{text}\n").into_bytes(),
            content_type: None,
        };
    }
    let reason = format!("no such file '{}'", request.path);
    Response { status: 404, reason, ..Response::default() }
}

fn authenticate(host: &Host, request: &Request, path: &str) -> Result<Caller, &'static str> {
    let caller = |user: String| Caller { user, is_token: false, is_interactive: false };
    if path == "/access/ticket" {
        return Ok(caller(String::new()));
    }
    if let Some(text) = request.header("authorization").and_then(|text| text.strip_prefix("PVEAPIToken=")) {
        let token = tokens::check(host, text).ok_or("Authentication failed!")?;
        return Ok(Caller { is_token: true, ..caller(token) });
    }
    let Some(ticket) = request.cookie("PVEAuthCookie") else { return Err("No ticket") };
    let Some(user) = auth::check_ticket(host, &ticket) else { return Err("Authentication failed!") };
    if request.method != "GET" {
        let token = request.header("csrfpreventiontoken").unwrap_or_default();
        if !auth::check_csrf(host, &user, token) {
            return Err("Permission denied - invalid csrf token");
        }
    }
    Ok(caller(user))
}

fn success(reply: Reply) -> Response {
    let mut body = Map::new();
    body.insert("data".to_owned(), reply.data);
    if let Some(total) = reply.total {
        body.insert("total".to_owned(), total.into());
    }
    json_response(200, "OK", body)
}
