//! Starts and stops an agent's two listeners together.

use std::path::{Path, PathBuf};

use axum::Router;
use tokio::sync::watch;

use super::connections::Server;
use super::control::ControlSocket;
use super::service::{Parts, Service};
use super::tcp::Endpoint;
use super::{handlers, members_in_maintenance, peer_reports, report};
use crate::agent::conditions::Warnings;
use crate::config::http::Http;
use crate::host::paths::Places;
use crate::model::Details;

/// The API of a running agent, on its control socket and, unless that is off, on TCP.
pub(crate) struct Api {
    service: Service,
    socket: PathBuf,
    http_summary: String,
    servers: Vec<Server>,
}

impl Api {
    /// # Errors
    /// If the control socket, or a configured HTTP address or file, is unusable.
    pub(crate) fn start(mut parts: Parts, http: &Http, places: &Places) -> anyhow::Result<Self> {
        let mut warnings = Vec::new();
        let details = &mut parts.details;
        let tcp = Endpoint::open(http, &details.name, &details.data_dir, &mut warnings)?;
        details.http = tcp.as_ref().map(Endpoint::address);
        details.http_token_file = tcp
            .as_ref()
            .and_then(|tcp| std::path::absolute(tcp.token_file()).ok());
        let tls = tcp.as_ref().and_then(Endpoint::tls);
        details.https = tls.is_some();
        let scheme = if details.https { "https" } else { "http" };
        let http_summary = match &tcp {
            Some(tcp) => format!(
                "{scheme}://{} (token in {})",
                tcp.address(),
                tcp.token_file().display()
            ),
            None => "off".into(),
        };
        let control = ControlSocket::open(places, details)?;
        let socket = control.path().to_owned();
        let warnings = Warnings::follow(&parts.node, warnings);
        let service = Service::new(parts, tls, warnings);
        let mut servers = Vec::new();
        servers.extend(tcp.map(|tcp| tcp.serve(service.clone(), Router::new())));
        servers.push(control.serve(service.clone()));
        peer_reports::serve(&service);
        handlers::cluster_maintenance::serve(&service);
        handlers::safe_to_stop::serve(&service);
        members_in_maintenance::follow(&service);
        Ok(Self {
            service,
            socket,
            http_summary,
            servers,
        })
    }

    /// The node's details, including the HTTP address and warnings.
    pub(crate) fn details(&self) -> Details {
        report::details(&self.service)
    }

    /// The value of `cluster.expect` that the conditions compare with.
    pub(crate) fn expected(&self) -> &watch::Sender<Option<u32>> {
        &self.service.setup.expected
    }

    pub(crate) fn socket(&self) -> &Path {
        &self.socket
    }

    /// The URL and token file, for the startup banner.
    pub(crate) fn http_summary(&self) -> &str {
        &self.http_summary
    }

    /// Reads the files of the HTTPS certificate again.
    pub(crate) fn reload_certificate(&self) {
        if let Some(tls) = &self.service.tls {
            tls.reload();
        }
    }

    /// Completes after `POST /v1/stop`. Cancel safe.
    pub(crate) async fn stop_requested(&self) {
        self.service.stop_requested().await;
    }

    /// Answers the requests to stop that wait for the drain.
    pub(crate) fn report_drain(&self, has_only_copy: bool) {
        self.service.report_drain(has_only_copy);
    }

    /// Closes the listeners and their connections, and unregisters the node.
    pub(crate) async fn close(self) {
        for server in self.servers {
            server.abort();
            let _cancelled = server.await;
        }
    }
}
