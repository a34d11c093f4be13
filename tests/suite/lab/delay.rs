//! A TCP relay that delays both directions, for the benchmark: the kernel of a test machine may have no netem.
//! `tests/bench/cluster.sh` compiles this file alone, and runs it as `delay MILLISECONDS ADDRESS:PORT...`.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::sync_channel;
use std::thread;
use std::time::{Duration, Instant};

/// Copies `from` to `to`. Each byte arrives after `delay`, and later bytes do not wait for that.
fn pass(mut from: TcpStream, mut to: TcpStream, delay: Duration) {
    let (sender, pieces) = sync_channel::<(Instant, Vec<u8>)>(4096);
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 18];
        while let Ok(size @ 1..) = from.read(&mut buffer) {
            if sender.send((Instant::now() + delay, buffer[..size].to_vec())).is_err() {
                break;
            }
        }
    });
    thread::spawn(move || {
        let _ = pieces.iter().try_for_each(|(due, piece)| {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&piece)
        });
        let _ = to.shutdown(Shutdown::Write);
    });
}

fn connect(client: &TcpStream, target: SocketAddr, round_trip: Duration) -> io::Result<()> {
    // The handshake of TCP.
    thread::sleep(round_trip);
    let server = TcpStream::connect(target)?;
    for (from, to) in [(client, &server), (&server, client)] {
        to.set_nodelay(true)?;
        pass(from.try_clone()?, to.try_clone()?, round_trip / 2);
    }
    Ok(())
}

/// Starts a relay to `target`, and returns its address.
fn relay(target: SocketAddr, round_trip: Duration) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            thread::spawn(move || connect(&client, target, round_trip));
        }
    });
    address
}

/// Prints the address of each target and the port of its relay.
#[cfg(not(test))]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let round_trip = Duration::from_millis(arguments.next().unwrap_or_default().parse()?);
    for target in arguments {
        let target: SocketAddr = target.parse()?;
        println!("{} {}", target.ip(), relay(target, round_trip)?.port());
    }
    loop {
        thread::park();
    }
}

#[test]
fn answer_through_the_relay_is_complete_and_comes_no_sooner_than_two_round_trips() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = relay(server.local_addr().unwrap(), Duration::from_millis(50)).unwrap();
    thread::spawn(move || server.accept().and_then(|(client, _)| io::copy(&mut &client, &mut &client)));
    let (begun, sent, mut answer) = (Instant::now(), "0123456789".repeat(100_000), String::new());
    let mut client = TcpStream::connect(address).unwrap();
    client.write_all(sent.as_bytes()).unwrap();
    client.shutdown(Shutdown::Write).unwrap();
    client.read_to_string(&mut answer).unwrap();
    assert!(answer == sent && begun.elapsed() >= Duration::from_millis(100));
}
