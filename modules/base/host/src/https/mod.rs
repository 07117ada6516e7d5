//! Types and wire format for HTTPS requests to another node's API with a pinned certificate. The `Host` implementation
//! provides sockets and TLS, and callers interpret the API responses.

pub(super) mod client;

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Duration;

use anyhow::Context;
use formats::pasted_text;
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};

/// The SHA-256 hash of a DER certificate, formatted as in Proxmox VE: `AA:BB:…`.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct Fingerprint(pub [u8; 32]);

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, byte) in self.0.iter().enumerate() {
            let colon = if index == 0 { "" } else { ":" };
            write!(f, "{colon}{byte:02X}")?;
        }
        Ok(())
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// The error for text that is not a SHA-256 fingerprint.
#[derive(Debug, thiserror::Error)]
#[error(
    "fingerprint {0:?} is not a SHA-256 certificate fingerprint (64 hexadecimal digits): run \"pvenode cert info\" \
     on the peer and use the fingerprint of pveproxy-ssl.pem or, if there is none, of pve-ssl.pem"
)]
pub struct InvalidFingerprint(String);

impl FromStr for Fingerprint {
    type Err = InvalidFingerprint;

    /// Parses a fingerprint with or without colons, skipping any label that openssl, pvecm or a browser prints before
    /// it.
    fn from_str(text: &str) -> Result<Self, InvalidFingerprint> {
        let invalid = || InvalidFingerprint(text.to_owned());
        let upper = text.to_ascii_uppercase();
        let labels = ["FINGERPRINT", "SHA256", "SHA-256"];
        let end = labels.iter().filter_map(|label| Some(upper.rfind(label)? + label.len())).max();
        let value = match end {
            // Skip the separator: `=`, `: ` or ` is `.
            Some(end) => upper[end..].trim_start_matches(|character: char| !character.is_ascii_hexdigit()),
            None => &upper,
        };
        let digits = pasted_text::keep_characters(value, "");
        let mut bytes = [0; 32];
        if digits.len() != 2 * bytes.len() || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err(invalid());
        }
        for (index, byte) in bytes.iter_mut().enumerate() {
            *byte = u8::from_str_radix(&digits[2 * index..2 * index + 2], 16).map_err(|_| invalid())?;
        }
        Ok(Self(bytes))
    }
}

impl TryFrom<String> for Fingerprint {
    type Error = InvalidFingerprint;

    fn try_from(text: String) -> Result<Self, InvalidFingerprint> {
        text.parse()
    }
}

impl From<Fingerprint> for String {
    fn from(fingerprint: Fingerprint) -> Self {
        fingerprint.to_string()
    }
}

/// The parameters of one HTTPS connection.
#[derive(Debug)]
pub struct Exchange {
    /// The address of the server.
    pub address: SocketAddr,
    /// What the connection is used for.
    pub purpose: Purpose,
    /// Timeout for the whole exchange: connection, handshake and response.
    pub timeout: Duration,
}

/// The purpose of a connection.
#[derive(Debug)]
pub enum Purpose {
    /// Only fetch the server's certificate. No request is sent.
    Certificate,
    /// Fetch the date from a response that requires no authentication. The server is not verified, so no secret is
    /// sent.
    Date,
    /// Send a request after verifying that the server has the pinned certificate.
    Request {
        /// The only certificate that is accepted.
        pin: Fingerprint,
        /// The request to send after verification.
        request: Request,
    },
}

/// An HTTP request to the API.
#[derive(Debug, Default)]
pub struct Request {
    /// `GET`, `POST` or `DELETE`.
    pub method: &'static str,
    /// The path of the URL.
    pub path: String,
    /// The value of the `PVEAuthCookie` cookie, percent-encoded.
    pub ticket: Option<SecretString>,
    /// The value of the `CSRFPreventionToken` header, which write requests need in addition to the ticket.
    pub csrf: Option<SecretString>,
    /// The body, encoded as `application/x-www-form-urlencoded`.
    pub form: Option<SecretString>,
}

