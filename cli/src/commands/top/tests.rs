//! Presses keys and reads the rendered screen.

use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::crossterm::event::KeyCode;
use serde_json::json;

use super::feed::Update;
use super::screen;
use super::state::{Effect, State};
use crate::model::Status;
use crate::model::keyword::Keyword;

/// Members `n1` to `n<count>`, whose RTT in milliseconds equals their number.
fn status(count: usize, failed: usize) -> Status {
    let member = |n| {
        json!({
            "name": format!("n{n}@h"), "address": "10.0.0.1:4370", "incarnation": 1,
            "state": if n == failed { "failed" } else { "alive" }, "version": "0.2.0",
            "since": "2026-01-01T00:00:00.000Z", "rtt_ms": n, "tags": {"zone": format!("Z{}", n % 3)},
        })
    };
    let mut status = crate::agent::conditions::examples::healthy();
    status.cluster.size = count;
    status.cluster.voting.voters = 0;
    status.local = "n1@h".parse().unwrap();
    status.members = serde_json::from_value((1..=count).map(member).collect()).unwrap();
    status
}

fn render(state: &mut State, width: u16, height: u16) -> String {
    let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
    let now = "2026-01-01T00:05:30Z".parse().unwrap();
    terminal
        .draw(|frame| screen::draw(frame, state, now))
        .unwrap();
    terminal.backend().to_string()
}

/// The main screen and the page of conditions, at 80x24.
pub(in crate::commands) fn screens(status: Status) -> [String; 2] {
    let mut state = State::new(status);
    let main = render(&mut state, 80, 24);
    press(&mut state, "c");
    [main, render(&mut state, 80, 24)]
}

/// Compares words, ignoring the padding between them.
#[track_caller]
fn assert_shows(state: &mut State, expected: &str) {
    let screen = render(state, 80, 24);
    let words: Vec<_> = screen.split_whitespace().collect();
    assert!(words.join(" ").contains(expected), "{expected}:\n{screen}");
}

fn press(state: &mut State, keys: &str) {
    for key in keys.chars() {
        assert_eq!(state.handle_key(KeyCode::Char(key).into()), None);
    }
}

#[test]
fn failures_come_first_and_every_row_is_reachable() {
    let mut state = State::new(status(1000, 700));
    assert_shows(&mut state, "999 alive ▲ 0 suspect × 1 failed");
    assert_shows(&mut state, "> n700@h × failed 5m 700.00 zone=Z1");
    press(&mut state, "Gjk");
    assert_shows(&mut state, "> n999@h");
    press(&mut state, "sj");
    assert_shows(&mut state, "> n2@h");
    press(&mut state, "ss");
    assert_shows(&mut state, "> n1000@h");
}

#[test]
fn checks_that_do_not_pass_come_first_and_their_output_is_escaped() {
    let mut status = status(3, 0);
    let check = |n| {
        json!({
            "name": format!("c{n}"), "state": if n == 9 { "failing" } else { "passing" },
            "since": "2026-01-01T00:05:00.000Z", "output": "\u{1b}[2J", "tags": {}, "falls": 0,
        })
    };
    status.checks = serde_json::from_value((1..=9).map(check).collect()).unwrap();
    let mut state = State::new(status);
    assert_shows(&mut state, r"× check c9 failing for 30s \u{1b}[2J");
    assert_shows(&mut state, "and 4 more checks");
}

#[test]
fn conditions_that_do_not_fit_are_counted_and_have_their_own_page() {
    let mut status = status(3, 0);
    let condition = |n| {
        json!({
            "id": format!("c{n}"), "severity": "warning", "title": "", "message": "\u{1b}[2J",
            "remedy": format!("remedy {n}"),
        })
    };
    status.conditions = serde_json::from_value((1..=9).map(condition).collect()).unwrap();
    let mut state = State::new(status);
    assert_shows(&mut state, r"▲ c1: \u{1b}[2J");
    assert_shows(&mut state, "and 4 more conditions");
    press(&mut state, "cG");
    render(&mut state, 80, 24);
    press(&mut state, "k");
    assert_shows(&mut state, "Remedy: remedy 9");
    state.handle_key(KeyCode::Esc.into());
    assert_shows(&mut state, "Members 1-3 of 3");
}

#[test]
fn search_needs_every_word_and_ignores_case() {
    let mut state = State::new(status(9, 4));
    press(&mut state, "/zone=z1 ALIVE");
    assert_shows(&mut state, "Members 1-2 of 2");
    press(&mut state, "q");
    state.handle_key(KeyCode::Enter.into());
    assert_eq!(state.handle_key(KeyCode::Enter.into()), None);
    assert_shows(&mut state, "No members matching");
    state.handle_key(KeyCode::Esc.into());
    assert_shows(&mut state, "Members 1-9 of 9");
}

#[test]
fn the_selection_follows_its_member_when_rows_move() {
    let mut state = State::new(status(9, 0));
    press(&mut state, "jj");
    state.apply(Update::Status(Box::new(status(9, 8))));
    let explain = Effect::Explain("n3@h".parse().unwrap());
    assert_eq!(state.handle_key(KeyCode::Enter.into()), Some(explain));
    for (name, text) in [("n3@h", "current answer"), ("n2@h", "late answer")] {
        state.apply(Update::Explanation(name.parse().unwrap(), text.into()));
    }
    assert_shows(&mut state, "current answer");
}

#[test]
fn peer_text_is_escaped_at_every_terminal_size() {
    let mut status = status(3, 0);
    status.members[0].tags = [("a".into(), "\x1b[2J".into())].into();
    let mut state = State::new(status);
    assert_shows(&mut state, &crate::text::escape::line("a=\x1b[2J"));
    for (width, height) in [(1, 1), (20, 4), (80, 24), (200, 60)] {
        let screen = render(&mut state, width, height);
        assert!(!screen.contains('\x1b'));
        assert_eq!(screen.contains("10.0.0.1:4370"), width == 200);
    }
}

#[test]
fn a_member_that_is_not_serving_is_counted_and_listed_before_those_that_serve() {
    let mut status = status(100, 0);
    status.members[76].not_serving = Some("check-failing".into());
    let mut state = State::new(status);
    assert_shows(&mut state, "◌ 1 not serving quorum");
    assert_shows(&mut state, "> n77@h ◌ check-failing - 77.00");
    press(&mut state, "/check-f");
    assert_shows(&mut state, "Members 1-1 of 1");
}

#[test]
fn a_state_of_a_later_release_is_shown_first() {
    let mut status = status(3, 1);
    status.members[2].state = Keyword::Unknown("later".into());
    let mut state = State::new(status);
    assert_shows(&mut state, "1 alive ▲ 0 suspect × 1 failed ○ 0 left");
    assert_shows(&mut state, "> n3@h ○ later 5m");
}
