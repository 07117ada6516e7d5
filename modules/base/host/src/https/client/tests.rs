//! Tests of the certificate-pinning client against a real TLS server on the loopback interface, with keys generated
//! only for these tests.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{Signer, SigningKey};
use rustls::{
    ServerConfig, ServerConnection, SignatureAlgorithm, SignatureScheme, StreamOwned,
    SupportedProtocolVersion,
};
use sha2::{Digest, Sha256};

use super::exchange;
use crate::https::{Exchange, Fingerprint, HttpsError, Purpose, Reply, Request};

/// A certificate and a private key.
#[derive(Clone, Copy)]
struct Identity(&'static [u8], &'static [u8]);

const RSA: Identity = Identity(
    include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/tls/cert.der")),
    include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/tls/key.der")),
);
/// A different key type, with a certificate that expired long ago. The pin identifies the certificate regardless of its
/// validity period.
const EXPIRED_ECDSA: Identity = Identity(
    include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/tls/ec-cert.der")),
    include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/tls/ec-key.der")),
);
/// A certificate combined with a key that does not belong to it.
const STOLEN: Identity = Identity(
    RSA.0,
    include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/tls/other-key.der")),
);
/// A key type that ring cannot sign with. The key is stored as a raw scalar.
const P521: Identity = Identity(
    include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/tls/p521-cert.der")),
    include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../fake/samples/tls/p521-key.bin")),
);
const STOLEN_P521: Identity = Identity(P521.0, &[1; 66]);
const RESPONSE: &str = "HTTP/1.1 200 OK\r\nContent-Length: 11\r\n\r\n{\"data\":{}}";

/// A TLS server on the loopback interface that handles one connection at a time.
struct Server {
    address: SocketAddr,
    received: Arc<Mutex<String>>,
}

impl Server {
    fn start(identity: Identity, response: &'static str) -> Self {
        Self::start_with(&rustls::version::TLS13, identity, response)
    }

    fn start_with(
        version: &'static SupportedProtocolVersion,
        identity: Identity,
        response: &'static str,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = Self { address: listener.local_addr().unwrap(), received: Arc::default() };
        let (received, config) = (Arc::clone(&server.received), Arc::new(config(version, identity)));
        std::thread::spawn(move || {
            for socket in listener.incoming() {
                serve_one(socket.unwrap(), &config, response, &mut received.lock().unwrap());
            }
        });
        server
    }

    /// Returns the data received on all previous connections. It opens one more connection, which is served only after
    /// those have finished.
    fn received(&self) -> String {
        let mut connection = TcpStream::connect(self.address).unwrap();
        connection.shutdown(Shutdown::Write).unwrap();
        let _ = connection.read(&mut [0; 64]);
        self.received.lock().unwrap().clone()
    }
}

/// A P-521 server key for rustls.
#[derive(Clone)]
struct P521Key(p521::ecdsa::SigningKey);

impl std::fmt::Debug for P521Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("P521Key")
    }
}

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| Box::new(self.clone()) as Box<dyn Signer>)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        let signature: p521::ecdsa::Signature = p521::ecdsa::signature::Signer::sign(&self.0, message);
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}

fn config(version: &'static SupportedProtocolVersion, Identity(certificate, key): Identity) -> ServerConfig {
    #[expect(deprecated, reason = "see the decision on ring in docs/contributing/decisions.md")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let key = match PrivateKeyDer::try_from(key) {
        Ok(key) => provider.key_provider.load_private_key(key).unwrap(),
        Err(_) => Arc::new(P521Key(p521::ecdsa::SigningKey::from_slice(key).unwrap())),
    };
    let certified = rustls::sign::CertifiedKey::new(vec![CertificateDer::from(certificate)], key);
    ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[version])
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(rustls::sign::SingleCertAndKey::from(certified)))
}

fn serve_one(socket: TcpStream, config: &Arc<ServerConfig>, response: &str, received: &mut String) {
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let mut stream = StreamOwned::new(ServerConnection::new(Arc::clone(config)).unwrap(), socket);
    let mut buffer = [0; 4096];
    while !received.ends_with("\r\n\r\n") && !received.ends_with("secret") {
        match stream.read(&mut buffer) {
            Ok(count @ 1..) => received.push_str(&String::from_utf8_lossy(&buffer[..count])),
            _ => return,
        }
    }
    let _ = stream.write_all(response.as_bytes());
    stream.conn.send_close_notify();
    let _ = stream.flush();
}

fn pin(Identity(certificate, _): Identity) -> Fingerprint {
    Fingerprint(Sha256::digest(certificate).into())
}

fn post(address: SocketAddr, pin: Fingerprint) -> Result<Reply, HttpsError> {
    let form = Some("password=secret".into());
    let request = Request { method: "POST", path: "/x".to_owned(), form, ..Request::default() };
    exchange(&Exchange {
        address,
        purpose: Purpose::Request { pin, request },
        timeout: Duration::from_secs(60),
    })
}