/// The result of an exchange.
#[derive(Clone, Debug)]
pub struct Reply {
    /// The fingerprint of the certificate that the server presented.
    pub certificate: Fingerprint,
    /// The status code and reason phrase. Set only for [`Purpose::Request`].
    pub status: Option<(u16, String)>,
    /// The `Date` header, in HTTP format. Set only for [`Purpose::Date`].
    pub date: Option<String>,
    /// The response body.
    pub body: String,
}

/// The reason why an exchange failed.
#[derive(Debug, thiserror::Error)]
pub enum HttpsError {
    /// The TCP connection could not be established.
    #[error("cannot connect to {address}: {reason}")]
    Unreachable {
        /// The address of the server.
        address: SocketAddr,
        /// The connection error.
        reason: String,
    },
    /// The server presented a certificate other than the pinned one, so nothing was sent.
    #[error(
        "{address} presented certificate {presented} instead of the expected {pinned}, so nothing was sent to it"
    )]
    CertificateMismatch {
        /// The address of the server.
        address: SocketAddr,
        /// The fingerprint of the presented certificate.
        presented: Fingerprint,
        /// The expected fingerprint.
        pinned: Fingerprint,
    },
    /// The TLS handshake or the exchange after it failed.
    #[error("the TLS connection to {address} failed: {reason}")]
    Tls {
        /// The address of the server.
        address: SocketAddr,
        /// The TLS or I/O error.
        reason: String,
    },
    /// The response is not valid HTTP, or has an unexpected size or encoding.
    #[error("{address} sent an invalid HTTP response: {reason}")]
    Protocol {
        /// The address of the server.
        address: SocketAddr,
        /// What is wrong with the response.
        reason: String,
    },
    /// This host implementation does not support HTTPS.
    #[error("HTTPS is not supported on this host")]
    Unsupported,
}

impl Request {
    /// Serialises the request in HTTP/1.1 wire format.
    pub fn to_bytes(&self, host: &SocketAddr) -> zeroize::Zeroizing<Vec<u8>> {
        let body = self.form.as_ref().map_or("", |form| form.expose_secret());
        let ticket = self.ticket.as_ref().map_or("", |ticket| ticket.expose_secret());
        // Allocate the full size up front, because a growing buffer leaves copies of the secret in memory.
        let mut bytes = zeroize::Zeroizing::new(Vec::with_capacity(body.len() + ticket.len() + 1024));
        let mut append =
            |parts: &[&str]| parts.iter().for_each(|part| bytes.extend_from_slice(part.as_bytes()));
        append(&[self.method, " ", &self.path, " HTTP/1.1\r\nHost: ", &host.to_string(), "\r\n"]);
        append(&["Connection: close\r\nAccept: application/json\r\n"]);
        if self.ticket.is_some() {
            append(&["Cookie: PVEAuthCookie=", ticket, "\r\n"]);
        }
        if let Some(csrf) = &self.csrf {
            append(&["CSRFPreventionToken: ", csrf.expose_secret(), "\r\n"]);
        }
        if self.form.is_some() {
            let length = body.len().to_string();
            append(&["Content-Type: application/x-www-form-urlencoded\r\nContent-Length: ", &length, "\r\n"]);
        }
        append(&["\r\n", body]);
        bytes
    }
}

/// Parses the status and body of a response. Returns `None` if the response is incomplete.
pub fn parse_response(bytes: &[u8]) -> anyhow::Result<Option<((u16, String), String)>> {
    let mut headers = [httparse::EMPTY_HEADER; 48];
    let mut response = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(start) =
        response.parse(bytes).context("the response header is not valid HTTP/1.1")?
    else {
        return Ok(None);
    };
    let header = |name: &str| {
        let entry = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
        entry.and_then(|header| std::str::from_utf8(header.value).ok()).map(str::trim)
    };
    anyhow::ensure!(
        header("transfer-encoding").is_none(),
        "the response uses an unexpected transfer encoding"
    );
    let length: usize = match header("content-length") {
        Some(length) => length.parse().context("the content length is not a number")?,
        None => 0,
    };
    let Some(body) = bytes[start..].get(..length) else { return Ok(None) };
    let status = (response.code.unwrap_or(0), response.reason.unwrap_or("").to_owned());
    Ok(Some((status, String::from_utf8_lossy(body).into_owned())))
}

