//! `provision serve` under load, under attack, with a damaged bundle, and when it shuts down.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use provision::core::Digest;

use super::conformance::client;
use super::made::{Made, flip};
use super::running::{Running, serve, serve_with_files};

#[tokio::test]
async fn two_hundred_concurrent_pulls_succeed() {
    let made = Made::new();
    let server = serve(&made, &["--plain-http", "--quiet"]);
    let (layer, _) = made.largest("registry.k8s.io/pause:3.10", "amd64");
    let client = client();
    let pulls = (0..200).map(|_| {
        let (client, address, layer) = (client.clone(), server.address.clone(), layer.clone());
        async move {
            let base = format!("http://{address}/v2/registry.k8s.io/pause");
            for path in [format!("{base}/manifests/3.10"), format!("{base}/blobs/{layer}")] {
                let answer = client.get(&path).send().await.unwrap();
                assert_eq!(answer.status(), 200);
                let digest = answer.headers()["docker-content-digest"].to_str().unwrap().to_owned();
                assert_eq!(Digest::of(&answer.bytes().await.unwrap()).to_string(), digest);
            }
        }
    });
    let begun = Instant::now();
    futures::stream::iter(pulls.map(tokio::spawn)).buffer_unordered(200).for_each(|r| async { r.unwrap() }).await;
    println!("200 pulls of 3 MB at once: {:.2} s", begun.elapsed().as_secs_f64());
    assert_eq!(server.log(), "", "something was said in spite of --quiet");
}

#[tokio::test]
async fn damaged_blob_is_never_served_completely() {
    for part_first in [false, true] {
        let made = Made::new();
        let (layer, size) = made.largest("registry.k8s.io/pause:3.10", "amd64");
        flip(&made.blob(&layer));
        let server = serve(&made, &["--plain-http"]);
        let url = format!("http://{}/v2/registry.k8s.io/pause/blobs/{layer}", server.address);
        let client = client();
        if part_first {
            let part = client.get(&url).header("range", "bytes=0-9").send().await.unwrap();
            assert_eq!(part.status(), 404);
        } else {
            let answer = client.get(&url).send().await.unwrap();
            assert_eq!(answer.status(), 200);
            let mut stream = answer.bytes_stream();
            let (mut got, mut broke) = (0, false);
            while let Some(piece) = stream.next().await {
                match piece {
                    Ok(piece) => got += piece.len() as u64,
                    Err(_) => broke = true,
                }
            }
            assert!(broke && got < size, "{got} of {size} bytes");
        }
        assert_eq!(client.get(&url).send().await.unwrap().status(), 404, "it was given again");
        assert!(server.log().contains(&format!("{layer} of the bundle is damaged")), "{}", server.log());
        // Everything else is still served.
        let sound = format!("http://{}/v2/provision/kubeadm/manifests/1.36.2-amd64", server.address);
        assert_eq!(client.get(&sound).send().await.unwrap().status(), 200);
    }
}

#[tokio::test]
async fn server_uses_constant_memory_for_large_blobs() {
    let made = Made::huge();
    let server = serve(&made, &["--plain-http"]);
    let (blob, size) = made.largest("kubelet", "amd64");
    let url = format!("http://{}/v2/provision/kubelet/blobs/{blob}", server.address);
    let client = client();
    let pulls = (0..4).map(|_| {
        let (client, url) = (client.clone(), url.clone());
        tokio::spawn(async move {
            let pieces = client.get(&url).send().await.unwrap().bytes_stream();
            pieces.fold(0, |sum, piece| async move { sum + piece.unwrap().len() as u64 }).await
        })
    });
    for pulled in futures::future::join_all(pulls).await {
        assert_eq!(pulled.unwrap(), size);
    }
    println!("peak memory with 4 pulls of 512 MiB: {} MiB", server.peak_mib());
    assert!(server.peak_mib() < 95, "{} MiB", server.peak_mib());
}

fn refuses(made: &Made, word: &str) {
    let out = Command::new(env!("CARGO_BIN_EXE_provision"))
        .arg("serve")
        .arg(made.path())
        .args(["--listen", "127.0.0.1:0", "--plain-http", "--allow-unsigned"])
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&out.stderr).into_owned();
    assert_eq!(out.status.code(), Some(3), "{said}");
    assert!(said.contains(word) && said.contains("Hint:"), "{said}");
}

#[test]
fn incomplete_or_damaged_bundle_is_not_served() {
    let made = Made::new();
    flip(&made.blob(&made.manifest("registry.k8s.io/pause:3.10", "arm64")));
    refuses(&made, "hashes to");
    let made = Made::new();
    let layer = made.blob(&made.largest("kubelet", "amd64").0);
    std::fs::File::options().write(true).open(&layer).unwrap().set_len(1000).unwrap();
    refuses(&made, "1000 bytes of the blob");
    std::fs::remove_file(layer).unwrap();
    refuses(&made, "has no blob");
}

