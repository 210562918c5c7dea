//! The CAs of one HTTPS check, which are too slow to parse for every probe.
//!
//! A CA file is read each time, so that a change applies at once, and parsed when its bytes differ. The system's
//! CAs are loaded again after a failed handshake.

use std::path::Path;
use std::sync::Arc;

use tokio::task::spawn_blocking;

use crate::host::tls::{CaFile, Connector};

#[derive(Default)]
pub(super) struct Trust(Option<Arc<Loaded>>);

struct Loaded {
    name: String,
    ca_file: Option<CaFile>,
    connector: Connector,
}

impl Trust {
    /// A connector to the server `name`. Cancel safe.
    pub(super) async fn connector(
        &mut self,
        name: String,
        ca_file: Option<&Path>,
    ) -> anyhow::Result<Connector> {
        let ca_file = match ca_file.map(Path::to_owned) {
            Some(path) => Some(spawn_blocking(move || CaFile::read(&path)).await??),
            None => None,
        };
        if let Some(loaded) = &self.0
            && (&loaded.name, &loaded.ca_file) == (&name, &ca_file)
        {
            return Ok(loaded.connector.clone());
        }
        let load = move || {
            let connector = Connector::for_check(&name, ca_file.as_ref())?;
            anyhow::Ok(Loaded {
                name,
                ca_file,
                connector,
            })
        };
        let loaded = self.0.insert(Arc::new(spawn_blocking(load).await??));
        Ok(loaded.connector.clone())
    }

    pub(super) fn on_failed_handshake(&mut self) {
        self.0.take_if(|loaded| loaded.ca_file.is_none());
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::Duration;

    use convoke::ca::Authority;

    use super::*;

    #[tokio::test]
    async fn a_ca_file_is_parsed_again_only_when_its_bytes_have_changed() {
        let folder = tempfile::tempdir().unwrap();
        let [file, other] = ["first", "second"].map(|name| {
            let dir = folder.path().join(name);
            Authority::create(&dir, Duration::from_hours(24)).unwrap();
            dir.join("ca.pem")
        });
        let mut trust = Trust::default();
        let mut load = async |name: &str| {
            trust.connector(name.into(), Some(&file)).await?;
            trust.on_failed_handshake();
            anyhow::Ok(trust.0.clone().unwrap())
        };
        let first = load("web").await.unwrap();
        assert!(Arc::ptr_eq(&first, &load("web").await.unwrap()));
        fs::copy(other, &file).unwrap();
        let second = load("web").await.unwrap();
        assert!(!Arc::ptr_eq(&first, &second));
        assert!(!Arc::ptr_eq(&second, &load("api").await.unwrap()));
        fs::write(&file, "").unwrap();
        assert!(load("api").await.is_err());
    }
}
