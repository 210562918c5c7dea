//! Sample members for unit tests.

use std::sync::Arc;

use crate::model::member::{Admission, Incarnation, Instance, Life, Member, Profile, Standing};
use crate::model::time::Instant;

pub(crate) fn life(admission: u32, incarnation: u64) -> Life {
    Life {
        admission: Admission(admission),
        incarnation: Incarnation(incarnation),
    }
}

pub(crate) fn profile(name: &str, life: Life) -> Arc<Profile> {
    Arc::new(Profile {
        name: name.parse().unwrap(),
        life,
        instance: Instance::new(1, 1),
        address: "10.0.0.1:4370".parse().unwrap(),
        rpc_port: 5370,
        version: env!("CARGO_PKG_VERSION").into(),
        side: None,
        tags: [].into(),
    })
}

pub(crate) fn member(name: &str, incarnation: u64) -> Member {
    let life = life(1, incarnation);
    Member {
        profile: profile(name, life),
        standing: Standing::alive(life),
        suspected: false,
        since: Instant::ORIGIN,
        refused: false,
        heard: false,
        held: false,
    }
}
