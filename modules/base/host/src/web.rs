//! A small HTTP server on two ports, one of them with TLS, for one caller's function. It keeps limits of size, time and
//! number, so that nobody who connects holds it up. Knows nothing of what is served.

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use anyhow::Context as _;
use formats::base64;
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

use super::https::Fingerprint;

/// Of a request's body. A machine with a hundred disks reports them in half of it.
const BODY_LIMIT: usize = 1 << 20;
/// So much more is read and thrown away, so that the refusal arrives: a connection with unread data is reset.
const DISCARDED: usize = 16 << 20;
/// For a whole connection.
const TIME_LIMIT: Duration = Duration::from_secs(20);
/// At a time on each port; others wait.
const CONNECTIONS: usize = 64;

/// A request.
pub struct Call {
    /// `GET`, `POST` or another.
    pub method: String,
    /// Path without what follows `?`.
    pub path: String,
    /// What `Authorization: Bearer` shows.
    pub bearer: Option<SecretString>,
    /// Its body.
    pub body: Vec<u8>,
    /// Who asks.
    pub peer: IpAddr,
    /// Whether it came over TLS.
    pub is_private: bool,
}

/// What is answered.
pub struct Response {
    /// Status code.
    pub status: u16,
    /// Media type.
    pub kind: &'static str,
    /// Body.
    pub body: SecretString,
}

impl Response {
    /// A line of text.
    pub fn text(status: u16, line: impl AsRef<str>) -> Self {
        Self { status, kind: "text/plain; charset=utf-8", body: format!("{}\n", line.as_ref()).into() }
    }
}

/// A certificate that nobody signed, and its key, in base64 of DER. Whoever connects knows it by its fingerprint.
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
    /// Makes a new one.
    pub fn generate(name: &str) -> anyhow::Result<Self> {
        let made =
            rcgen::generate_simple_self_signed([name.to_owned()]).context("no certificate can be made")?;
        let key = base64::encode(made.signing_key.serialized_der());
        Ok(Self { certificate: base64::encode(made.cert.der()), key: key.into() })
    }

    /// By which it is known.
    pub fn fingerprint(&self) -> anyhow::Result<Fingerprint> {
        let der = base64::decode(&self.certificate).context("the certificate is damaged")?;
        Ok(Fingerprint(Sha256::digest(der).into()))
    }

    fn acceptor(&self) -> anyhow::Result<TlsAcceptor> {
        let certificate = base64::decode(&self.certificate).context("the certificate is damaged")?;
        let key = base64::decode(self.key.expose_secret()).context("the certificate's key is damaged")?;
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

/// Answers a request.
pub type Answer = Arc<dyn Fn(&Call) -> Response + Send + Sync>;

/// Hears of a client that ended the handshake, since it does not know the certificate.
pub type Distrust = Arc<dyn Fn(IpAddr) + Send + Sync>;

/// Takes a port at an address of this machine, or at all of them.
pub fn bind(address: Option<IpAddr>, port: u16) -> anyhow::Result<TcpListener> {
    if let Some(address) = address {
        return TcpListener::bind((address, port))
            .with_context(|| format!("cannot listen on port {port} of {address}"));
    }
    let bound = TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).or_else(|error| match error.kind() {
        io::ErrorKind::AddrInUse => Err(error),
        // Without IPv6.
        _ => TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)),
    });
    bound.with_context(|| format!("cannot listen on port {port}"))
}

