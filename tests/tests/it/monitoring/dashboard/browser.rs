//! A page in Chromium, driven through `tests/browser/driver.js` with Playwright selectors.
//!
//! Every step waits for its element, and fails after a script error or a CSP violation.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use convoke_tests::{Host, Node};
use serde_json::json;

/// The selector of the banners that do not depend on the machine's load.
pub(super) const BANNERS: &str =
    "#alerts .alert:not([data-condition=timers_late], [data-condition=overloaded])";

/// Width and height of a window, in pixels.
pub(super) const LAPTOP: [u32; 2] = [1280, 800];
pub(super) const PHONE: [u32; 2] = [390, 720];

pub(super) const FORCE_LEAVE: &str = "#detail [data-command=force-leave]";

pub(super) struct Browser(Child);

/// The command that runs a Node.js script on `host`. The path is relative to this crate.
pub(super) fn script(host: &Host, path: &str) -> Command {
    convoke_tests::require("npm");
    convoke_tests::require("chromium");
    let mut node = Command::new("node");
    node.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(path));
    host.wrap(node.envs(std::env::vars_os()))
}

impl Browser {
    pub(super) fn open(host: &Host, url: &str) -> Self {
        let mut driver = script(host, "browser/driver.js");
        driver.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut browser = Self(driver.spawn().expect("the driver starts"));
        browser.visit(url);
        browser
    }

    #[track_caller]
    pub(super) fn visit(&mut self, url: &str) {
        self.step(&["open", url]);
    }

    #[track_caller]
    pub(super) fn reload(&mut self) {
        self.step(&["reload"]);
    }

    #[track_caller]
    pub(super) fn back(&mut self) {
        self.step(&["back"]);
    }

    #[track_caller]
    pub(super) fn focus(&mut self, selector: &str) {
        self.step(&["focus", selector]);
    }

    #[track_caller]
    pub(super) fn click(&mut self, selector: &str) {
        self.step(&["click", selector]);
    }

    #[track_caller]
    pub(super) fn click_button(&mut self, label: &str) {
        self.click(&format!("role=button[name=\"{label}\"s]"));
    }

    #[track_caller]
    pub(super) fn double_click(&mut self, selector: &str) {
        self.step(&["doubleClick", selector]);
    }

    /// Taps a button that makes the dialog ask, and checks that a second tap neither confirms nor ticks
    /// the checkbox.
    #[track_caller]
    pub(super) fn survives_a_double_tap(&mut self, selector: &str) {
        self.step(&["doubleTap", selector]);
    }

    #[track_caller]
    pub(super) fn fill(&mut self, selector: &str, text: &str) {
        self.step(&["fill", selector, text]);
    }

    /// Fills a field of the dialog, and presses Enter.
    #[track_caller]
    pub(super) fn submit(&mut self, field: &str, text: &str) {
        self.fill(field, text);
        self.sees("#dialog-confirm:enabled", "");
        self.press("Enter");
    }

    #[track_caller]
    pub(super) fn has_value(&mut self, field: &str, text: &str) {
        self.step(&["value", field, text]);
    }

    #[track_caller]
    pub(super) fn choose(&mut self, selector: &str, label: &str) {
        self.step(&["choose", selector, label]);
    }

    /// Presses keys whose names are separated by spaces.
    #[track_caller]
    pub(super) fn press(&mut self, keys: &str) {
        for key in keys.split(' ') {
            self.step(&["press", key]);
        }
    }

    /// Waits for a visible element that contains `text`.
    #[track_caller]
    pub(super) fn sees(&mut self, selector: &str, text: &str) {
        self.step(&["sees", selector, text]);
    }

    /// Waits until the element is absent or hidden.
    #[track_caller]
    pub(super) fn lacks(&mut self, selector: &str) {
        self.step(&["lacks", selector]);
    }

    #[track_caller]
    pub(super) fn has_url(&mut self, url: &str) {
        self.step(&["url", url]);
    }

    #[track_caller]
    pub(super) fn resize(&mut self, width: u32) {
        self.resize_to([width, 900]);
    }

