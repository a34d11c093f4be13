//! A proxy in front of a real registry. It logs requests, requires a login, and fails like a network.

use std::collections::HashMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// What happens to a request.
#[derive(Debug, Clone)]
pub enum Fault {
    /// It is forwarded.
    Pass,
    /// The answer has this status.
    Status(u16),
    /// Only this number of bytes of its body is forwarded, then the connection is closed.
    Cut(u64),
    /// It is redirected to this base URL.
    Moved(String),
    /// It gets no answer for a minute.
    Hang,
}

#[derive(Default)]
struct Shared {
    faults: Vec<(String, String, Fault)>,
    log: Vec<String>,
    /// The basic login that the token service requires.
    basic: Option<String>,
    /// How many requests a token is valid for. `None` for any number.
    uses: Option<usize>,
    /// How many requests are left for each issued token.
    tokens: HashMap<String, usize>,
}

#[derive(Clone)]
pub struct Faulty {
    pub address: String,
    shared: Arc<Mutex<Shared>>,
}

impl Faulty {
    /// Starts a proxy in front of the registry at `upstream`.
    pub fn start(upstream: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let this = Self { address, shared: Arc::default() };
        let (server, upstream) = (this.clone(), upstream.to_owned());
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let (server, upstream) = (server.clone(), upstream.clone());
                std::thread::spawn(move || server.pass(stream, &upstream));
            }
        });
        this
    }

    /// The next request with this method and with this text in its path fails.
    pub fn fail(&self, method: &str, path: &str, fault: Fault) {
        self.shared.lock().unwrap().faults.push((method.into(), path.into(), fault));
    }

    /// All requests require a bearer token, which is issued for this basic login.
    pub fn want_token(&self, basic: &str) {
        self.shared.lock().unwrap().basic = Some(format!("Basic {basic}"));
    }

    /// As [`Faulty::want_token`], with tokens that are valid for this number of requests.
    pub fn want_tokens(&self, basic: &str, uses: usize) {
        self.want_token(basic);
        self.shared.lock().unwrap().uses = Some(uses);
    }

    /// `METHOD path authorization` of every request so far.
    pub fn log(&self) -> Vec<String> {
        self.shared.lock().unwrap().log.clone()
    }

    fn pass(&self, mut client: TcpStream, upstream: &str) -> Option<()> {
        let mut reader = BufReader::new(client.try_clone().ok()?);
        let mut first = String::new();
        reader.read_line(&mut first).ok()?;
        let mut headers = HashMap::new();
        loop {
            let mut line = String::new();
            reader.read_line(&mut line).ok()?;
            let Some((name, value)) = line.trim_end().split_once(": ") else { break };
            headers.insert(name.to_ascii_lowercase(), value.to_owned());
        }
        let (method, path) = (first.split(' ').next()?.to_owned(), first.split(' ').nth(1)?.to_owned());
        let login = headers.remove("authorization").unwrap_or_default();
        let (fault, basic) = {
            let mut shared = self.shared.lock().unwrap();
            shared.log.push(format!("{method} {path} {login}"));
            let found = shared.faults.iter().position(|(m, p, _)| *m == method && path.contains(p.as_str()));
            (found.map(|i| shared.faults.remove(i).2), shared.basic.clone())
        };
        let length: u64 = headers.get("content-length").and_then(|l| l.parse().ok()).unwrap_or(0);
        let mut say = |text: String| {
            // The whole request is read first. Closing a connection with unread bytes resets it, and the client would
            // lose the answer.
            let _ = std::io::copy(&mut (&mut reader).take(length), &mut std::io::sink());
            client.write_all(text.as_bytes()).ok()
        };
        let plain = |status: u16, more: &str| {
            format!("HTTP/1.1 {status} X\r\n{more}Content-Length: 0\r\nConnection: close\r\n\r\n")
        };
        if let Some(basic) = basic {
            if path.starts_with("/token") {
                let token = {
                    let mut shared = self.shared.lock().unwrap();
                    let token = shared.uses.map_or("a.token".to_owned(), |_| format!("t.{}", shared.tokens.len()));
                    let uses = shared.uses.unwrap_or(usize::MAX);
                    shared.tokens.insert(format!("Bearer {token}"), uses);
                    token
                };
                let body = format!("{{\"token\":\"{token}\"}}");
                let fine =
                    format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}", body.len());
                return say(if login == basic { fine } else { plain(401, "") });
            }
            let good = match self.shared.lock().unwrap().tokens.get_mut(&login) {
                Some(left) if *left > 0 => {
                    *left -= 1;
                    true
                }
                _ => false,
            };
            if !good {
                let realm =
                    format!("Bearer realm=\"http://{}/token\",service=\"s\",scope=\"repository:x:pull\"", self.address);
                return say(plain(401, &format!("WWW-Authenticate: {realm}\r\n")));
            }
        }
        let cut = match fault {
            Some(Fault::Status(status)) => return say(plain(status, "Retry-After: 1\r\n")),
            Some(Fault::Moved(base)) => return say(plain(307, &format!("Location: {base}{path}\r\n"))),
            Some(Fault::Hang) => {
                std::thread::sleep(Duration::from_secs(60));
                return None;
            }
            Some(Fault::Cut(bytes)) => Some(bytes),
            Some(Fault::Pass) | None => None,
        };
        let mut server = TcpStream::connect(upstream).ok()?;
        headers.insert("connection".into(), "close".into());
        let head: String = headers.iter().map(|(k, v)| format!("{k}: {v}\r\n")).collect();
        server.write_all(format!("{first}{head}\r\n").as_bytes()).ok()?;
        std::io::copy(&mut (&mut reader).take(cut.unwrap_or(length)), &mut server).ok()?;
        if cut.is_some() {
            let _ = server.shutdown(Shutdown::Both);
            let _ = client.shutdown(Shutdown::Both);
            return None;
        }
        std::io::copy(&mut server, &mut client).ok()?;
        client.shutdown(Shutdown::Both).ok()
    }
}
