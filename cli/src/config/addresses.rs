//! Configuration values that are addresses or network interfaces.

use std::net::{IpAddr, SocketAddr};

use convoke::Interface;
use convoke_discovery::Iface;

use super::value::{Parse, Raw};

/// A socket address whose port may be left to the node's default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    Ip(IpAddr),
    Socket(SocketAddr),
}

impl Address {
    pub(crate) fn ip(self) -> IpAddr {
        self.or_port(0).ip()
    }

    /// The socket address, or `None` if no port was given.
    pub(crate) fn socket(self) -> Option<SocketAddr> {
        match self {
            Self::Ip(_) => None,
            Self::Socket(address) => Some(address),
        }
    }

    pub(crate) fn or_port(self, default: u16) -> SocketAddr {
        match self {
            Self::Ip(ip) => SocketAddr::new(ip, default),
            Self::Socket(address) => address,
        }
    }
}

impl Parse for Address {
    fn expects() -> String {
        "an IP address with an optional port, such as \"10.0.0.7\" or \"[::1]:4370\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let text = raw.text().ok_or_else(String::new)?.trim();
        let bracketed = text.strip_circumfix('[', ']');
        text.parse()
            .map(Self::Socket)
            .or_else(|_| bracketed.unwrap_or(text).parse().map(Self::Ip))
            .map_err(|_| String::new())
    }

    fn print(&self) -> String {
        match self {
            Self::Ip(ip) => ip.print(),
            Self::Socket(address) => address.print(),
        }
    }
}

impl Parse for Interface {
    fn expects() -> String {
        "an interface name such as \"eth1\", or a network such as \"10.0.0.0/8\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let text = raw.text().ok_or_else(String::new)?;
        text.trim().parse().map_err(|_| String::new())
    }

    fn print(&self) -> String {
        self.to_string().print()
    }
}

/// The address of a DNS server. The port defaults to 53.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NameServer(pub(crate) SocketAddr);

impl Parse for NameServer {
    fn expects() -> String {
        "an IP address with an optional port, such as \"10.0.0.53\" or \"[fd00::53]:5353\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let text = raw.text().ok_or_else(String::new)?;
        let bare = || text.parse::<IpAddr>().map(|ip| SocketAddr::new(ip, 53));
        let address = text.parse().or_else(|_| bare());
        match address {
            Ok(address) if address.port() != 0 && !address.ip().is_unspecified() => {
                Ok(Self(address))
            }
            _ => Err(String::new()),
        }
    }

    fn print(&self) -> String {
        self.0.print()
    }
}

impl Parse for Iface {
    fn expects() -> String {
        "an interface address, name or index, such as \"10.0.0.7\", \"eth0\" or \"2\" (\"0.0.0.0\" is the gossip interface)".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let text = raw
            .text()
            .filter(|text| !text.contains(char::is_whitespace));
        let text = text
            .filter(|text| !text.is_empty())
            .ok_or_else(String::new)?;
        match text.parse::<Self>() {
            Ok(Self::Index(0)) => Err("interfaces are numbered from 1".into()),
            Ok(iface) => Ok(iface),
            Err(never) => match never {},
        }
    }

    fn print(&self) -> String {
        match self {
            Self::Any => "0.0.0.0".to_owned(),
            Self::Address(address) => address.to_string(),
            Self::Name(name) => name.clone(),
            Self::Index(index) => index.to_string(),
        }
        .print()
    }
}

impl Parse for IpAddr {
    fn expects() -> String {
        "an IP address such as \"239.192.0.1\" or \"ff15::4370\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        raw.text()
            .and_then(|text| text.parse().ok())
            .ok_or_else(String::new)
    }

    fn print(&self) -> String {
        self.to_string().print()
    }
}