    #[track_caller]
    pub(super) fn resize_to(&mut self, [width, height]: [u32; 2]) {
        self.step(&["resize", &width.to_string(), &height.to_string()]);
    }

    /// Checks that the results leave two thirds of the window, and cover no control that has the focus.
    #[track_caller]
    pub(super) fn keeps_the_focus_in_view(&mut self) {
        self.step(&["focusInView"]);
    }

    /// Checks that every control is at least 44 px high and wide.
    #[track_caller]
    pub(super) fn suits_fingers(&mut self) {
        self.step(&["fingers"]);
    }

    /// Checks the number of the page's entries in the browser's history.
    #[track_caller]
    pub(super) fn has_history_entries(&mut self, count: u32) {
        self.step(&["entries", &count.to_string()]);
    }

    /// Waits until no text of the elements is cut off.
    #[track_caller]
    pub(super) fn sees_all_of(&mut self, selector: &str) {
        self.step(&["unclipped", selector]);
    }

    /// Waits for an element that contains `text`, which must be visible without scrolling.
    #[track_caller]
    pub(super) fn sees_on_screen(&mut self, selector: &str, text: &str) {
        self.step(&["onScreen", selector, text]);
    }

    #[track_caller]
    pub(super) fn scroll_to_top(&mut self) {
        self.step(&["scrollToTop"]);
    }

    /// Fills the member list of the node's further responses up to `size`, with generated members that
    /// have these fields.
    #[track_caller]
    pub(super) fn receives_members(&mut self, size: u32, fields: &serde_json::Value) {
        self.step(&["members", &size.to_string(), &fields.to_string()]);
    }

    /// Replaces the conditions in the node's further responses.
    #[track_caller]
    pub(super) fn receives_conditions(&mut self, conditions: &serde_json::Value) {
        self.step(&["conditions", &conditions.to_string()]);
    }

    /// Makes the members' further reports independent of the machine's load: each arrives however long it
    /// takes, and lacks the conditions about load.
    #[track_caller]
    pub(super) fn receives_every_report(&mut self) {
        self.step(&["reports"]);
    }

    /// Keeps the page at its present state of the cluster, until it is loaded again.
    #[track_caller]
    pub(super) fn stop_polling(&mut self) {
        self.step(&["stopPolling"]);
    }

    /// From the next load on, puts `text` before the node's event stream.
    #[track_caller]
    pub(super) fn receives_stream_opening(&mut self, text: &str) {
        self.step(&["streamOpening", text]);
    }

    /// Holds commands on their way to the node, until [`Self::release_commands`].
    #[track_caller]
    pub(super) fn delay_commands(&mut self) {
        self.step(&["delayCommands"]);
    }

    #[track_caller]
    pub(super) fn release_commands(&mut self) {
        self.step(&["releaseCommands"]);
    }

    /// Lets further commands reach the node, but drops their responses.
    #[track_caller]
    pub(super) fn lose_responses(&mut self) {
        self.step(&["loseResponses"]);
    }

    /// Checks the page against axe-core's WCAG 2 A and AA rules, which include contrast.
    #[track_caller]
    pub(super) fn audit(&mut self) {
        self.step(&["audit"]);
    }

    #[track_caller]
    fn step(&mut self, step: &[&str]) {
        let input = self.0.stdin.as_mut().expect("piped");
        writeln!(input, "{}", json!(step)).expect("the driver is running");
        let output = BufReader::new(self.0.stdout.as_mut().expect("piped"));
        let reply = output.lines().next().and_then(Result::ok);
        let reply = reply.expect("the driver replies: it needs `npm ci` in tests/browser");
        if let Some(failure) = serde_json::from_str::<Option<String>>(&reply).expect("JSON") {
            panic!("{step:?}: {failure}");
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // `wait` closes the driver's stdin, which makes the driver close the browser.
        let _ = self.0.wait();
    }
}

/// The link to a node's dashboard, with the operator token.
pub(super) fn operator_link(node: &Node) -> String {
    format!(
        "http://{}/#token={}",
        node.http_address(),
        node.http_token()
    )
}

/// The selector of a member's tile on the map.
pub(super) fn tile(name: &str) -> String {
    format!("#map [data-member='{name}']")
}
