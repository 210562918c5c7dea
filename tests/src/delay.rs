//! A fixed packet delay in user space, because many kernels lack `netem`.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::namespace::Namespace;

/// A delay line between two tap devices. Dropping it deletes the devices.
#[derive(Debug)]
pub struct Delay(Child);

impl Delay {
    /// Creates the devices. Each entry of `taps` is a device's name and the delay for frames sent
    /// to that device.
    pub(crate) fn start(namespace: &Namespace, taps: [(&str, Duration); 2]) -> Self {
        crate::require("python3");
        crate::require("tun");
        let mut command = Command::new("python3");
        command.args(["-c", include_str!("delay.py")]);
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
        for (name, delay) in taps {
            command.args([name, &delay.as_secs_f64().to_string()]);
        }
        let mut command = namespace.wrap(&command);
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut delay = Self(child.expect("ip runs"));
        let stdout = delay.0.stdout.take().expect("it is piped");
        let is_ready = BufReader::new(stdout).lines().next().is_some();
        assert!(is_ready, "a delay needs python3 and /dev/net/tun");
        delay
    }
}

impl Drop for Delay {
    fn drop(&mut self) {
        // `wait` closes the child's standard input, which makes the child exit.
        let _ = self.0.wait();
    }
}
