//! Performs one raw HTTP exchange over TLS without verifying the certificate, which is how the transcripts were
//! recorded. It can also print the fingerprint of the served certificate.

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, ClientConnection, DigitallySignedStruct, SignatureScheme, StreamOwned};

const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct AcceptAnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.0.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

/// Implements `https-request ADDRESS [--fingerprint]`. It reads the request from standard input and writes the response
/// to standard output.
pub fn run(args: &[&str]) -> i32 {
    let mut request = Vec::new();
    let only_fingerprint = args.contains(&"--fingerprint");
    let result = std::io::stdin()
        .read_to_end(&mut request)
        .map_err(|error| error.to_string())
        .and_then(|_| exchange(args.first().copied().unwrap_or_default(), &request, only_fingerprint));
    match result {
        Ok(response) => i32::from(std::io::stdout().write_all(&response).is_err()),
        Err(error) => {
            eprintln!("{error}");
            1
        }
    }
}

fn exchange(address: &str, request: &[u8], only_fingerprint: bool) -> Result<Vec<u8>, String> {
    let describe = |error: &dyn std::fmt::Display| format!("{address}: {error}");
    #[expect(deprecated, reason = "see the decision on ring in docs/contributing/decisions.md")]
    let provider = Arc::new(ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .map_err(|error| describe(&error))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAnyCertificate(provider)))
        .with_no_client_auth();
    let name = ServerName::try_from("pve").map_err(|error| describe(&error))?;
    let connection = ClientConnection::new(Arc::new(config), name).map_err(|error| describe(&error))?;
    let peer = address.to_socket_addrs().map_err(|error| describe(&error))?.next().ok_or("no address")?;
    let socket = TcpStream::connect_timeout(&peer, TIMEOUT).map_err(|error| describe(&error))?;
    socket.set_read_timeout(Some(TIMEOUT)).map_err(|error| describe(&error))?;
    let mut stream = StreamOwned::new(connection, socket);
    stream.write_all(request).and_then(|()| stream.flush()).map_err(|error| describe(&error))?;
    if only_fingerprint {
        while stream.conn.is_handshaking() {
            stream.conn.complete_io(&mut stream.sock).map_err(|error| describe(&error))?;
        }
        let certificate =
            stream.conn.peer_certificates().and_then(|chain| chain.first()).ok_or("no certificate")?;
        return Ok(fingerprint(certificate).into_bytes());
    }
    let mut response = Vec::new();
    match stream.read_to_end(&mut response) {
        Ok(_) => Ok(response),
        // The response is complete even if the peer closes the connection without a TLS close_notify.
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(response),
        Err(error) => Err(describe(&error)),
    }
}

fn fingerprint(certificate: &[u8]) -> String {
    let hash = ::ring::digest::digest(&::ring::digest::SHA256, certificate);
    let pairs: Vec<String> = hash.as_ref().iter().map(|byte| format!("{byte:02X}")).collect();
    pairs.join(":")
}