#[test]
fn a_server_with_the_pinned_certificate_receives_the_request() {
    for identity in [RSA, EXPIRED_ECDSA, P521] {
        let server = Server::start(identity, RESPONSE);
        let reply = post(server.address, pin(identity)).unwrap();
        assert_eq!(reply.status, Some((200, "OK".to_owned())));
        assert_eq!((reply.body.as_str(), reply.certificate), ("{\"data\":{}}", pin(identity)));
        let received = server.received();
        assert!(received.starts_with("POST /x HTTP/1.1\r\n"), "{received}");
        assert!(received.ends_with("\r\n\r\npassword=secret"), "{received}");
    }
}

#[test]
fn nothing_is_sent_to_a_server_with_a_different_certificate() {
    let server = Server::start(RSA, RESPONSE);
    let error = post(server.address, Fingerprint([0xAA; 32])).unwrap_err();
    assert!(
        matches!(error, HttpsError::CertificateMismatch { presented, .. } if presented == pin(RSA)),
        "{error}"
    );
    assert_eq!(server.received(), "");
}

/// In TLS 1.2, the server proves possession of the key at a different point in the handshake.
#[test]
fn pinning_is_equally_strict_with_tls_1_2() {
    let server = Server::start_with(&rustls::version::TLS12, RSA, RESPONSE);
    assert_eq!(post(server.address, pin(RSA)).unwrap().body, "{\"data\":{}}");
    let server = Server::start_with(&rustls::version::TLS12, P521, RESPONSE);
    assert_eq!(post(server.address, pin(P521)).unwrap().body, "{\"data\":{}}");
    for (identity, pinned) in [(RSA, Fingerprint([0xAA; 32])), (STOLEN, pin(RSA)), (STOLEN_P521, pin(P521))] {
        let server = Server::start_with(&rustls::version::TLS12, identity, RESPONSE);
        post(server.address, pinned).unwrap_err();
        assert_eq!(server.received(), "");
    }
}

#[test]
fn nothing_is_sent_to_a_server_that_lacks_the_private_key() {
    for identity in [STOLEN, STOLEN_P521] {
        let server = Server::start(identity, RESPONSE);
        let error = post(server.address, pin(identity)).unwrap_err();
        assert!(matches!(error, HttpsError::Tls { .. }), "{error}");
        assert_eq!(server.received(), "");
    }
}

#[test]
fn fetching_a_certificate_sends_no_request() {
    let server = Server::start(RSA, RESPONSE);
    let timeout = Duration::from_secs(60);
    let reply =
        exchange(&Exchange { address: server.address, purpose: Purpose::Certificate, timeout }).unwrap();
    assert_eq!((reply.certificate, reply.status), (pin(RSA), None));
    assert_eq!(server.received(), "");
}

#[test]
fn a_peer_that_does_not_respond_times_out() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let timeout = Duration::from_millis(500);
    let probe = Exchange { address: listener.local_addr().unwrap(), purpose: Purpose::Certificate, timeout };
    let error = exchange(&probe).unwrap_err();
    assert!(
        matches!(&error, HttpsError::Tls { reason, .. } if reason == "no response within the timeout"),
        "{error}"
    );
}

/// Either every byte arrives in time but the whole message does not, or the handshake starts and then stalls.
#[test]
fn a_slow_peer_times_out() {
    for pause_ms in [20, 600_000] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            let mut socket = listener.accept().unwrap().0;
            // The header of a long handshake message.
            socket.write_all(&[22, 3, 3, 0x3f, 0xff, 2, 0, 0x3f, 0xfb]).unwrap();
            while socket.write_all(&[0]).is_ok() {
                std::thread::sleep(Duration::from_millis(pause_ms));
            }
        });
        let started = Instant::now();
        let timeout = Duration::from_millis(500);
        let error = exchange(&Exchange { address, purpose: Purpose::Certificate, timeout }).unwrap_err();
        assert!(error.to_string().ends_with("no response within the timeout"), "{error}");
        assert!(started.elapsed() < Duration::from_secs(120));
    }
}

#[test]
fn the_date_is_fetched_from_any_peer_without_sending_credentials() {
    let server = Server::start(RSA, "HTTP/1.1 401 No ticket\r\nDate: Sun, 22 Nov 2026 15:00:00 GMT\r\n\r\n");
    let timeout = Duration::from_secs(60);
    let reply = exchange(&Exchange { address: server.address, purpose: Purpose::Date, timeout }).unwrap();
    assert_eq!(reply.date.as_deref(), Some("Sun, 22 Nov 2026 15:00:00 GMT"));
    let received = server.received();
    assert!(
        received.starts_with("GET /api2/json/access/ticket HTTP/1.1\r\n") && !received.contains("Cookie"),
        "{received}"
    );
}

#[test]
fn a_peer_that_is_not_listening_is_unreachable() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    // Keep the port reserved with a socket that is not listening.
    let reserved = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let address = reserved.local_addr().unwrap();
    let probe = Exchange { address, purpose: Purpose::Certificate, timeout: Duration::from_secs(60) };
    let error = exchange(&probe).unwrap_err();
    assert_eq!(error.to_string(), format!("cannot connect to {address}: Connection refused"));
}

#[test]
fn a_truncated_response_is_an_error() {
    let server = Server::start(RSA, "HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\nshort");
    assert!(matches!(post(server.address, pin(RSA)).unwrap_err(), HttpsError::Protocol { .. }));
}
