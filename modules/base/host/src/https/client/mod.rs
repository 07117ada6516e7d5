//! The TLS client of the real host, with certificate pinning. The certificate is verified during the handshake, so a
//! request is only ever sent to a server that holds the private key for the pinned certificate.

mod p521;

use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, ClientConnection, DigitallySignedStruct, SignatureScheme, StreamOwned};
use sha2::{Digest, Sha256};

use crate::https::{
    Exchange, Fingerprint, HttpsError, Purpose, Reply, Request, parse_date_header, parse_response,
};

/// Maximum size of a response. Node lists take only a few kilobytes.
const MAX_RESPONSE_SIZE: u64 = 1 << 20;

/// Connects to the server and performs the exchange. A request with a pin is sent only if the certificate matches.
pub fn exchange(exchange: &Exchange) -> Result<Reply, HttpsError> {
    let deadline = Instant::now() + exchange.timeout;
    let peer = Peer { address: exchange.address, deadline };
    match &exchange.purpose {
        Purpose::Certificate => {
            let (mut stream, certificate) = peer.connect(None)?;
            // The notification is optional, but stops the peer from logging a broken connection.
            stream.conn.send_close_notify();
            let _ = stream.flush();
            Ok(Reply { certificate, status: None, date: None, body: String::new() })
        }
        Purpose::Date => {
            let (mut stream, certificate) = peer.connect(None)?;
            let date_request =
                Request { method: "GET", path: "/api2/json/access/ticket".to_owned(), ..Request::default() };
            let date = parse_date_header(&peer.send_request(&mut stream, &date_request)?);
            Ok(Reply { certificate, status: None, date, body: String::new() })
        }
        Purpose::Request { pin, request } => {
            let (mut stream, certificate) = peer.connect(Some(*pin))?;
            let response = peer.send_request(&mut stream, request)?;
            match parse_response(&response) {
                Ok(Some((status, body))) => Ok(Reply { certificate, status: Some(status), date: None, body }),
                Ok(None) => {
                    Err(peer
                        .protocol_error(format!("the connection was closed after {} bytes", response.len())))
                }
                Err(error) => Err(peer.protocol_error(format!("{error:#}"))),
            }
        }
    }
}

type Stream = StreamOwned<ClientConnection, DeadlineSocket>;

/// The server's address and the deadline for the whole exchange.
struct Peer {
    address: SocketAddr,
    deadline: Instant,
}

impl Peer {
    /// Connects and completes the handshake. Returns the stream and the fingerprint of the presented certificate.
    fn connect(&self, pin: Option<Fingerprint>) -> Result<(Stream, Fingerprint), HttpsError> {
        #[expect(deprecated, reason = "see the decision on ring in docs/contributing/decisions.md")]
        let provider = Arc::new(ring::default_provider());
        let verifier = Arc::new(PinVerifier {
            algorithms: provider.signature_verification_algorithms,
            pin,
            presented: OnceLock::new(),
        });
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| self.tls_error(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone())
            .with_no_client_auth();
        let mut connection =
            ClientConnection::new(Arc::new(config), ServerName::IpAddress(self.address.ip().into()))
                .map_err(|error| self.tls_error(error.to_string()))?;
        let socket = time_remaining(self.deadline)
            .and_then(|remaining| TcpStream::connect_timeout(&self.address, remaining))
            .map_err(|error| HttpsError::Unreachable {
                address: self.address,
                reason: describe_io_error(&error),
            })?;
        let mut socket = DeadlineSocket { socket, deadline: self.deadline };
        let handshake = connection.complete_io(&mut socket);
        match (verifier.presented.get().copied(), pin, handshake) {
            (Some(presented), Some(pinned), _) if presented != pinned => {
                Err(HttpsError::CertificateMismatch { address: self.address, presented, pinned })
            }
            (_, _, Err(error)) => Err(self.tls_error(describe_io_error(&error))),
            (None, ..) => Err(self.tls_error("the server presented no certificate".to_owned())),
            (Some(presented), ..) => Ok((StreamOwned::new(connection, socket), presented)),
        }
    }

