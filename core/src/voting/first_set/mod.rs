//! What a node needs before it forms a first voter set, or adopts that of another side.

pub(super) mod bootstrap;
