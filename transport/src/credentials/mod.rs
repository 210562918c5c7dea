//! What a node proves its identity with, and what it accepts from its peers.
//!
//! Each module uses only those above it in this table. The crate root re-exports the public ones.
//!
//! | Module | Contents |
//! |---|---|
//! | [`secret`] | The cluster secret, its file, and the keys derived from it |
//! | [`security`] | The settings that select secrets or certificates, and their status |
//! | [`identity`] | Certificates, their verification, and the TLS settings |
//! | [`store`] | Loading, reloading and rotating the credentials of a running node |
//! | [`ca`] | A certificate authority in a directory |

pub mod ca;
pub mod identity;
pub mod secret;
pub mod security;
pub(crate) mod store;