/// Returns the `Date` header of a response. The body may be missing.
pub fn parse_date_header(response: &[u8]) -> Option<String> {
    let mut headers = [httparse::EMPTY_HEADER; 48];
    let mut head = httparse::Response::new(&mut headers);
    head.parse(response).ok()?;
    let date = head.headers.iter().find(|header| header.name.eq_ignore_ascii_case("date"))?;
    std::str::from_utf8(date.value).ok().map(str::to_owned)
}

/// Percent-encodes everything but unreserved characters (RFC 3986).
pub fn percent_encode(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len() * 3);
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b'~') {
            encoded.push(byte as char);
        } else {
            encoded.push('%');
            encoded
                .extend([byte >> 4, byte & 15].map(|digit| b"0123456789ABCDEF"[usize::from(digit)] as char));
        }
    }
    encoded
}

#[cfg(test)]
mod tests {
    use super::*;

    const PVE1: &str =
        "67:0D:DF:10:37:28:49:33:E1:AF:19:BF:0C:7B:F1:0E:36:3F:3F:21:6F:87:69:43:3A:92:EA:5C:5E:FE:1D:F2";

    #[test]
    fn fingerprints_parse_from_all_common_formats_and_print_as_in_pve() {
        for input in [
            PVE1.to_owned(),
            PVE1.to_lowercase(),
            PVE1.replace(':', ""),
            PVE1.replace(':', " "),
            format!("\u{feff}\"{PVE1}\"\r\n"),
            format!("{}\n{}", &PVE1[..48], &PVE1[48..]),
            format!("SHA256 Fingerprint={PVE1}\n"),
            format!("sha256 Fingerprint={}", PVE1.to_lowercase()),
            format!("SHA-256: {PVE1}"),
            format!("X509 SHA256 key fingerprint is {PVE1}."),
            format!("fingerprint: {PVE1}"),
        ] {
            assert_eq!(input.parse::<Fingerprint>().unwrap().to_string(), PVE1, "{input}");
        }
        let sha1 = "SHA1 Fingerprint=67:0D:DF:10:37:28:49:33:E1:AF:19:BF:0C:7B:F1:0E:36:3F:3F:21";
        let ssh = "SHA256:lWpekyxIzfale8QCsv4BqT2yZawT/FuReula3kJXTvA";
        let duplicated = format!("{PVE1} {PVE1}");
        for invalid in
            ["", "67:0D", &PVE1[3..], &PVE1[1..], &PVE1.replace("67", "6G"), sha1, ssh, &duplicated]
        {
            assert!(invalid.parse::<Fingerprint>().is_err(), "{invalid}");
        }
    }

    #[test]
    fn a_response_is_incomplete_until_its_last_byte() {
        let response = b"HTTP/1.1 401 authentication failure\r\nContent-Length: 13\r\n\r\n{\"data\":null}";
        let ((code, reason), body) = parse_response(response).unwrap().unwrap();
        assert_eq!(
            (code, reason.as_str(), body.as_str()),
            (401, "authentication failure", "{\"data\":null}")
        );
        assert!(parse_response(&response[..response.len() - 1]).unwrap().is_none());
        assert!(parse_response(&response[..20]).unwrap().is_none());
        assert!(parse_response(b"SSH-2.0-OpenSSH_10.0\r\n").is_err());
    }

    #[test]
    fn a_form_is_percent_encoded() {
        assert_eq!(percent_encode("root@pam a+b&ü"), "root%40pam%20a%2Bb%26%C3%BC");
    }

    #[test]
    fn debug_output_of_a_request_shows_no_secret() {
        let request = Request { form: Some("password=Secret123!".into()), ..Request::default() };
        assert!(!format!("{request:?}").contains("Secret123"));
    }
}