#[test]
fn serve_requires_either_tls_files_or_plain_http() {
    let serve = |args: &[&str]| {
        let out = Command::new(env!("CARGO_BIN_EXE_provision"))
            .args(["serve", "nowhere", "--listen", "127.0.0.1:0"])
            .args(args)
            .output()
            .unwrap();
        out.status.code()
    };
    assert_eq!(serve(&[]), Some(64));
    assert_eq!(serve(&["--tls-cert", "x"]), Some(64));
    assert_eq!(serve(&["--tls-cert", "x", "--tls-key", "y", "--plain-http"]), Some(64));
    assert_eq!(serve(&["--plain-http"]), Some(3));
}

/// Sends raw bytes, and returns the answer when the server closes the connection.
fn raw(server: &Running, bytes: &[u8]) -> String {
    let mut stream = TcpStream::connect(&server.address).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(40))).unwrap();
    let _ = stream.write_all(bytes);
    let mut all = Vec::new();
    // A reset by the server is treated like a closed connection.
    let _ = stream.read_to_end(&mut all);
    String::from_utf8_lossy(&all).into_owned()
}

/// A C1 control character begins an escape sequence in a terminal that shows the log.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn access_log_escapes_control_characters_in_request_paths() {
    let (made, ..) = Made::signed();
    let mut server = serve(&made, &["--plain-http"]);
    let request = "GET /v2/\u{9b}31m HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
    let said = raw(&server, request.as_bytes());
    server.signal("TERM");
    server.child.wait().unwrap();
    assert!(server.log().contains("GET /v2/\\u009b31m 4"), "{said} {}", server.log());
}