/// Serves until the process ends. `chore` is called every so often beside it.
pub fn serve(
    plain: TcpListener,
    private: TcpListener,
    identity: &Identity,
    answer: &Answer,
    distrust: &Distrust,
    interval: Duration,
    chore: impl Fn() + Send + Sync + 'static,
) -> anyhow::Result<()> {
    let acceptor = identity.acceptor()?;
    let chore = Arc::new(chore);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        tokio::spawn(accept(listener(plain)?, None, answer.clone(), distrust.clone()));
        tokio::spawn(accept(listener(private)?, Some(acceptor), answer.clone(), distrust.clone()));
        loop {
            let chore = chore.clone();
            tokio::task::spawn_blocking(move || chore()).await?;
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
    answer: Answer,
    distrust: Distrust,
) {
    let room = Arc::new(Semaphore::new(CONNECTIONS));
    loop {
        let Ok(place) = room.clone().acquire_owned().await else { return };
        let Ok((socket, peer)) = listener.accept().await else {
            // As without a free file descriptor: that passes.
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let (acceptor, answer, distrust) = (acceptor.clone(), answer.clone(), distrust.clone());
        tokio::spawn(async move {
            let connection = async {
                match acceptor {
                    None => speak(socket, peer, false, answer).await,
                    Some(acceptor) => match greeted(&acceptor, socket).await {
                        Ok(Some(stream)) => speak(stream, peer, true, answer).await,
                        Ok(None) => distrust(peer.ip().to_canonical()),
                        // Whoever only looks which ports are open.
                        Err(_) => {}
                    },
                }
            };
            let _ = tokio::time::timeout(TIME_LIMIT, connection).await;
            drop(place);
        });
    }
}

/// The connection when both sides agree; `None` where the client has seen the certificate and hung up, mostly without a word.
async fn greeted<S>(acceptor: &TlsAcceptor, socket: S) -> io::Result<Option<TlsStream<S>>>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let greeting = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), socket).await?;
    Ok(greeting.into_stream(acceptor.config().clone()).await.ok())
}

/// One request, one answer.
async fn speak<S>(stream: S, peer: SocketAddr, is_private: bool, answer: Answer)
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let service = service_fn(move |request| {
        let answer = answer.clone();
        async move { Ok::<_, Infallible>(respond(request, peer, is_private, &answer).await) }
    });
    // Whoever hangs up gets no answer.
    let _ = http1::Builder::new()
        .keep_alive(false)
        .max_buf_size(16 << 10)
        .serve_connection(Stream(stream), service)
        .await;
}

async fn respond(
    request: Request<Incoming>,
    peer: SocketAddr,
    is_private: bool,
    answer: &Answer,
) -> hyper::Response<Full<Bytes>> {
    let (head, body) = request.into_parts();
    let reply = match read(body, &head.headers).await {
        Ok(body) => answer(&Call {
            method: head.method.as_str().to_owned(),
            path: head.uri.path().to_owned(),
            bearer: text(&head.headers, &AUTHORIZATION)
                .and_then(|value| value.strip_prefix("Bearer "))
                .map(SecretString::from),
            body,
            peer: peer.ip().to_canonical(),
            is_private,
        }),
        Err(refusal) => refusal,
    };
    let mut response = hyper::Response::new(Full::new(Bytes::from(reply.body.expose_secret().to_owned())));
    *response.status_mut() = hyper::StatusCode::from_u16(reply.status).unwrap_or_default();
    response.headers_mut().insert(CONTENT_TYPE, hyper::header::HeaderValue::from_static(reply.kind));
    response
}

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

async fn read(mut body: Incoming, headers: &HeaderMap) -> Result<Vec<u8>, Response> {
    let too_long = || Response::text(413, format!("the request is longer than {BODY_LIMIT} bytes"));
    let length = text(headers, &CONTENT_LENGTH).and_then(|length| length.parse::<usize>().ok()).unwrap_or(0);
    // Who asks first whether it may send has sent nothing yet.
    if length > DISCARDED || length > BODY_LIMIT && headers.contains_key(EXPECT) {
        return Err(too_long());
    }
    let (mut bytes, mut count) = (Vec::new(), 0);
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| Response::text(400, "the request's body is truncated"))?;
        let Ok(data) = frame.into_data() else { continue };
        count += data.len();
        if count <= BODY_LIMIT {
            bytes.extend_from_slice(&data);
        } else if count > DISCARDED {
            break;
        }
    }
    if count > BODY_LIMIT { Err(too_long()) } else { Ok(bytes) }
}

/// A stream of tokio as hyper takes it.
struct Stream<S>(S);

