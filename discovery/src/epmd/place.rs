//! The port and listen addresses of a host's `epmd`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// The default TCP port of `epmd`.
pub const PORT: u16 = 4369;
/// Erlang's environment variable for another port.
const PORT_VARIABLE: &str = "ERL_EPMD_PORT";
/// Erlang's environment variable for the server's listen addresses.
const ADDRESS_VARIABLE: &str = "ERL_EPMD_ADDRESS";
/// Maximum number of listen addresses.
const ADDRESSES_MAX: usize = 16;

/// The port of `epmd`, and the addresses on which an embedded [`Server`](super::Server) listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// The TCP port, which must be the same on every host. Default 4369.
    pub port: u16,
    /// The addresses on which an embedded server listens, in addition to IPv4 loopback. Default
    /// empty, which means all addresses.
    pub listen: Vec<IpAddr>,
}

/// `ERL_EPMD_PORT` or `ERL_EPMD_ADDRESS` has an invalid value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("environment {variable}: invalid value {value:?}: expected {expected}")]
pub struct PlaceError {
    variable: &'static str,
    value: String,
    expected: &'static str,
}

impl Default for Place {
    fn default() -> Self {
        Self {
            port: PORT,
            listen: Vec::new(),
        }
    }
}

impl Place {
    /// Reads Erlang's environment variables: `ERL_EPMD_PORT`, and `ERL_EPMD_ADDRESS` with up to 16
    /// IP addresses separated by commas or spaces.
    ///
    /// `variable` returns the value of the named variable. An empty value counts as unset.
    ///
    /// # Errors
    /// If either value is malformed.
    pub fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Result<Self, PlaceError> {
        let set = |name| variable(name).filter(|value| !value.is_empty());
        let port = set(PORT_VARIABLE).map_or(Ok(PORT), |value| {
            let port = value.trim().parse().ok().filter(|port| *port > 0);
            port.ok_or_else(|| wrong(PORT_VARIABLE, &value, "a port from 1 to 65535"))
        })?;
        let listen = set(ADDRESS_VARIABLE).map_or(Ok(Vec::new()), |value| addresses(&value))?;
        Ok(Self { port, listen })
    }

    /// The addresses of the local `epmd`, in the order in which to try them.
    pub(crate) fn own(&self) -> [SocketAddr; 2] {
        [
            (Ipv4Addr::LOCALHOST, self.port).into(),
            (Ipv6Addr::LOCALHOST, self.port).into(),
        ]
    }

    /// The address of the `epmd` on `host`. Every IPv4 loopback address maps to 127.0.0.1, because
    /// a server may listen on that one only.
    pub fn of_host(&self, host: IpAddr) -> SocketAddr {
        let ip = match host {
            IpAddr::V4(v4) if v4.is_loopback() => Ipv4Addr::LOCALHOST.into(),
            other => other,
        };
        SocketAddr::new(ip, self.port)
    }
}

fn addresses(value: &str) -> Result<Vec<IpAddr>, PlaceError> {
    let expected = "up to 16 IP addresses separated by commas or spaces, such as 10.0.0.7,::1";
    let parts = value.split(',').flat_map(str::split_whitespace);
    let parsed: Option<Vec<IpAddr>> = parts.map(|part| part.parse().ok()).collect();
    parsed
        .filter(|addresses| addresses.len() <= ADDRESSES_MAX)
        .ok_or_else(|| wrong(ADDRESS_VARIABLE, value, expected))
}

fn wrong(variable: &'static str, value: &str, expected: &'static str) -> PlaceError {
    PlaceError {
        variable,
        value: value.chars().take(200).collect(),
        expected,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(port: &str, address: &str) -> Result<Place, PlaceError> {
        Place::from_variables(|name| {
            let value = match name {
                "ERL_EPMD_PORT" => port,
                "ERL_EPMD_ADDRESS" => address,
                other => panic!("{other} was asked for"),
            };
            Some(value.to_owned())
        })
    }

    #[test]
    fn the_variables_are_read_as_in_erlang() {
        assert_eq!(place("", ""), Ok(Place::default()));
        assert_eq!(Place::default().port, 4369);
        let listen = vec!["10.0.0.7".parse().unwrap(), "::1".parse().unwrap()];
        let expected = Place {
            port: 43690,
            listen,
        };
        for list in ["10.0.0.7, ::1", "10.0.0.7 ::1", " 10.0.0.7,::1,"] {
            assert_eq!(place("43690", list).as_ref(), Ok(&expected), "{list}");
        }
    }

    #[test]
    fn an_invalid_variable_is_named() {
        for (port, address, named) in [
            ("0", "", "ERL_EPMD_PORT"),
            ("65536", "", "ERL_EPMD_PORT"),
            ("epmd", "", "ERL_EPMD_PORT"),
            ("", "localhost", "ERL_EPMD_ADDRESS"),
            ("", "10.0.0.7;::1", "ERL_EPMD_ADDRESS"),
            ("", &"::1,".repeat(17), "ERL_EPMD_ADDRESS"),
        ] {
            let error = place(port, address).unwrap_err().to_string();
            assert!(error.contains(named), "{error}");
        }
    }
}
