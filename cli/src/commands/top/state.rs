//! What `top` shows, and how updates and keys change it. No I/O.

use std::cmp::Ordering;
use std::collections::VecDeque;

use convoke::MemberState;
use convoke_core::NodeName;
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use super::feed::Update;
use crate::model::{EventObject, Member, Status};

/// Number of recent events kept.
const EVENTS_MAX: usize = 64;
/// Length in bytes beyond which the search ignores further characters.
const SEARCH_BYTES_MAX: usize = 256;

pub(super) struct State {
    pub(super) status: Status,
    /// Why the last status request failed. While this is set, `status` is stale.
    pub(super) disconnected: Option<String>,
    /// Newest first.
    pub(super) events: VecDeque<EventObject>,
    pub(super) mode: Mode,
    pub(super) search: String,
    pub(super) sort: Sort,
    /// Indices of the members that match the search, in display order.
    pub(super) rows: Vec<usize>,
    /// Index into `rows`.
    pub(super) cursor: usize,
    /// Number of rows that fit on the screen.
    pub(super) page: usize,
}

pub(super) enum Mode {
    Members,
    Search,
    /// The conditions in full, with their remedies.
    Conditions {
        scroll: usize,
    },
    Why {
        name: NodeName,
        text: String,
        scroll: usize,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sort {
    State,
    Name,
    Age,
    Rtt,
}

/// An action that the caller must perform after a key press.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Quit,
    Explain(NodeName),
}

impl State {
    pub(super) fn new(status: Status) -> Self {
        let mut state = Self {
            status,
            disconnected: None,
            events: VecDeque::new(),
            mode: Mode::Members,
            search: String::new(),
            sort: Sort::State,
            rows: Vec::new(),
            cursor: 0,
            page: 1,
        };
        state.arrange(None);
        state
    }

    pub(super) fn apply(&mut self, update: Update) {
        match update {
            Update::Status(status) => {
                // The cursor follows the selected member, except on the first row. It stays there,
                // so that new failures come into view.
                let selected = self.selected().filter(|_| self.cursor > 0);
                (self.status, self.disconnected) = (*status, None);
                self.arrange(selected.as_ref());
            }
            Update::Disconnected(reason) => self.disconnected = Some(reason),
            Update::Replay => self.events.clear(),
            Update::Event(event) => {
                self.events.push_front(*event);
                self.events.truncate(EVENTS_MAX);
            }
            Update::Explanation(about, explanation) => {
                if let Mode::Why { name, text, .. } = &mut self.mode
                    && *name == about
                {
                    *text = explanation;
                }
            }
        }
    }

    pub(super) fn handle_key(&mut self, key: KeyEvent) -> Option<Effect> {
        if key.modifiers.contains(KeyModifiers::CONTROL) {
            return (key.code == KeyCode::Char('c')).then_some(Effect::Quit);
        }
        match (&mut self.mode, key.code) {
            (Mode::Search, code) | (Mode::Members, code @ KeyCode::Esc) => self.edit_search(code),
            (_, KeyCode::Char('q')) => return Some(Effect::Quit),
            (Mode::Why { .. } | Mode::Conditions { .. }, KeyCode::Esc | KeyCode::Enter) => {
                self.mode = Mode::Members;
            }
            (Mode::Why { scroll, .. } | Mode::Conditions { scroll }, code) => {
                *scroll = moved(*scroll, code, self.page);
            }
            (Mode::Members, KeyCode::Char('c')) => self.mode = Mode::Conditions { scroll: 0 },
            (Mode::Members, KeyCode::Enter) => return self.explain(),
            (Mode::Members, KeyCode::Char('/')) => self.mode = Mode::Search,
            (Mode::Members, KeyCode::Char('s')) => {
                self.sort = self.sort.next();
                self.arrange(None);
            }
            (Mode::Members, code) => {
                let last = self.rows.len().saturating_sub(1);
                self.cursor = moved(self.cursor, code, self.page).min(last);
            }
        }
        None
    }

