//! A value that is computed from the current credentials, and recomputed after they change.

use std::sync::Arc;

use arc_swap::ArcSwapOption;

use super::TlsIdentity;
use super::credentials::Credentials;

type Make<T> = dyn Fn(&Credentials) -> T + Send + Sync;

/// A cached value that is recomputed when the credentials have changed. Clones share the cache.
pub(crate) struct Following<T> {
    identity: TlsIdentity,
    make: Arc<Make<T>>,
    /// The value, with the generation of the credentials that it was computed from.
    cached: Arc<ArcSwapOption<(u64, Arc<T>)>>,
}

impl<T> Following<T> {
    pub(crate) fn new(
        identity: &TlsIdentity,
        make: impl Fn(&Credentials) -> T + Send + Sync + 'static,
    ) -> Self {
        Self {
            identity: identity.clone(),
            make: Arc::new(make),
            cached: Arc::default(),
        }
    }

    pub(crate) fn get(&self) -> Arc<T> {
        let credentials = self.identity.credentials();
        if let Some((generation, value)) = self.cached.load().as_deref()
            && *generation == credentials.generation
        {
            return value.clone();
        }
        let value = Arc::new((self.make)(&credentials));
        self.cached
            .store(Some(Arc::new((credentials.generation, value.clone()))));
        value
    }
}

impl<T> Clone for Following<T> {
    fn clone(&self) -> Self {
        Self {
            identity: self.identity.clone(),
            make: self.make.clone(),
            cached: self.cached.clone(),
        }
    }
}
