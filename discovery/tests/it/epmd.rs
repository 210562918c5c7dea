//! The embedded `epmd` and its clients, including their handling of misbehaving peers.

use std::assert_matches;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use convoke_discovery::epmd::codec::{Entry, Request, encode_found};
use convoke_discovery::epmd::{
    EpmdError, Place, Registering, Registration, Server, Standing, look_up, names,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};

/// The timeout of every wait. It only ends a test that is stuck.
const PATIENCE: Duration = Duration::from_secs(180);
const SOON: Duration = Duration::from_millis(300);

/// A free loopback port below the ephemeral range. It differs for each call, and is unlikely to be
/// chosen by another process.
fn free_place() -> Place {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    let listen = vec![Ipv4Addr::LOCALHOST.into()];
    loop {
        let nth = std::process::id() * 31 + TAKEN.fetch_add(1, Ordering::Relaxed);
        let port = 12_000 + (nth % 20_000) as u16;
        if std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() {
            return Place { port, listen };
        }
    }
}

/// Starts a server on a free port.
fn server() -> (Server, Place, SocketAddr) {
    loop {
        let place = free_place();
        if let Ok(server) = Server::start(&place) {
            let at = (Ipv4Addr::LOCALHOST, place.port).into();
            return (server, place, at);
        }
    }
}

fn registering(name: &str, port: u16, place: &Place) -> Registering {
    Registering {
        name: name.to_owned(),
        port,
        place: place.clone(),
        embedded: false,
    }
}

async fn eventually(what: &str, mut probe: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !probe().await {
        assert!(Instant::now() < deadline, "not in time: {what}");
        sleep(Duration::from_millis(10)).await;
    }
}

async fn serves(at: SocketAddr, name: &str, port: u16) -> bool {
    look_up(name, at, PATIENCE).await == Ok(port)
}

#[tokio::test]
async fn a_node_is_found_for_as_long_as_it_is_registered() {
    let (_server, place, at) = server();
    let one = Registration::begin(registering("one", 6369, &place))
        .await
        .unwrap();
    let two = Registration::begin(registering("two", 6370, &place))
        .await
        .unwrap();
    let embedded = false;
    assert_eq!(one.standing(), Standing::Registered { at, embedded });
    assert_eq!(look_up("one", at, PATIENCE).await, Ok(6369));
    let listed = names(at, PATIENCE).await.unwrap();
    let listed: Vec<_> = listed
        .iter()
        .map(|of| (of.name.as_str(), of.port))
        .collect();
    assert_eq!(listed, [("two", 6370), ("one", 6369)], "the newest first");
    drop(one);
    eventually("the dropped node is unknown", async || {
        matches!(
            look_up("one", at, PATIENCE).await,
            Err(EpmdError::Unknown { .. })
        )
    })
    .await;
    drop(two);
}

#[tokio::test]
async fn a_name_that_is_taken_is_an_error_that_names_it() {
    let (_server, place, _) = server();
    let _first = Registration::begin(registering("one", 6369, &place))
        .await
        .unwrap();
    let second = Registration::begin(registering("one", 6370, &place)).await;
    let error = second.expect_err("it is taken");
    assert_matches!(error, EpmdError::Taken { .. });
    assert!(error.to_string().contains("epmd -names"), "{error}");
}

#[tokio::test]
async fn a_node_registers_again_after_a_server_restart() {
    let (server, place, at) = server();
    let mut node = Registration::begin(registering("one", 6369, &place))
        .await
        .unwrap();
    drop(server);
    assert_matches!(node.changed().await, Standing::Unregistered(_));
    let mut server = None;
    eventually("the port is free again", async || {
        server = Server::start(&place).ok();
        server.is_some()
    })
    .await;
    let back = timeout(PATIENCE, node.changed())
        .await
        .expect("it registers again");
    assert_matches!(back, Standing::Registered { .. });
    assert!(serves(at, "one", 6369).await);
}

#[tokio::test]
async fn an_embedded_server_starts_when_needed_and_fails_over() {
    let place = free_place();
    let at = SocketAddr::from((Ipv4Addr::LOCALHOST, place.port));
    let begin = async |name: &str, port| {
        let embedded = true;
        let registering = Registering {
            embedded,
            ..registering(name, port, &place)
        };
        Registration::begin(registering)
            .await
            .expect("no name is taken")
    };
    let first = begin("one", 6369).await;
    let second = begin("two", 6370).await;
    let (mine, others) = (
        Standing::Registered { at, embedded: true },
        Standing::Registered {
            at,
            embedded: false,
        },
    );
    assert_eq!(
        (first.standing(), second.standing()),
        (mine.clone(), others)
    );
    let third = begin("three", 6371).await;
    drop(first);
    eventually("both nodes register with a new server", async || {
        serves(at, "two", 6370).await && serves(at, "three", 6371).await
    })
    .await;
    eventually("exactly one node reports an embedded server", async || {
        [second.standing(), third.standing()]
            .iter()
            .filter(|standing| **standing == mine)
            .count()
            == 1
    })
    .await;
    let listed = names(at, PATIENCE).await.unwrap();
    assert_eq!(listed.len(), 2, "{listed:?}");
}

