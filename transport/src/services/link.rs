//! One connection of the protocol `convoke-services/1`.
//!
//! The first byte of a bidirectional stream gives its kind. Each side opens one message stream, and
//! one more stream for each call. A message is framed as `length u32 | cluster id u128 | body`, little
//! endian, where the length counts only the body. Streams of an unknown kind are ignored.

use std::sync::Arc;

use convoke_core::ClusterId;
use convoke_core::services::{MESSAGE_BYTES_MAX, Message};
use quinn::{RecvStream, SendStream, VarInt};
use tokio::sync::{OwnedSemaphorePermit, mpsc, watch};

use super::links::Links;
use super::task::Input;
use super::{call, lock};
use crate::quic::peers::Admitted;

const MESSAGE_STREAM: u8 = 0;
pub(super) const CALL_STREAM: u8 = 1;
/// The close code for a peer that is not a running member.
pub(super) const NOT_A_MEMBER: VarInt = VarInt::from_u32(1);
/// Calls that one peer may have in progress. QUIC makes further callers wait.
const CALLS_MAX: u32 = 64;

/// `None` until the handshake has ended.
pub(super) type Connected = Option<Result<Admitted, String>>;

/// An encoded message, holding its share of the queue budgets.
pub(super) struct Frame {
    pub(super) bytes: Vec<u8>,
    pub(super) _room: [OwnedSemaphorePermit; 2],
}

/// The connection's end of a link.
pub(super) struct Outgoing {
    pub(super) frames: mpsc::UnboundedReceiver<Frame>,
    pub(super) connected: watch::Sender<Connected>,
}

pub(super) fn encode(cluster: ClusterId, message: &Message) -> Vec<u8> {
    let header = [&[0; 4][..], &cluster.0.to_le_bytes()].concat();
    let header_bytes = header.len();
    let mut frame = message.encode(header);
    let length = u32::try_from(frame.len() - header_bytes).unwrap_or(u32::MAX);
    frame[..4].copy_from_slice(&length.to_le_bytes());
    frame
}

/// Serves a connection until it closes.
pub(super) async fn serve(links: &Arc<Links>, connection: Admitted, outgoing: Outgoing) {
    connection.set_max_concurrent_bi_streams(VarInt::from_u32(CALLS_MAX + 1));
    let accept = async {
        while let Ok((send, receive)) = connection.accept_bi().await {
            connection.pace(|| links.shared.now()).await;
            let stream = serve_stream(links.clone(), connection.clone(), send, receive);
            links.shared.tasks.spawn(stream);
        }
    };
    // Datagrams only keep the connection alive during long calls.
    let discard = async { while connection.read_datagram().await.is_ok() {} };
    let write = async {
        write_messages(&connection, outgoing).await;
        // A replaced link still carries the peer's messages and the calls in progress.
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = accept => {}
        () = discard => {}
        () = write => {}
    }
}

async fn write_messages(connection: &Admitted, mut outgoing: Outgoing) -> Option<()> {
    // Opened before any call can use up the stream credit.
    let opened = connection.open_bi().await;
    outgoing
        .connected
        .send_replace(Some(Ok(connection.clone())));
    let (mut stream, _) = opened.ok()?;
    stream.write_all(&[MESSAGE_STREAM]).await.ok()?;
    loop {
        let frame = outgoing.frames.recv().await?;
        stream.write_all(&frame.bytes).await.ok()?;
    }
}

async fn serve_stream(
    links: Arc<Links>,
    connection: Admitted,
    send: SendStream,
    mut receive: RecvStream,
) {
    match read_array(&mut receive).await {
        Some([MESSAGE_STREAM]) => {
            drop(send);
            read_messages(&links, &connection, receive).await;
        }
        Some([CALL_STREAM]) => {
            let peer = connection.peer().clone();
            Box::pin(call::serve(&links, peer, send, receive)).await;
        }
        _ => {}
    }
}

async fn read_messages(links: &Links, connection: &Admitted, mut stream: RecvStream) -> Option<()> {
    loop {
        let length = read_length(&mut stream, MESSAGE_BYTES_MAX).await?;
        connection.pace(|| links.shared.now()).await;
        let cluster = ClusterId(u128::from_le_bytes(read_array(&mut stream).await?));
        let mut body = vec![0; length];
        stream.read_exact(&mut body).await.ok()?;
        let Ok(message) = Message::decode(&body) else {
            lock(&links.stats).messages_malformed += 1;
            continue;
        };
        let input = Input::Message(connection.peer().clone(), cluster, Box::new(message));
        links.inputs.send(input).await.ok()?;
    }
}

/// Reads a length prefix. `None` if the stream has ended or the length exceeds `limit`.
pub(super) async fn read_length(stream: &mut RecvStream, limit: usize) -> Option<usize> {
    let length = u32::from_le_bytes(read_array(stream).await?) as usize;
    (length <= limit).then_some(length)
}

async fn read_array<const N: usize>(stream: &mut RecvStream) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    stream.read_exact(&mut bytes).await.ok()?;
    Some(bytes)
}