    /// Sends a request and reads until the peer closes the connection. Call this only after the handshake, because
    /// rustls buffers earlier writes in memory that is never zeroed (`CommonState::send_plain`).
    fn send_request(&self, stream: &mut Stream, request: &Request) -> Result<Vec<u8>, HttpsError> {
        let mut response = Vec::new();
        let write_result = stream.write_all(&request.to_bytes(&self.address));
        let read_result =
            write_result.and_then(|()| stream.take(MAX_RESPONSE_SIZE + 1).read_to_end(&mut response));
        match read_result {
            // Some peers close the connection without a TLS notification. The content length shows whether the response
            // is complete.
            Err(error) if error.kind() != ErrorKind::UnexpectedEof => {
                Err(self.tls_error(describe_io_error(&error)))
            }
            _ if response.is_empty() => {
                Err(self.tls_error("the connection was closed without a response".to_owned()))
            }
            _ if response.len() as u64 > MAX_RESPONSE_SIZE => {
                Err(self.protocol_error(format!("the response is larger than {MAX_RESPONSE_SIZE} bytes")))
            }
            _ => Ok(response),
        }
    }

    fn tls_error(&self, reason: String) -> HttpsError {
        HttpsError::Tls { address: self.address, reason }
    }

    fn protocol_error(&self, reason: String) -> HttpsError {
        HttpsError::Protocol { address: self.address, reason }
    }
}

fn describe_io_error(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::TimedOut => "no response within the timeout".to_owned(),
        ErrorKind::UnexpectedEof => "the connection was closed during the handshake".to_owned(),
        _ => {
            let text = error.to_string();
            text.split(" (os error").next().unwrap_or(&text).to_owned()
        }
    }
}

fn time_remaining(deadline: Instant) -> io::Result<Duration> {
    let remaining = deadline.saturating_duration_since(Instant::now());
    if remaining.is_zero() { Err(ErrorKind::TimedOut.into()) } else { Ok(remaining) }
}

/// Converts `WouldBlock` to `TimedOut`. rustls treats `WouldBlock` as a pause, and reports success if part of the
/// handshake arrived before it.
fn would_block_as_timeout(error: io::Error) -> io::Error {
    if error.kind() == ErrorKind::WouldBlock { ErrorKind::TimedOut.into() } else { error }
}

/// A socket whose reads and writes time out at the deadline of the whole exchange.
struct DeadlineSocket {
    socket: TcpStream,
    deadline: Instant,
}

impl Read for DeadlineSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.socket.set_read_timeout(Some(time_remaining(self.deadline)?))?;
        self.socket.read(buffer).map_err(would_block_as_timeout)
    }
}

impl Write for DeadlineSocket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket.set_write_timeout(Some(time_remaining(self.deadline)?))?;
        self.socket.write(bytes).map_err(would_block_as_timeout)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.socket.flush()
    }
}

/// Accepts only the pinned certificate, regardless of its name, validity period and CA. Without a pin, accepts any
/// certificate.
#[derive(Debug)]
struct PinVerifier {
    algorithms: WebPkiSupportedAlgorithms,
    pin: Option<Fingerprint>,
    presented: OnceLock<Fingerprint>,
}

impl PinVerifier {
    fn algorithms(&self, scheme: SignatureScheme) -> &WebPkiSupportedAlgorithms {
        if scheme == p521::SCHEME { &p521::ALGORITHMS } else { &self.algorithms }
    }
}

impl ServerCertVerifier for PinVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let presented = *self.presented.get_or_init(|| Fingerprint(Sha256::digest(certificate).into()));
        if self.pin.is_some_and(|pin| pin != presented) {
            return Err(rustls::CertificateError::ApplicationVerificationFailure.into());
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed, self.algorithms(signed.scheme))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed, self.algorithms(signed.scheme))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        [self.algorithms.supported_schemes(), vec![p521::SCHEME]].concat()
    }
}

#[cfg(test)]
mod tests;
