//! TLS to one pinned certificate, for the real host. The certificate is judged in the handshake, so a request leaves this
//! node only to who holds the pinned certificate's key.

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

use crate::https::{Ask, Exchange, Fingerprint, HttpsError, Reply, Request, date_of, parse_answer};

/// The longest answer that is read: node lists are a few kilobytes.
const ANSWER_LIMIT: u64 = 1 << 20;

/// Connects, and sends the request if the certificate is the pinned one.
pub fn exchange(exchange: &Exchange) -> Result<Reply, HttpsError> {
    let deadline = Instant::now() + exchange.timeout;
    let peer = Peer { address: exchange.address, deadline };
    match &exchange.ask {
        Ask::Certificate => {
            let (mut stream, certificate) = peer.connect(None)?;
            // The peer need not be notified; one that is does not log a broken connection.
            stream.conn.send_close_notify();
            let _ = stream.flush();
            Ok(Reply { certificate, status: None, date: None, body: String::new() })
        }
        Ask::Date => {
            let (mut stream, certificate) = peer.connect(None)?;
            let question =
                Request { method: "GET", path: "/api2/json/access/ticket".to_owned(), ..Request::default() };
            let date = date_of(&peer.ask(&mut stream, &question)?);
            Ok(Reply { certificate, status: None, date, body: String::new() })
        }
        Ask::Request { pin, request } => {
            let (mut stream, certificate) = peer.connect(Some(*pin))?;
            let answer = peer.ask(&mut stream, request)?;
            match parse_answer(&answer) {
                Ok(Some((status, body))) => Ok(Reply { certificate, status: Some(status), date: None, body }),
                Ok(None) => Err(peer.protocol(format!("the connection ended after {} bytes", answer.len()))),
                Err(error) => Err(peer.protocol(format!("{error:#}"))),
            }
        }
    }
}

type Stream = StreamOwned<ClientConnection, Timed>;

/// The other end, and until when it is talked to.
struct Peer {
    address: SocketAddr,
    deadline: Instant,
}

impl Peer {
    /// A connection whose handshake is over, and the certificate that was shown in it.
    fn connect(&self, pin: Option<Fingerprint>) -> Result<(Stream, Fingerprint), HttpsError> {
        let provider = Arc::new(ring::default_provider());
        let judge = Arc::new(Judge {
            algorithms: provider.signature_verification_algorithms,
            pin,
            shown: OnceLock::new(),
        });
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| self.tls(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(judge.clone())
            .with_no_client_auth();
        let mut connection =
            ClientConnection::new(Arc::new(config), ServerName::IpAddress(self.address.ip().into()))
                .map_err(|error| self.tls(error.to_string()))?;
        let socket = left(self.deadline)
            .and_then(|left| TcpStream::connect_timeout(&self.address, left))
            .map_err(|error| HttpsError::Unreachable { address: self.address, reason: reason(&error) })?;
        let mut socket = Timed { socket, deadline: self.deadline };
        let greeted = connection.complete_io(&mut socket);
        match (judge.shown.get().copied(), pin, greeted) {
            (Some(shown), Some(pinned), _) if shown != pinned => {
                Err(HttpsError::OtherCertificate { address: self.address, shown, pinned })
            }
            (_, _, Err(error)) => Err(self.tls(reason(&error))),
            (None, ..) => Err(self.tls("it shows no certificate".to_owned())),
            (Some(shown), ..) => Ok((StreamOwned::new(connection, socket), shown)),
        }
    }

    /// Sends a request and reads until the peer closes. Only after the handshake: what is written earlier is kept by
    /// rustls in memory that nobody clears (`CommonState::send_plain`).
    fn ask(&self, stream: &mut Stream, request: &Request) -> Result<Vec<u8>, HttpsError> {
        let mut answer = Vec::new();
        let sent = stream.write_all(&request.to_bytes(&self.address));
        let read = sent.and_then(|()| stream.take(ANSWER_LIMIT + 1).read_to_end(&mut answer));
        match read {
            // Some peers close without a word; the length in the answer's head returns whether it is whole.
            Err(error) if error.kind() != ErrorKind::UnexpectedEof => Err(self.tls(reason(&error))),
            _ if answer.is_empty() => Err(self.tls("the connection ended without an answer".to_owned())),
            _ if answer.len() as u64 > ANSWER_LIMIT => {
                Err(self.protocol(format!("it is longer than {ANSWER_LIMIT} bytes")))
            }
            _ => Ok(answer),
        }
    }

    fn tls(&self, reason: String) -> HttpsError {
        HttpsError::Tls { address: self.address, reason }
    }

    fn protocol(&self, reason: String) -> HttpsError {
        HttpsError::Protocol { address: self.address, reason }
    }
}

fn reason(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::TimedOut => "no answer in time".to_owned(),
        ErrorKind::UnexpectedEof => "the connection ended in the handshake".to_owned(),
        _ => {
            let text = error.to_string();
            text.split(" (os error").next().unwrap_or(&text).to_owned()
        }
    }
}

fn left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());
    if left.is_zero() { Err(ErrorKind::TimedOut.into()) } else { Ok(left) }
}

/// rustls takes `WouldBlock` for a pause, and says that all is well where some of the handshake came before it.
fn over(error: io::Error) -> io::Error {
    if error.kind() == ErrorKind::WouldBlock { ErrorKind::TimedOut.into() } else { error }
}

/// A socket on which nothing lasts longer than until the deadline of the whole exchange.
struct Timed {
    socket: TcpStream,
    deadline: Instant,
}

impl Read for Timed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.socket.set_read_timeout(Some(left(self.deadline)?))?;
        self.socket.read(buffer).map_err(over)
    }
}

impl Write for Timed {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket.set_write_timeout(Some(left(self.deadline)?))?;
        self.socket.write(bytes).map_err(over)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.socket.flush()
    }
}

/// Takes the pinned certificate and no other, whatever its name, dates and authority are; any where none is pinned.
#[derive(Debug)]
struct Judge {
    algorithms: WebPkiSupportedAlgorithms,
    pin: Option<Fingerprint>,
    shown: OnceLock<Fingerprint>,
}

impl Judge {
    fn algorithms(&self, scheme: SignatureScheme) -> &WebPkiSupportedAlgorithms {
        if scheme == p521::SCHEME { &p521::ALGORITHMS } else { &self.algorithms }
    }
}

impl ServerCertVerifier for Judge {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let shown = *self.shown.get_or_init(|| Fingerprint(Sha256::digest(certificate).into()));
        if self.pin.is_some_and(|pin| pin != shown) {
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