/// A fake server that sends `answer` on every connection, and then closes it if `closes` is set.
async fn pretender(answer: Vec<u8>, closes: bool) -> (SocketAddr, tokio::task::JoinHandle<()>) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
    let listener = listener.expect("loopback has ports");
    let at = listener.local_addr().expect("it is bound");
    let task = tokio::spawn(async move {
        let mut kept = Vec::new();
        while let Ok((mut stream, _)) = listener.accept().await {
            // Read the request first, because closing with unread data would reset the connection.
            let length = stream.read_u16().await.unwrap_or_default();
            let mut request = vec![0; length.into()];
            let _ = stream.read_exact(&mut request).await;
            let _ = stream.write_all(&answer).await;
            if !closes {
                kept.push(stream);
            }
        }
    });
    (at, task)
}

#[tokio::test]
async fn a_bad_lookup_response_is_a_clear_error_in_time() {
    let whole = encode_found(Some(&Entry::of("one", 6369)));
    let other = encode_found(Some(&Entry::of("two", 6369)));
    let mut strange = vec![
        b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec(),
        vec![0; 70_000],
        vec![b'w'; 70_000],
        other,
        b"w\x00\x00\x00M\x00\x00\x06\x00\x05\x00\x03one\x00\x00".to_vec(),
        b"w\x00\x11\x12M\x00\x00\x06\x00\x05\xff\xff".to_vec(),
    ];
    strange.push(b"w\x00\x11\x12M\x00\x00\x06\x00\x05\x00\x03\xff\xfe\xfd\x00\x00".to_vec());
    for answer in strange {
        let (at, task) = pretender(answer.clone(), true).await;
        let error = look_up("one", at, PATIENCE).await.expect_err("no answer");
        let head = &answer[..answer.len().min(40)];
        assert_matches!(error, EpmdError::Strange { .. }, "{head:?}: {error:?}");
        assert!(error.to_string().contains(&at.to_string()), "{error}");
        task.abort();
    }
    for end in 0..whole.len() {
        let (at, task) = pretender(whole[..end].to_vec(), true).await;
        let error = look_up("one", at, PATIENCE)
            .await
            .expect_err("no whole answer");
        assert_eq!(error, EpmdError::Truncated { at, bytes: end });
        task.abort();
        let (at, task) = pretender(whole[..end].to_vec(), false).await;
        let error = look_up("one", at, SOON).await.expect_err("no whole answer");
        assert_eq!(error, EpmdError::Timeout { at, after: SOON });
        task.abort();
    }
    let (at, task) = pretender(whole, false).await;
    assert_eq!(
        look_up("one", at, PATIENCE).await,
        Ok(6369),
        "the server need not close the connection"
    );
    task.abort();
}

#[tokio::test]
async fn a_list_without_an_end_is_an_error() {
    let (at, task) = pretender(b"\0\0\x11\x11".repeat(40_000), true).await;
    let error = names(at, PATIENCE).await.expect_err("no list");
    assert_matches!(error, EpmdError::Strange { .. });
    task.abort();
    let (at, task) = pretender(b"\0\0\x11\x11name one at port 6369\n".to_vec(), false).await;
    let error = names(at, SOON).await.expect_err("it does not end");
    assert_eq!(error, EpmdError::Timeout { at, after: SOON });
    task.abort();
}

#[tokio::test]
async fn a_node_waits_for_a_server_that_answers_nonsense_or_nothing() {
    for (answer, closes) in [
        (b"HTTP/1.1 400\r\n".to_vec(), true),
        (b"v".to_vec(), true),
        (Vec::new(), false),
    ] {
        let (at, task) = pretender(answer, closes).await;
        let place = Place {
            port: at.port(),
            listen: Vec::new(),
        };
        let begun = Registration::begin(registering("one", 6369, &place));
        let node = timeout(PATIENCE, begun).await.expect("it returns").unwrap();
        assert_matches!(
            node.standing(),
            Standing::Unregistered(_),
            "{:?}",
            node.standing()
        );
        task.abort();
    }
}