impl<S: AsyncRead + Unpin> Read for Stream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        mut to: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let mut buffer = [0; 8 << 10];
        let room = buffer.len().min(to.remaining());
        let mut read = ReadBuf::new(&mut buffer[..room]);
        ready!(Pin::new(&mut self.0).poll_read(cx, &mut read))?;
        to.put_slice(read.filled());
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
    use crate::https::{Ask, Exchange, Request};

    /// Serves on ports of its own for the rest of the test; returns them, the fingerprint, and who distrusts it.
    fn served() -> (SocketAddr, SocketAddr, Fingerprint, Receiver<IpAddr>) {
        let ports = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [plain, private] = [0, 1].map(|index: usize| ports[index].local_addr().unwrap());
        let identity = Identity::generate("192.0.2.1").unwrap();
        let identity: Identity = serde_json::from_str(&serde_json::to_string(&identity).unwrap()).unwrap();
        let fingerprint = identity.fingerprint().unwrap();
        let answer: Answer = Arc::new(|call| {
            Response::text(
                200,
                format!("{} {} {} {}", call.method, call.path, call.body.len(), call.is_private),
            )
        });
        let [one, two] = ports;
        let (sender, distrusting) = std::sync::mpsc::channel();
        let note: Distrust = Arc::new(move |peer| sender.send(peer).unwrap());
        std::thread::spawn(move || {
            serve(one, two, &identity, &answer, &note, Duration::from_secs(60), || ())
        });
        (plain, private, fingerprint, distrusting)
    }

    fn ask(address: SocketAddr, request: &[u8]) -> String {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        let mut text = String::new();
        // A server that answers before it has read everything resets the connection, which the client may or may not notice.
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
    fn a_request_is_answered_with_and_without_tls() {
        let (plain, private, pin, _) = served();
        let output = ask(plain, b"POST /a/b?c=d HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\nabc");
        assert!(
            output.starts_with("HTTP/1.1 200 OK\r\n") && output.ends_with("\r\n\r\nPOST /a/b 3 false\n"),
            "{output}"
        );
        let request = Request { method: "GET", path: "/x".into(), ..Request::default() };
        let exchange = Exchange {
            address: private,
            ask: Ask::Request { pin, request },
            timeout: Duration::from_secs(30),
        };
        let reply = crate::https::client::exchange(&exchange).unwrap();
        assert_eq!((reply.status.unwrap().0, reply.body.as_str()), (200, "GET /x 0 true\n"));
    }

    #[test]
    fn who_does_not_know_the_certificate_is_heard_of() {
        let (_, private, _, distrusting) = served();
        let silent = TcpStream::connect(private).unwrap();
        drop(silent);
        let exchange = Exchange {
            address: private,
            ask: Ask::Request { pin: Fingerprint([7; 32]), request: Request::default() },
            timeout: Duration::from_secs(30),
        };
        assert!(crate::https::client::exchange(&exchange).is_err());
        assert_eq!(distrusting.recv_timeout(Duration::from_secs(30)), Ok(private.ip()));
    }

    #[test]
    fn bad_and_oversized_requests_are_refused_at_once() {
        let (plain, ..) = served();
        let long = format!("POST / HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n", BODY_LIMIT + 1);
        let whole = [long.as_bytes(), &vec![b'x'; BODY_LIMIT + 1]].concat();
        for (request, status) in [
            (whole.as_slice(), "413"),
            (b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999999\r\n\r\n", "413"),
            (b"POST / HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 9999999\r\n\r\n", "413"),
            (b"\x16\x03\x01\x02\x00\x01\x00\r\n\r\n", "400"),
            (b"GET / HTTP/1.1\r\nContent-Length: x\r\n\r\n", "400"),
            (&[b"GET /".as_slice(), &[b'a'; 70_000], b" HTTP/1.1\r\n\r\n"].concat(), "4"),
        ] {
            let reply = ask(plain, request);
            assert!(reply.starts_with(&format!("HTTP/1.1 {status}")), "{status}: {reply}");
        }
    }

    #[test]
    fn who_says_nothing_holds_nobody_up() {
        let (plain, private, ..) = served();
        let silent: Vec<TcpStream> = (0..20).map(|_| TcpStream::connect(plain).unwrap()).collect();
        let _also = TcpStream::connect(private).unwrap();
        assert!(ask(plain, b"GET / HTTP/1.0\r\n\r\n").contains("200 OK"));
        drop(silent);
    }
}
