//! The exit code of a write or an event, which tells a script whether to repeat it.
//!
//! With 4 it may have taken effect, and with 75 it has not. After 1, a repeat would fail in the same way.

use crate::client::{Channel, NoResponse};
use crate::exit::{self, Code};

/// The failure of a step before the write, such as finding the node.
pub(super) fn unsent(error: anyhow::Error) -> anyhow::Error {
    if Channel::is_unreached(&error) || Channel::is_unanswered(&error) {
        return exit::temporary(&error);
    }
    error
}

/// The failure of the write's own request.
pub(super) fn sent(error: anyhow::Error) -> anyhow::Error {
    match exit::problem(&error) {
        Some("draining" | "stopped" | "busy" | "slow-request") => exit::temporary(&error),
        Some("not-persisted") => exit::with_code(Code::Timeout, &error),
        Some(_) => error,
        None if Channel::is_unreached(&error) => exit::temporary(&error),
        // Its message already says that the change may still happen.
        None if error.is::<NoResponse>() => exit::with_code(Code::Timeout, &error),
        None if Channel::is_unanswered(&error) => {
            let error =
                error.context("the node has not answered, so the change may have taken effect");
            exit::with_code(Code::Timeout, &error)
        }
        None => error,
    }
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;
    use convoke::ServiceError;
    use convoke::services::Rejected;
    use hyper::Method;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::UnixListener;

    use super::*;
    use crate::client::{Client, Url};
    use crate::model::problem::Problem;
    use crate::model::services::Accepted;

    /// The exit code of a write that gets this response before its connection is closed. With `None`, nothing
    /// listens.
    async fn code_after(response: Option<String>) -> Code {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("socket");
        if let Some(response) = response {
            let listener = UnixListener::bind(&socket).unwrap();
            tokio::spawn(async move {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n") {
                    request.push(stream.read_u8().await.unwrap());
                }
                stream.write_all(response.as_bytes()).await.unwrap();
            });
        }
        let name = "a@h".parse().unwrap();
        let client = Client::new(Channel::Local { name, socket }).await.unwrap();
        let url = Url::new("/v1/kv", &["key"]);
        let written = client.json::<Accepted>(Method::DELETE, &url, Vec::new());
        exit::code(&sent(written.await.unwrap_err()))
    }

    fn response(status: StatusCode, body: &str) -> Option<String> {
        let length = body.len();
        Some(format!(
            "HTTP/1.1 {status}\r\ncontent-length: {length}\r\n\r\n{body}"
        ))
    }

    #[tokio::test]
    async fn the_code_of_a_refusal_says_whether_the_write_may_have_taken_effect() {
        for (error, expected) in [
            (Rejected::Draining.into(), Code::Temporary),
            (ServiceError::Stopped, Code::Temporary),
            (ServiceError::NoQuorum, Code::Temporary),
            (ServiceError::Synchronizing, Code::Temporary),
            (ServiceError::NotDurable("full".into()), Code::Timeout),
            (ServiceError::NotReplicated(Vec::new()), Code::Timeout),
            (ServiceError::Interrupted, Code::Timeout),
            (ServiceError::Removed, Code::Refused),
        ] {
            let problem = Problem::from(error);
            let status = StatusCode::from_u16(problem.status).unwrap();
            let body = serde_json::to_string(&problem).unwrap();
            assert_eq!(
                code_after(response(status, &body)).await,
                expected,
                "{body}"
            );
        }
    }

    #[tokio::test]
    async fn a_write_without_an_answer_may_have_taken_effect_unless_it_was_never_sent() {
        let cut_short = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{";
        for (response, expected) in [
            (None, Code::Temporary),
            (Some(String::new()), Code::Timeout),
            (Some(cut_short.into()), Code::Timeout),
            (response(StatusCode::BAD_GATEWAY, "a proxy"), Code::Timeout),
            (response(StatusCode::FORBIDDEN, "a proxy"), Code::Refused),
        ] {
            assert_eq!(code_after(response.clone()).await, expected, "{response:?}");
        }
    }
}
