//! A small HTTP server that passes requests to a single handler. It listens on two ports, one of them with TLS. It
//! limits request size, connection time and the number of connections, so that no client can block it. It is
//! independent of the content that it serves.

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use anyhow::Context as _;
use formats::base64;
use host::https::Fingerprint;
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::{Bytes, Incoming};
use hyper::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, EXPECT, HeaderMap, HeaderName};
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Semaphore;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{LazyConfigAcceptor, TlsAcceptor};

/// Maximum size of a request body. A report from a host with a hundred disks is half this size.
const BODY_LIMIT: usize = 1 << 20;
/// How much of an oversized body is read and discarded so that the client receives the error. Closing a connection with
/// unread data would reset it.
const DISCARD_LIMIT: usize = 16 << 20;
/// Timeout for an entire connection.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of concurrent connections on each port. Further clients have to wait.
const MAX_CONNECTIONS: usize = 64;

/// An HTTP request received by the server.
pub struct HttpRequest {
    /// The HTTP method, such as `GET` or `POST`.
    pub method: String,
    /// The path, without the query string.
    pub path: String,
    /// The token from the `Authorization: Bearer` header.
    pub bearer: Option<SecretString>,
    /// The request body.
    pub body: Vec<u8>,
    /// The client's address.
    pub peer: IpAddr,
    /// Whether the request arrived over TLS.
    pub is_tls: bool,
}

/// An HTTP response to be sent.
pub struct Response {
    /// The HTTP status code.
    pub status: u16,
    /// The media type of the body.
    pub content_type: &'static str,
    /// The response body, which may contain secrets.
    pub body: SecretString,
}

impl Response {
    /// Creates a response with one line of plain text.
    pub fn text(status: u16, line: impl AsRef<str>) -> Self {
        Self {
            status,
            content_type: "text/plain; charset=utf-8",
            body: format!("{}\n", line.as_ref()).into(),
        }
    }
}

/// A self-signed certificate and its key, both as base64-encoded DER. Clients identify the certificate by its
/// fingerprint.
#[derive(Deserialize, Serialize)]
pub struct Identity {
    certificate: String,
    #[serde(serialize_with = "expose")]
    key: SecretString,
}

fn expose<S: serde::Serializer>(secret: &SecretString, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(secret.expose_secret())
}

impl Identity {
    /// Generates a new key and a certificate for `name`.
    pub fn generate(name: &str) -> anyhow::Result<Self> {
        let generated =
            rcgen::generate_simple_self_signed([name.to_owned()]).context("cannot generate a certificate")?;
        let key = base64::encode(generated.signing_key.serialized_der());
        Ok(Self { certificate: base64::encode(generated.cert.der()), key: key.into() })
    }

    /// Returns the fingerprint by which clients identify the certificate.
    pub fn fingerprint(&self) -> anyhow::Result<Fingerprint> {
        let der = base64::decode(&self.certificate).context("the certificate is corrupt")?;
        Ok(Fingerprint(Sha256::digest(der).into()))
    }

    fn acceptor(&self) -> anyhow::Result<TlsAcceptor> {
        let certificate = base64::decode(&self.certificate).context("the certificate is corrupt")?;
        let key = base64::decode(self.key.expose_secret()).context("the certificate's key is corrupt")?;
        #[expect(deprecated, reason = "see the decision on ring in docs/contributing/decisions.md")]
        let config =
            rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
                .with_safe_default_protocol_versions()?
                .with_no_client_auth()
                .with_single_cert(
                    vec![CertificateDer::from(certificate)],
                    PrivatePkcs8KeyDer::from(key).into(),
                )?;
        Ok(TlsAcceptor::from(Arc::new(config)))
    }
}

/// The function that handles a request.
pub type RequestHandler = Arc<dyn Fn(&HttpRequest) -> Response + Send + Sync>;

/// The function called when a client aborts the TLS handshake because it does not trust the certificate.
pub type RejectionHandler = Arc<dyn Fn(IpAddr) + Send + Sync>;

/// Listens on a port at the given local address, or at all addresses if none is given.
pub fn bind(address: Option<IpAddr>, port: u16) -> anyhow::Result<TcpListener> {
    if let Some(address) = address {
        return TcpListener::bind((address, port))
            .with_context(|| format!("cannot listen on port {port} of {address}"));
    }
    let listener = TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).or_else(|error| match error.kind() {
        io::ErrorKind::AddrInUse => Err(error),
        // Fall back to IPv4 on a host without IPv6.
        _ => TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)),
    });
    listener.with_context(|| format!("cannot listen on port {port}"))
}

