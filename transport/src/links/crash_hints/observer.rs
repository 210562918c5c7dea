//! Holds a connection to each watched member, and turns its end into a hint.

use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use convoke_core::{Contact, Instance, NodeId, Profile};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::proof::{Key, Proof, Role};
use super::{OPEN_TIMEOUT, Proxied, connect, descriptor, is_closed_in_order};
use crate::host::runtime::timeout::within;
use crate::links::quic::link::Link;
use crate::links::shared::Shared;
use crate::links::shared::input::Input;

/// The wait before the next attempt grows by [`RETRY_FACTOR`] between these bounds.
const RETRY_MIN: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(600);
const RETRY_FACTOR: u32 = 3;
/// Number of connection attempts to confirm that the port is closed. A dying process closes its
/// descriptors one by one, so its listener may still accept a connection, which it then resets.
const REFUSAL_ATTEMPTS: usize = 3;

/// Runs one task for each watched member.
#[derive(Debug)]
pub(crate) struct Observer {
    shared: Arc<Shared>,
    /// The address that the connections come from.
    local: IpAddr,
    watches: Vec<Watch>,
}

/// The handle of the task that watches one member. Dropping the handle ends the task.
#[derive(Debug)]
struct Watch {
    contact: Contact,
    instance: Instance,
    /// Signals a new gossip connection to the member.
    linked: watch::Sender<()>,
}

impl Observer {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self {
            local: shared.bound().gossip.ip(),
            shared,
            watches: Vec::new(),
        }
    }

    /// Watches exactly these members. A member that restarted or moved gets a new connection.
    pub(crate) fn watch(&mut self, members: &[Arc<Profile>]) {
        let local = self.shared.bound().gossip.ip();
        if std::mem::replace(&mut self.local, local) != local {
            self.watches.clear();
        }
        self.watches
            .retain(|watch| members.iter().any(|member| watch.is_of(member)));
        for member in members {
            if !self.watches.iter().any(|watch| watch.is_of(member)) {
                self.watches.push(Watch::start(&self.shared, member));
            }
        }
    }

    /// Wakes the task that watches this member, which may be waiting for a gossip connection to
    /// derive its proof from.
    pub(crate) fn on_link(&self, id: NodeId) {
        for watch in self.watches.iter().filter(|it| it.contact.id() == id) {
            watch.linked.send_replace(());
        }
    }
}

impl Watch {
    fn start(shared: &Arc<Shared>, member: &Profile) -> Self {
        let contact = Contact {
            name: member.name.clone(),
            address: member.address,
        };
        let (linked, links) = watch::channel(());
        let mut dropped = links.clone();
        let task = run(shared.clone(), contact.clone(), links);
        shared.tasks.spawn(async move {
            tokio::select! {
                () = async { while dropped.changed().await.is_ok() {} } => {}
                () = task => {}
            }
        });
        Self {
            contact,
            instance: member.instance,
            linked,
        }
    }

    fn is_of(&self, member: &Profile) -> bool {
        (&self.contact.name, self.contact.address, self.instance)
            == (&member.name, member.address, member.instance)
    }
}

async fn run(shared: Arc<Shared>, at: Contact, mut links: watch::Receiver<()>) {
    let mut retry = RETRY_MIN;
    loop {
        // A proof needs a gossip connection. If there is none, wait: the next probe opens one anyway.
        let (pool, now) = (&shared.pool, shared.now());
        let Some(link) = (pool.best(at.id(), at.address, now)).or_else(|| pool.any(at.id(), now))
        else {
            match links.changed().await {
                Ok(()) => continue,
                Err(_) => return,
            }
        };
        let began = Instant::now();
        if let Err(error) = hold(&shared, &at, link).await {
            tracing::debug!(node = %shared.name(), member = %at.name, "no crash hints from TCP {}: {error}", at.address);
        }
        // Only a long-lived connection ends the backoff, since a firewall may reset every connection.
        if began.elapsed() > retry.max(2 * OPEN_TIMEOUT) {
            retry = RETRY_MIN;
        }
        sleep(retry).await;
        retry = (retry * RETRY_FACTOR).min(RETRY_MAX);
    }
}

/// Opens a connection and waits for its end.
async fn hold(shared: &Shared, at: &Contact, link: Arc<Link>) -> io::Result<()> {
    let _descriptor = descriptor()?;
    let opened = within(OPEN_TIMEOUT, open(shared, at, link)).await;
    let mut stream = opened.ok_or(ErrorKind::TimedOut)??;
    let counted = Counted::new(shared);
    let is_orderly = is_closed_in_order(&mut stream).await;
    drop((stream, counted));
    if is_orderly && within(OPEN_TIMEOUT, is_refused(shared, at)).await == Some(true) {
        shared.submit(Input::CrashHint(at.clone())).await;
    }
    Ok(())
}

async fn open(shared: &Shared, at: &Contact, link: Arc<Link>) -> io::Result<TcpStream> {
    let (me, unproven) = (shared.name().id(), || io::Error::other("invalid proof"));
    let stream = connect(shared.bound().gossip.ip(), at.address).await;
    let cause = stream.as_ref().err().and_then(io::Error::get_ref);
    if stream.is_ok() || cause.is_some_and(|cause| cause.is::<Proxied>()) {
        shared.is_tcp_proxied.store(stream.is_err(), Relaxed);
    }
    let mut stream = stream?;
    let key = Key::of(&link, me, stream.local_addr()?).ok_or_else(unproven)?;
    drop(link);
    let request = [&me.0.to_le_bytes()[..], &key.prove(Role::Observer)].concat();
    stream.write_all(&request).await?;
    let mut proof = Proof::default();
    stream.read_exact(&mut proof).await?;
    let is_member = key.accepts(Role::Member, &proof);
    is_member.then_some(stream).ok_or_else(unproven)
}

async fn is_refused(shared: &Shared, at: &Contact) -> bool {
    for _ in 0..REFUSAL_ATTEMPTS {
        match connect(shared.bound().gossip.ip(), at.address).await {
            Ok(_) => return false,
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => return true,
            Err(_) => {}
        }
    }
    false
}

/// Counts an open connection while it exists.
struct Counted<'a>(&'a Shared);

impl<'a> Counted<'a> {
    fn new(shared: &'a Shared) -> Self {
        shared.counters.crash_hint_connections.fetch_add(1, Relaxed);
        Self(shared)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.counters.crash_hint_connections.fetch_sub(1, Relaxed);
    }
}
