//! `/cluster/notifications`: SMTP targets, matchers and the test message. The test message is sent without encryption
//! or authentication. Events never trigger a notification.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::Value;

use super::sections::{self, LIST_SEPARATOR};
use super::{ApiError, ApiResult, Params, Request, lock};

const CONFIG_FILE: &str = "/etc/pve/notifications.cfg";
const PASSWORDS_FILE: &str = "/etc/pve/priv/notifications.cfg";

pub fn call(request: &Request<'_>, rest: &[&str]) -> ApiResult {
    let (host, method) = (request.host, request.method);
    request.caller.require(host, "/mapping/notifications", "Mapping.Modify")?;
    let name_param = request.params.get("name").map_or("", String::as_str);
    let (kind, name) = match (method, rest) {
        ("POST", ["targets", name, "test"]) => return send_test_message(request, name),
        ("POST", ["endpoints", "smtp"]) => ("smtp", name_param),
        ("POST", ["matchers"]) => ("matcher", name_param),
        ("PUT" | "DELETE", ["endpoints", "smtp", name]) => ("smtp", *name),
        ("PUT" | "DELETE", ["matchers", name]) => ("matcher", *name),
        _ => return Err(super::not_modelled(request)),
    };
    let existence_error = || match method {
        "POST" => ApiError::status(
            400,
            format!("Cannot create '{name}', an entity with the same name already exists\n"),
        ),
        _ => ApiError::status(
            404,
            format!("{} '{name}' not found\n", if kind == "smtp" { "endpoint" } else { kind }),
        ),
    };
    lock::with_cluster_lock(host, "file-notifications_cfg", || {
        let (header, mut public) = (format!("{kind}: {name}"), request.params.clone());
        let mut private = Params::from_iter(public.remove_entry("password"));
        private.extend(public.get("delete").map(|keys| ("delete".to_owned(), keys.clone())));
        let reply = sections::change(host, CONFIG_FILE, &header, method, public, existence_error())?;
        if kind == "smtp" {
            sections::change(host, PASSWORDS_FILE, &header, method, private, existence_error())
        } else {
            Ok(reply)
        }
    })
}

fn send_test_message(request: &Request<'_>, name: &str) -> ApiResult {
    let target = sections::read(request.host, CONFIG_FILE).remove(&format!("smtp: {name}"));
    let target =
        target.ok_or_else(|| ApiError::status(404, format!("endpoint '{name}' does not exist\n")))?;
    let failure_message =
        |error| format!("Could not test target: could not notify via endpoint(s): {name}: {error}\n");
    send(&target, name, &request.host.nodename())
        .map_err(|error| ApiError::status(500, failure_message(error)))?;
    Ok(Value::Null.into())
}

fn send(target: &Params, name: &str, node: &str) -> std::io::Result<()> {
    let value = |key: &str| target.get(key).map_or("", String::as_str);
    let port: u16 = value("port").parse().unwrap_or(25);
    let mut stream = TcpStream::connect((value("server"), port))?;
    stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    let mut replies = BufReader::new(stream.try_clone()?).lines();
    let mut lines = vec![format!("HELO {node}"), format!("MAIL FROM:<{}>", value("from-address"))];
    lines.extend(value("mailto").split(LIST_SEPARATOR).map(|recipient| format!("RCPT TO:<{recipient}>")));
    let message = format!(
        "From: \"Proxmox VE\" <{}>\r\nTo: {}\r\nSubject: Test notification\r\n\r\nThis is a test of the notification target '{name}'.\r\n.",
        value("from-address"),
        value("mailto").replace(LIST_SEPARATOR, ", ")
    );
    for line in lines.into_iter().chain(["DATA".to_owned(), message, "QUIT".to_owned()]) {
        let reply = replies.next().transpose()?.unwrap_or_default();
        if !reply.starts_with(['2', '3']) {
            return Err(std::io::Error::other(reply));
        }
        write!(stream, "{line}\r\n")?;
    }
    Ok(())
}