/// Serves requests until the process exits. `periodic_task` runs in the background, with a pause of `interval` between
/// runs.
pub fn serve(
    http_listener: TcpListener,
    https_listener: TcpListener,
    identity: &Identity,
    handler: &RequestHandler,
    on_rejection: &RejectionHandler,
    interval: Duration,
    periodic_task: impl Fn() + Send + Sync + 'static,
) -> anyhow::Result<()> {
    let acceptor = identity.acceptor()?;
    let periodic_task = Arc::new(periodic_task);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        tokio::spawn(accept(listener(http_listener)?, None, handler.clone(), on_rejection.clone()));
        tokio::spawn(accept(
            listener(https_listener)?,
            Some(acceptor),
            handler.clone(),
            on_rejection.clone(),
        ));
        loop {
            let periodic_task = periodic_task.clone();
            tokio::task::spawn_blocking(move || periodic_task()).await?;
            tokio::time::sleep(interval).await;
        }
    })
}

fn listener(listener: TcpListener) -> io::Result<tokio::net::TcpListener> {
    listener.set_nonblocking(true)?;
    tokio::net::TcpListener::from_std(listener)
}

async fn accept(
    listener: tokio::net::TcpListener,
    acceptor: Option<TlsAcceptor>,
    handler: RequestHandler,
    on_rejection: RejectionHandler,
) {
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    loop {
        let Ok(permit) = permits.clone().acquire_owned().await else { return };
        let Ok((socket, peer)) = listener.accept().await else {
            // The error is temporary, such as running out of file descriptors.
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let (acceptor, handler, on_rejection) = (acceptor.clone(), handler.clone(), on_rejection.clone());
        tokio::spawn(async move {
            let connection = async {
                match acceptor {
                    None => handle_connection(socket, peer, false, handler).await,
                    Some(acceptor) => match handshake(&acceptor, socket).await {
                        Ok(Some(stream)) => handle_connection(stream, peer, true, handler).await,
                        Ok(None) => on_rejection(peer.ip().to_canonical()),
                        // Ignore clients that only check whether the port is open.
                        Err(_) => {}
                    },
                }
            };
            let _ = tokio::time::timeout(CONNECTION_TIMEOUT, connection).await;
            drop(permit);
        });
    }
}

/// Performs the TLS handshake. Returns `None` if the client disconnected after seeing the certificate, which it usually
/// does without an alert.
async fn handshake<S>(acceptor: &TlsAcceptor, socket: S) -> io::Result<Option<TlsStream<S>>>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let client_hello = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), socket).await?;
    Ok(client_hello.into_stream(acceptor.config().clone()).await.ok())
}

/// Serves a single request on a connection.
async fn handle_connection<S>(stream: S, peer: SocketAddr, is_tls: bool, handler: RequestHandler)
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let service = service_fn(move |request| {
        let handler = handler.clone();
        async move { Ok::<_, Infallible>(respond(request, peer, is_tls, &handler).await) }
    });
    // An error means that the client disconnected, so there is no one to report it to.
    let _ = http1::Builder::new()
        .keep_alive(false)
        .max_buf_size(16 << 10)
        .serve_connection(Stream(stream), service)
        .await;
}

async fn respond(
    request: Request<Incoming>,
    peer: SocketAddr,
    is_tls: bool,
    handler: &RequestHandler,
) -> hyper::Response<Full<Bytes>> {
    let (head, body) = request.into_parts();
    let reply = match read_body(body, &head.headers).await {
        Ok(body) => handler(&HttpRequest {
            method: head.method.as_str().to_owned(),
            path: head.uri.path().to_owned(),
            bearer: header_value(&head.headers, &AUTHORIZATION)
                .and_then(|value| value.strip_prefix("Bearer "))
                .map(SecretString::from),
            body,
            peer: peer.ip().to_canonical(),
            is_tls,
        }),
        Err(error_response) => error_response,
    };
    let mut response = hyper::Response::new(Full::new(Bytes::from(reply.body.expose_secret().to_owned())));
    *response.status_mut() = hyper::StatusCode::from_u16(reply.status).unwrap_or_default();
    response.headers_mut().insert(CONTENT_TYPE, hyper::header::HeaderValue::from_static(reply.content_type));
    response
}

fn header_value<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

async fn read_body(mut body: Incoming, headers: &HeaderMap) -> Result<Vec<u8>, Response> {
    let too_long = || Response::text(413, format!("the request is larger than {BODY_LIMIT} bytes"));
    let length =
        header_value(headers, &CONTENT_LENGTH).and_then(|length| length.parse::<usize>().ok()).unwrap_or(0);
    // A client that sends `Expect` has not sent its body yet, so there is nothing to discard.
    if length > DISCARD_LIMIT || length > BODY_LIMIT && headers.contains_key(EXPECT) {
        return Err(too_long());
    }
    let (mut bytes, mut count) = (Vec::new(), 0);
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| Response::text(400, "the request's body is truncated"))?;
        let Ok(data) = frame.into_data() else { continue };
        count += data.len();
        if count <= BODY_LIMIT {
            bytes.extend_from_slice(&data);
        } else if count > DISCARD_LIMIT {
            break;
        }
    }
    if count > BODY_LIMIT { Err(too_long()) } else { Ok(bytes) }
}

/// Adapts a tokio stream to hyper's I/O traits.
struct Stream<S>(S);

