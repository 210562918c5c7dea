//! The transitions of [`MembershipLifecycle`](super::MembershipLifecycle), by the phase in which they happen.

mod admitting;
mod catching_up;
mod inviting;
mod joining;
mod leaving;
