//! An upstream of helm and of images for the lab, and the page of the sample chart.

use std::collections::HashMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use provision::core::Digest;

use super::harness::Lab;

const VERSION: &str = "4.2.3";

/// Media types and contents by path.
pub type Files = HashMap<String, (&'static str, Vec<u8>)>;

/// Serves the real helm on loopback like its download site, until this is dropped.
pub struct Upstream {
    dir: tempfile::TempDir,
    ended: Arc<AtomicBool>,
    address: std::net::SocketAddr,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl Upstream {
    pub fn start() -> Self {
        Self::with(Files::new())
    }

    /// The same with more files. It answers for the registry quay.io.
    pub fn with(mut files: Files) -> Self {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/tools/helm.sh");
        let out = Command::new(script).output().unwrap();
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        let helm = std::fs::read(String::from_utf8_lossy(&out.stdout).trim()).unwrap();
        let mut tar = tar::Builder::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast()));
        let mut header = tar::Header::new_gnu();
        header.set_size(helm.len() as u64);
        header.set_mode(0o755);
        tar.append_data(&mut header, "linux-amd64/helm", helm.as_slice()).unwrap();
        let archive = tar.into_inner().unwrap().finish().unwrap();
        let name = format!("helm-v{VERSION}-linux-amd64.tar.gz");
        let sum = format!("{}  {name}\n", Digest::of(&archive).hex());
        files.insert(format!("/{name}.sha256sum"), ("text/plain", sum.into_bytes()));
        files.insert(format!("/{name}"), ("application/gzip", archive));

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let ended = Arc::new(AtomicBool::new(false));
        let until = Arc::clone(&ended);
        let files = Arc::new(files);
        let thread = std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                if until.load(Ordering::Relaxed) {
                    return;
                }
                let files = Arc::clone(&files);
                std::thread::spawn(move || answer(stream, &files));
            }
        });
        let dir = tempfile::tempdir().unwrap();
        let chart = Path::new(env!("CARGO_MANIFEST_DIR")).join("inventories/charts/hello");
        let sources = sources(address);
        let inventory = format!(
            "{sources}[[charts]]\nname = \"hello\"\nnamespace = \"hello\"\nsource = {{ path = \"{}\" }}\ntimeout_s = 60\n\
             pod_security = \"baseline\"\n\
             [charts.values]\nmessage = \"good morning\"\nproxy = {{ image = \"docker.io/library/haproxy:2.6\" }}\n",
            chart.display()
        );
        std::fs::write(dir.path().join("with.toml"), inventory).unwrap();
        Self { dir, ended, address, thread: Some(thread) }
    }

    pub fn inventory(&self) -> String {
        self.dir.path().join("with.toml").to_string_lossy().into_owned()
    }

    /// The same inventory with `more` at its end.
    pub fn inventory_and(&self, more: &str) -> String {
        self.written(&(std::fs::read_to_string(self.inventory()).unwrap() + more))
    }

    /// The same without the sample chart.
    pub fn helm_and(&self, more: &str) -> String {
        self.written(&(sources(self.address) + more))
    }

    fn written(&self, inventory: &str) -> String {
        let path = self.dir.path().join("more.toml");
        std::fs::write(&path, inventory).unwrap();
        path.to_string_lossy().into_owned()
    }
}

fn sources(address: std::net::SocketAddr) -> String {
    format!(
        "[tools]\nhelm_version = \"{VERSION}\"\n[sources]\nhelm = \"http://{address}\"\n\
         [sources.registries]\n\"quay.io\" = \"http://{address}\"\n"
    )
}

impl Drop for Upstream {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Relaxed);
        // The connection wakes the listener, which then ends.
        let _ = TcpStream::connect(self.address);
        let _ = self.thread.take().map(std::thread::JoinHandle::join);
    }
}

fn answer(mut stream: TcpStream, files: &Files) {
    let mut reader = BufReader::new(stream.try_clone().unwrap());
    let mut request = String::new();
    let mut line = String::new();
    while reader.read_line(&mut line).unwrap_or(0) > 2 {
        request.push_str(&line);
        line.clear();
    }
    let (status, (media_type, body)) = match files.get(request.split(' ').nth(1).unwrap_or_default()) {
        Some((media_type, body)) => ("200 OK", (*media_type, body.as_slice())),
        None => ("404 Not Found", ("text/plain", &b""[..])),
    };
    let length = body.len();
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: {media_type}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
    );
    let _ = stream.write_all(head.as_bytes()).and_then(|()| stream.write_all(body));
}

/// The answer of the chart's Service, requested from one of its pods through kube-proxy.
pub fn page(lab: &Lab) -> String {
    // kubectl may warn about its connection on standard error although the page arrived.
    const ASK: &str = "export KUBECONFIG=/etc/kubernetes/admin.conf
kubectl get namespace hello --show-labels | grep -q pod-security.kubernetes.io/enforce=baseline || exit 1
ip=$(kubectl -n hello get service hello -o jsonpath='{.spec.clusterIP}')
page=$(kubectl -n hello exec deploy/hello -c web -- busybox wget -qO- http://$ip/ 2>/run/page) && echo \"$page\" || ! cat /run/page";
    // kube-proxy on the pod's node may get a new endpoint a moment after helm has finished.
    lab.until("cp1", "the Service hello to answer", 20, ASK).trim().to_owned()
}