    fn edit_search(&mut self, code: KeyCode) {
        match code {
            KeyCode::Char(typed) if self.search.len() < SEARCH_BYTES_MAX => self.search.push(typed),
            KeyCode::Backspace => _ = self.search.pop(),
            KeyCode::Enter => self.mode = Mode::Members,
            KeyCode::Esc => (self.mode, self.search) = (Mode::Members, String::new()),
            _ => {}
        }
        self.arrange(None);
    }

    fn explain(&mut self) -> Option<Effect> {
        let name = self.selected()?;
        self.mode = Mode::Why {
            name: name.clone(),
            text: "Querying its observers…".to_owned(),
            scroll: 0,
        };
        Some(Effect::Explain(name))
    }

    fn selected(&self) -> Option<NodeName> {
        let index = *self.rows.get(self.cursor)?;
        Some(self.status.members[index].name.clone())
    }

    /// Filters and sorts the rows, and puts the cursor on `selected` or else on the first row.
    fn arrange(&mut self, selected: Option<&NodeName>) {
        let (members, search) = (&self.status.members, self.search.to_lowercase());
        self.rows = (0..members.len())
            .filter(|&index| search.is_empty() || matches(&members[index], &search))
            .collect();
        self.rows
            .sort_by(|&a, &b| self.sort.compare(&members[a], &members[b]));
        let is_selected = |&index: &usize| Some(&members[index].name) == selected;
        self.cursor = self.rows.iter().position(is_selected).unwrap_or(0);
    }
}

impl Sort {
    fn next(self) -> Self {
        match self {
            Self::State => Self::Name,
            Self::Name => Self::Age,
            Self::Age => Self::Rtt,
            Self::Rtt => Self::State,
        }
    }

    /// Puts failed, recently changed or slow members first.
    fn compare(self, a: &Member, b: &Member) -> Ordering {
        let urgency = |member: &Member| {
            let rank = match member.state.known() {
                None => 0,
                Some(MemberState::Failed) => 1,
                Some(MemberState::Suspect) => 2,
                Some(MemberState::Alive) => 3,
                Some(MemberState::Left) => 4,
            };
            (rank, member.not_serving.is_none())
        };
        let order = match self {
            Self::State => urgency(a).cmp(&urgency(b)),
            Self::Name => Ordering::Equal,
            Self::Age => b.since.cmp(&a.since),
            Self::Rtt => b.rtt_ms.partial_cmp(&a.rtt_ms).unwrap_or(Ordering::Equal),
        };
        order.then_with(|| natural(&a.name).cmp(&natural(&b.name)))
    }
}

/// A sort key that puts `n2` before `n10`.
fn natural(name: &NodeName) -> (&str, usize, &str) {
    let local = name.local_part();
    let stem = local.trim_end_matches(|c: char| c.is_ascii_digit());
    (stem, local.len(), name.as_str())
}

/// A member's tags as `key=value` words.
pub(super) fn tags(member: &Member) -> String {
    let pairs = member.tags.iter();
    let words: Vec<_> = pairs.map(|(key, value)| format!("{key}={value}")).collect();
    words.join(" ")
}

fn matches(member: &Member, search: &str) -> bool {
    let text = format!(
        "{} {} {} {} {} {}",
        member.name,
        member.address,
        member.state,
        member.not_serving.as_deref().unwrap_or_default(),
        member.version,
        tags(member)
    );
    let text = text.to_lowercase();
    search.split_whitespace().all(|word| text.contains(word))
}

/// The position after a navigation key, without an upper bound.
fn moved(position: usize, code: KeyCode, page: usize) -> usize {
    match code {
        KeyCode::Up | KeyCode::Char('k') => position.saturating_sub(1),
        KeyCode::Down | KeyCode::Char('j') => position.saturating_add(1),
        KeyCode::PageUp => position.saturating_sub(page),
        KeyCode::PageDown => position.saturating_add(page),
        KeyCode::Home | KeyCode::Char('g') => 0,
        KeyCode::End | KeyCode::Char('G') => usize::MAX,
        _ => position,
    }
}