#[tokio::test]
async fn a_registration_that_is_dropped_at_once_is_retried_with_backoff() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
    let listener = listener.expect("loopback has ports");
    let place = Place {
        port: listener.local_addr().expect("it is bound").port(),
        listen: Vec::new(),
    };
    let asked = Arc::new(AtomicU32::new(0));
    let count = asked.clone();
    let task = tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            count.fetch_add(1, Ordering::Relaxed);
            let length = stream.read_u16().await.unwrap_or_default();
            let _ = stream.read_exact(&mut vec![0; length.into()]).await;
            let _ = stream.write_all(b"v\0\0\0\0\x01").await;
        }
    });
    let node = Registration::begin(registering("one", 6369, &place)).await;
    let node = node.expect("the registration is accepted");
    // The delay starts at 50 ms and doubles.
    let began = Instant::now();
    eventually("it tries again", async || {
        asked.load(Ordering::Relaxed) >= 3
    })
    .await;
    sleep(Duration::from_secs(1).saturating_sub(began.elapsed())).await;
    assert!(
        asked.load(Ordering::Relaxed) < 40,
        "{} tries",
        asked.load(Ordering::Relaxed)
    );
    drop(node);
    task.abort();
}

/// Whether the peer has closed the connection.
async fn is_closed(stream: &mut TcpStream) -> bool {
    !matches!(
        timeout(Duration::from_millis(1), stream.read(&mut [0; 64])).await,
        Err(_) | Ok(Ok(1..))
    )
}

#[tokio::test]
async fn idle_clients_are_disconnected_while_others_are_served() {
    let (_server, place, at) = server();
    let _node = Registration::begin(registering("one", 6369, &place))
        .await
        .unwrap();
    let mut idle = Vec::new();
    for n in 0..400 {
        let mut stream = TcpStream::connect(at).await.unwrap();
        // Half of the clients send an incomplete request.
        if n % 2 == 0 {
            stream.write_all(b"\x00\xffx").await.unwrap();
        }
        idle.push(stream);
        if n % 20 == 0 {
            assert!(serves(at, "one", 6369).await, "after {n}");
        }
    }
    let mut open = 0;
    for stream in &mut idle {
        open += usize::from(!is_closed(stream).await);
    }
    assert!(open <= 64, "{open} are open");
    eventually("all idle clients are disconnected", async || {
        let mut open = false;
        for stream in &mut idle {
            open |= !is_closed(stream).await;
        }
        !open
    })
    .await;
    assert!(serves(at, "one", 6369).await);
}

#[tokio::test]
async fn garbage_changes_nothing() {
    let (_server, place, at) = server();
    let node = Registration::begin(registering("one", 6369, &place))
        .await
        .unwrap();
    let mut rng = fastrand::Rng::with_seed(7);
    for n in 0..2000 {
        let mut stream = TcpStream::connect(at).await.unwrap();
        let mut bytes: Vec<u8> = (0..rng.usize(0..300)).map(|_| rng.u8(..)).collect();
        if n % 3 == 0 {
            // A valid request with one corrupted byte.
            bytes = Request::Register(Entry::of("one", 1 + rng.u16(..9))).encode();
            let place = rng.usize(2..bytes.len());
            bytes[place] = rng.u8(..);
        }
        // The server may close the connection before everything is written.
        let _ = stream.write_all(&bytes).await;
        let _ = stream.shutdown().await;
        let mut answer = Vec::new();
        let _ = timeout(PATIENCE, stream.read_to_end(&mut answer))
            .await
            .expect("it is closed");
        assert!(answer.len() < 4096);
    }
    assert_matches!(node.standing(), Standing::Registered { .. });
    assert!(serves(at, "one", 6369).await);
}

#[tokio::test]
async fn a_kill_request_is_denied() {
    let (_server, _, at) = server();
    let mut stream = TcpStream::connect(at).await.unwrap();
    stream.write_all(&Request::Kill.encode()).await.unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.unwrap();
    assert_eq!(answer, b"NO");
    assert_eq!(names(at, PATIENCE).await, Ok(Vec::new()));
}

#[tokio::test]
async fn the_server_listens_on_each_usable_address_of_erl_epmd_address() {
    for list in ["203.0.113.9 127.0.0.2", "0.0.0.0 ::"] {
        let variable = |name: &str| (name == "ERL_EPMD_ADDRESS").then(|| list.to_owned());
        let mut place = Place::from_variables(variable).unwrap();
        let started = (0..100).find_map(|_| {
            place.port = free_place().port;
            Server::start(&place).ok()
        });
        assert!(started.is_some(), "{list}");
        for host in [1, 2] {
            let at = ([127, 0, 0, host], place.port).into();
            assert_eq!(names(at, PATIENCE).await, Ok(Vec::new()), "{list}");
        }
    }
}