#[test]
fn slow_and_oversized_requests_do_not_block_the_server() {
    let made = Made::new();
    let server = serve(&made, &["--plain-http"]);
    // A head without an end, and one that is too long.
    let begun = Instant::now();
    let slow: Vec<_> = (0..20)
        .map(|_| {
            let mut stream = TcpStream::connect(&server.address).unwrap();
            stream.write_all(b"GET /v2/ HTTP/1.1\r\nHost: x\r\n").unwrap();
            stream
        })
        .collect();
    let long = format!("GET /v2/ HTTP/1.1\r\nHost: x\r\nX: {}\r\n\r\n", "x".repeat(1 << 20));
    assert!(raw(&server, long.as_bytes()).starts_with("HTTP/1.1 431"));
    let body = "PUT /v2/a/manifests/1 HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999999\r\n\r\nxxxx";
    let said = raw(&server, body.as_bytes());
    assert!(said.starts_with("HTTP/1.1 405"), "{said}");
    assert!(!raw(&server, b"\x16\x03\x01 not http at all\r\n\r\n").contains("200 OK"));
    let fine = raw(&server, b"GET /v2/ HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    assert!(fine.starts_with("HTTP/1.1 200"), "{fine}");
    for mut stream in slow {
        stream.set_read_timeout(Some(Duration::from_secs(40))).unwrap();
        let _ = stream.read_to_end(&mut Vec::new());
    }
    let seconds = begun.elapsed().as_secs();
    assert!((15..35).contains(&seconds), "slow heads were held for {seconds} s");
}

#[tokio::test]
async fn one_client_cannot_use_all_connections() {
    let made = Made::new();
    let server = serve(&made, &["--plain-http"]);
    let held: Vec<TcpStream> = (0..300).map(|_| TcpStream::connect(&server.address).unwrap()).collect();
    let mut closed = 0;
    for mut stream in held.iter().skip(256) {
        stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        closed += usize::from(stream.read(&mut [0]).is_ok_and(|n| n == 0));
    }
    assert_eq!(closed, 44);
    provision::oci::tls_init();
    let other = reqwest::Client::builder().no_proxy().local_address("127.0.0.2".parse::<std::net::IpAddr>().unwrap());
    let answer = other.build().unwrap().get(format!("http://{}/v2/", server.address)).send().await.unwrap();
    assert_eq!(answer.status(), 200);
    drop(held);
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert_eq!(client().get(format!("http://{}/v2/", server.address)).send().await.unwrap().status(), 200);
}

fn from(address: &str) -> reqwest::Client {
    provision::oci::tls_init();
    let address: std::net::IpAddr = address.parse().unwrap();
    reqwest::Client::builder().no_proxy().local_address(address).build().unwrap()
}

/// There are more silent connections than the server allows. A client that sends a request is still served at once.
#[tokio::test]
async fn silent_connections_do_not_delay_other_clients() {
    let made = Made::new();
    // This allows 96 connections.
    let server = serve_with_files(&made, &["--plain-http", "--quiet"], 256);
    let _silent: Vec<TcpStream> = (0..200).map(|_| TcpStream::connect(&server.address).unwrap()).collect();
    let begun = Instant::now();
    let url = format!("http://{}/v2/", server.address);
    for address in ["127.0.0.2", "127.0.0.3", "127.0.0.2"] {
        assert_eq!(from(address).get(&url).send().await.unwrap().status(), 200);
    }
    assert!(begun.elapsed() < Duration::from_secs(10), "{:?}", begun.elapsed());
}

#[tokio::test]
async fn client_outside_the_allowed_networks_is_not_served() {
    let made = Made::new();
    let server = serve(&made, &["--plain-http", "--allow", "127.0.0.2/32", "--allow", "10.0.0.0/8"]);
    let url = format!("http://{}/v2/", server.address);
    assert_eq!(from("127.0.0.2").get(&url).send().await.unwrap().status(), 200);
    assert!(from("127.0.0.1").get(&url).send().await.is_err());
    assert!(server.log().contains("127.0.0.1 is in no network that --allow names"), "{}", server.log());
}

/// A raw manifest may contain a Secret.
#[tokio::test]
async fn raw_manifests_are_served_only_with_the_manifests_option() {
    let made = Made::with_secret();
    for (args, status) in [(&["--plain-http"][..], 404), (&["--plain-http", "--manifests"], 200)] {
        let server = serve(&made, args);
        let catalog = client().get(format!("http://{}/v2/_catalog", server.address)).send().await.unwrap();
        let catalog = catalog.text().await.unwrap();
        assert_eq!(catalog.contains("provision/manifests/secret"), status == 200, "{catalog}");
        let (blob, _) = made.largest("secret", "amd64");
        for what in ["provision/manifests/secret", "registry.k8s.io/pause"] {
            let url = format!("http://{}/v2/{what}/blobs/{blob}", server.address);
            let found = client().get(url).send().await.unwrap().status();
            assert!(found == status || what.contains("pause"), "{what}: {found}");
            assert!(status == 200 || found == 404, "{what}: {found}");
        }
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn server_completes_running_transfers_after_sigterm() {
    let made = Made::new();
    let mut server = serve(&made, &["--plain-http"]);
    let (kubelet, size) = made.largest("kubelet", "amd64");
    let mut stream = TcpStream::connect(&server.address).unwrap();
    let request = format!("GET /v2/provision/kubelet/blobs/{kubelet} HTTP/1.1\r\nHost: x\r\n\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    let mut first = [0; 1000];
    stream.read_exact(&mut first).unwrap();
    server.signal("TERM");
    std::thread::sleep(Duration::from_millis(500));
    assert!(TcpStream::connect(&server.address).is_err(), "it still takes connections");
    let mut rest = Vec::new();
    stream.read_to_end(&mut rest).unwrap();
    let head = String::from_utf8_lossy(&first).find("\r\n\r\n").unwrap() + 4;
    let mut all = first[head..].to_vec();
    all.extend(rest);
    assert_eq!(all.len() as u64, size);
    assert_eq!(Digest::of(&all).to_string(), kubelet);
    assert_eq!(server.child.wait().unwrap().code(), Some(0));
    let line = format!("127.0.0.1 GET /v2/provision/kubelet/blobs/{kubelet} 200 {size} bytes");
    assert!(server.log().contains(&line), "{}", server.log());
}

/// Parts are served only from hashed files: when a blob was replaced, it is hashed again.
#[tokio::test]
async fn blob_replaced_after_verification_is_not_served() {
    let made = Made::new();
    let server = serve(&made, &["--plain-http"]);
    let (digest, size) = made.largest("kubelet", "amd64");
    let url = format!("http://{}/v2/provision/kubelet/blobs/{digest}", server.address);
    let client = client();
    let part = async || client.get(&url).header("range", "bytes=0-9").send().await.unwrap().status().as_u16();
    let whole = async || client.head(&url).send().await.unwrap().status().as_u16();
    assert_eq!((part().await, whole().await), (206, 200));
    let blob = made.blob(&digest);
    let good = made.dir.path().join("good");
    std::fs::rename(&blob, &good).unwrap();
    std::fs::write(&blob, vec![0; usize::try_from(size).unwrap()]).unwrap();
    assert_eq!((part().await, whole().await), (404, 404));
    std::fs::rename(&good, &blob).unwrap();
    assert_eq!(part().await, 206);
}
