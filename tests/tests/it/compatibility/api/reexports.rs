//! The other paths of items that have more than one.

#![expect(unused_imports, reason = "resolving the path is the test")]

use convoke::{
    Callbacks as _, Change as _, ClusterId as _, Down as _, Downed as _, EngineConfig as _,
    Event as _, Fingerprint as _, ForceLeaveError as _, Host as _, Identity as _, Incarnation as _,
    JoinError as _, LeaveError as _, Life as _, MemberEvent as _, MemberState as _,
    MemberView as _, Network as _, Node as _, NodeId as _, NodeName as _, NodeStats as _,
    Notice as _, Options as _, Partition as _, PartitionKind as _, Peer as _, PortError as _,
    PortMap as _, PortRule as _, Profile as _, Received as _, ResolveError as _, RpcError as _,
    Secret as _, SecretError as _, SplitBrain as _, StartError as _, StoreError as _,
    Subscription as _, TagsError as _, Testimony as _, Udp as _, View as _, Way as _, What as _,
    Witness as _,
};
use convoke_core::sim::{Health as _, Protocol as _};
use convoke_core::{
    Acquaintance as _, Admission as _, Class as _, ClusterId as _, Config as _, Contact as _,
    Departure as _, Engine as _, Event as _, Fingerprint as _, Host as _, Incarnation as _,
    Instance as _, Instant as _, Life as _, Member as _, Membership as _, NodeId as _,
    NodeName as _, Output as _, Packet as _, Profile as _, Signal as _, Start as _, State as _,
    Stats as _, Target as _, Transmit as _,
};
