//! Tells whether the machine's addresses or default routes may have changed.
//!
//! On Linux, the kernel queues its notifications on a netlink socket. The node reads that socket when
//! it is awake anyway, so watching takes no thread or timer, and one system call per check.

#[cfg(target_os = "linux")]
pub(crate) use self::netlink::Changes;

/// Other systems have no notifications, so their interfaces are polled.
#[cfg(not(target_os = "linux"))]
pub(crate) struct Changes;

#[cfg(not(target_os = "linux"))]
impl Changes {
    pub(crate) fn subscribe() -> std::io::Result<Self> {
        Err(std::io::ErrorKind::Unsupported.into())
    }

    pub(crate) fn take(&self) -> bool {
        true
    }
}

#[cfg(target_os = "linux")]
mod netlink {
    use std::io;
    use std::os::fd::{AsRawFd, OwnedFd};

    use nix::errno::Errno;
    use nix::libc::{
        RTM_DELROUTE, RTM_NEWROUTE, RTMGRP_IPV4_IFADDR, RTMGRP_IPV4_ROUTE, RTMGRP_IPV6_IFADDR,
        RTMGRP_IPV6_ROUTE, RTMGRP_LINK,
    };
    use nix::sys::socket::{
        AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, socket,
    };

    /// Links are included because a link that goes down loses its IPv4 routes without a notification.
    const GROUPS: i32 = RTMGRP_LINK
        | RTMGRP_IPV4_IFADDR
        | RTMGRP_IPV4_ROUTE
        | RTMGRP_IPV6_IFADDR
        | RTMGRP_IPV6_ROUTE;
    /// Maximum number of notifications read per check. Reaching it counts as a change.
    const NOTIFICATIONS_MAX: usize = 1024;

    /// A subscription to the kernel's notifications.
    pub(crate) struct Changes(OwnedFd);

    impl Changes {
        /// # Errors
        /// If a sandbox forbids netlink sockets, or no descriptor is free.
        pub(crate) fn subscribe() -> io::Result<Self> {
            let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
            let (family, protocol) = (AddressFamily::Netlink, SockProtocol::NetlinkRoute);
            let socket = socket(family, SockType::Raw, flags, protocol)?;
            bind(
                socket.as_raw_fd(),
                &NetlinkAddr::new(0, GROUPS.cast_unsigned()),
            )?;
            Ok(Self(socket))
        }

        /// Whether anything may have changed since the last call. Does not block.
        pub(crate) fn take(&self) -> bool {
            let mut has_changed = false;
            for _ in 0..NOTIFICATIONS_MAX {
                // The kernel discards the rest of the notification.
                let mut start = [0; 18];
                match recv(self.0.as_raw_fd(), &mut start, MsgFlags::empty()) {
                    Ok(_) => has_changed |= !is_specific_route(start),
                    Err(Errno::EAGAIN) => return has_changed,
                    // After `ENOBUFS`, notifications have been lost.
                    Err(_) => has_changed = true,
                }
            }
            true
        }
    }

    /// Whether `nlmsg_type` and `rtm_dst_len` describe a route other than a default route. Routers and
    /// container hosts change those all the time.
    fn is_specific_route(start: [u8; 18]) -> bool {
        let kind = u16::from_ne_bytes([start[4], start[5]]);
        matches!(kind, RTM_NEWROUTE | RTM_DELROUTE) && start[17] != 0
    }
}