impl<S: AsyncRead + Unpin> Read for Stream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        mut cursor: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let mut buffer = [0; 8 << 10];
        let capacity = buffer.len().min(cursor.remaining());
        let mut read_buf = ReadBuf::new(&mut buffer[..capacity]);
        ready!(Pin::new(&mut self.0).poll_read(cx, &mut read_buf))?;
        cursor.put_slice(read_buf.filled());
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> Write for Stream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpStream;
    use std::sync::mpsc::Receiver;

    use super::*;
    use host::https::{Exchange, Purpose, Request};

    /// Starts a server on free ports for the rest of the test. Returns both addresses, the fingerprint, and a channel
    /// of the clients that rejected the certificate.
    fn start_server() -> (SocketAddr, SocketAddr, Fingerprint, Receiver<IpAddr>) {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [http_address, https_address] = [0, 1].map(|index: usize| listeners[index].local_addr().unwrap());
        let identity = Identity::generate("192.0.2.1").unwrap();
        let identity: Identity = serde_json::from_str(&serde_json::to_string(&identity).unwrap()).unwrap();
        let fingerprint = identity.fingerprint().unwrap();
        let handler: RequestHandler = Arc::new(|request| {
            Response::text(
                200,
                format!("{} {} {} {}", request.method, request.path, request.body.len(), request.is_tls),
            )
        });
        let [http_listener, https_listener] = listeners;
        let (sender, rejections) = std::sync::mpsc::channel();
        let on_rejection: RejectionHandler = Arc::new(move |peer| sender.send(peer).unwrap());
        std::thread::spawn(move || {
            serve(
                http_listener,
                https_listener,
                &identity,
                &handler,
                &on_rejection,
                Duration::from_secs(60),
                || (),
            )
        });
        (http_address, https_address, fingerprint, rejections)
    }

    fn send_raw(address: SocketAddr, request: &[u8]) -> String {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        let mut text = String::new();
        // A server that responds before it has read the whole request resets the connection, which the client may or
        // may not notice.
        let results = [stream.write_all(request), stream.read_to_string(&mut text).map(drop)];
        for error in results.into_iter().filter_map(Result::err) {
            assert!(
                matches!(error.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe),
                "{error}"
            );
        }
        text
    }

    #[test]
    fn a_request_is_served_with_and_without_tls() {
        let (http_address, https_address, pin, _) = start_server();
        let output =
            send_raw(http_address, b"POST /a/b?c=d HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\nabc");
        assert!(
            output.starts_with("HTTP/1.1 200 OK\r\n") && output.ends_with("\r\n\r\nPOST /a/b 3 false\n"),
            "{output}"
        );
        let request = Request { method: "GET", path: "/x".into(), ..Request::default() };
        let exchange = Exchange {
            address: https_address,
            purpose: Purpose::Request { pin, request },
            timeout: Duration::from_secs(30),
        };
        let reply = host::Node::real().https(&exchange).unwrap();
        assert_eq!((reply.status.unwrap().0, reply.body.as_str()), (200, "GET /x 0 true\n"));
    }

    #[test]
    fn a_client_that_rejects_the_certificate_is_reported() {
        let (_, https_address, _, rejections) = start_server();
        let port_probe = TcpStream::connect(https_address).unwrap();
        drop(port_probe);
        let exchange = Exchange {
            address: https_address,
            purpose: Purpose::Request { pin: Fingerprint([7; 32]), request: Request::default() },
            timeout: Duration::from_secs(30),
        };
        assert!(host::Node::real().https(&exchange).is_err());
        assert_eq!(rejections.recv_timeout(Duration::from_secs(30)), Ok(https_address.ip()));
    }

    #[test]
    fn malformed_and_oversized_requests_are_rejected_immediately() {
        let (http_address, ..) = start_server();
        let header = format!("POST / HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n", BODY_LIMIT + 1);
        let oversized = [header.as_bytes(), &vec![b'x'; BODY_LIMIT + 1]].concat();
        for (request, status) in [
            (oversized.as_slice(), "413"),
            (b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999999\r\n\r\n", "413"),
            (b"POST / HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 9999999\r\n\r\n", "413"),
            (b"\x16\x03\x01\x02\x00\x01\x00\r\n\r\n", "400"),
            (b"GET / HTTP/1.1\r\nContent-Length: x\r\n\r\n", "400"),
            (&[b"GET /".as_slice(), &[b'a'; 70_000], b" HTTP/1.1\r\n\r\n"].concat(), "4"),
        ] {
            let reply = send_raw(http_address, request);
            assert!(reply.starts_with(&format!("HTTP/1.1 {status}")), "{status}: {reply}");
        }
    }

    #[test]
    fn idle_connections_do_not_block_other_clients() {
        let (http_address, https_address, ..) = start_server();
        let idle_connections: Vec<TcpStream> =
            (0..20).map(|_| TcpStream::connect(http_address).unwrap()).collect();
        let _idle_tls_connection = TcpStream::connect(https_address).unwrap();
        assert!(send_raw(http_address, b"GET / HTTP/1.0\r\n\r\n").contains("200 OK"));
        drop(idle_connections);
    }
}
