//! A reverse proxy (Debian's package nginx-light) with its default proxy settings.

use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use super::Issued;
use crate::host::Host;
use crate::wait::eventually;

/// A real nginx in front of one upstream server. It is killed on drop.
#[derive(Debug)]
pub struct Nginx {
    /// The URL that leads to the upstream server, without a final slash.
    pub url: String,
    child: Child,
    folder: TempDir,
}

impl Nginx {
    /// Starts nginx on `host`, or locally if `host` is `None`, and waits until it listens. It serves
    /// `upstream` under `/convoke/`, and uses HTTPS with `tls`.
    pub fn start(
        host: Option<&Host>,
        listen: SocketAddr,
        tls: Option<&Issued>,
        upstream: &str,
    ) -> Self {
        let ssl = tls.map_or_default(|Issued { certificate, key }| {
            format!(" ssl; ssl_certificate {certificate:?}; ssl_certificate_key {key:?}")
        });
        let server = format!(
            "listen {listen}{ssl};
            location / {{ return 404; }}
            location /convoke/ {{
                proxy_pass {upstream}/;
                proxy_set_header X-Forwarded-For $remote_addr;
            }}"
        );
        let scheme = if tls.is_some() { "https" } else { "http" };
        Self::serve(host, format!("{scheme}://{listen}/convoke"), &server)
    }

    /// Passes gRPC calls to the URL `upstream`, unless the nginx directives in `rules` answer them.
    pub fn start_grpc(listen: SocketAddr, upstream: &str, rules: &str) -> Self {
        let upstream = upstream.replace("http://", "grpc://");
        let server =
            format!("listen {listen} http2; location / {{ {rules} grpc_pass {upstream}; }}");
        Self::serve(None, format!("http://{listen}"), &server)
    }

    fn serve(host: Option<&Host>, url: String, server: &str) -> Self {
        let folder = tempfile::tempdir().expect("the temporary folder is writable");
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        let temporary = temporary
            .map(|kind| format!("{kind}_temp_path {kind};"))
            .concat();
        let config = format!(
            "daemon off; master_process off; user root root; pid pid; events {{}}
            http {{
                access_log off; {temporary}
                server {{ {server} }}
            }}"
        );
        std::fs::write(folder.path().join("nginx.conf"), config).expect("a writable folder");
        crate::require("nginx");
        let mut command = Command::new("nginx");
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command
            .args(["-e", "log", "-c", "nginx.conf", "-p"])
            .arg(folder.path());
        if let Some(host) = host {
            command = host.wrap(&command);
        }
        let child = command.stdin(Stdio::null()).spawn();
        let nginx = Self {
            url,
            child: child.expect("nginx is installed (package nginx-light)"),
            folder,
        };
        // nginx writes the `pid` file after it has bound its port.
        let file = |name| nginx.folder.path().join(name);
        eventually("nginx listens", || {
            let log = || std::fs::read_to_string(file("log")).unwrap_or_default();
            file("pid").exists().ok_or_else(log)
        });
        nginx
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
