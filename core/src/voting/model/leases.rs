//! Exhaustive exploration of leases together with a change of voters.
//!
//! Two campaigns compete for one name, with the production `VoteRecord`, `Ledger` and `Consents`. The
//! search checks that they never lead at once, and that their tokens differ and rise.
//!
//! Time is modelled only as the order of events. Each request *lapses* at some point, when its
//! sender stops relying on it. The bound on clock rates means that no voter forgets a request
//! before it lapses, and the search lets every voter forget it at that moment. A scope without that
//! bound checks only the tokens.
//!
//! Requests, releases and the chosen set arrive at any time, repeatedly or never. A campaign claims
//! once, under either voter set and with either of two tokens, and may renew once and resign. A
//! restart changes no stored state; one voter may lose its record. The parent module shows that a
//! set has only one successor, so here the successor is fixed and is chosen in one ballot.
//!
//! A renewal may be answered provisionally, by a voter that has accepted the successor or by a future
//! voter. It may also be answered by a voter that has adopted the successor and crashes before
//! storing it. A renewal may be relayed. A grant may be released normally, or with the release of a
//! claim, as a restarted holder does. The first set may have been restored from a backup, in which
//! case later votes are lost.
//!
//! `TESTS_LONG=1` adds the second list of scopes of each test.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::scope::{Nodes, Rule, Scope, each, voter};
use super::table::{Id, Table};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::voting::lease::{Consent, Consents, ElectionName, Lease, Ledger, clock_floor};
use crate::voting::message::Body;
use crate::voting::paxos::record::{Ballot, Basis, Proposal, VoteRecord};
use crate::voting::voters::VoterSet;

const NODES: usize = 3;
const STATES_MAX: usize = 12_000_000;
/// The number of votes in a lost history, and also the number of seconds until the restore.
const LOST_VOTES: u64 = 5;

#[derive(Clone, Copy, Debug)]
struct Bounds {
    rule: Rule,
    /// The first voter set and its successor.
    sets: [Nodes; 2],
    /// Whether the first campaign may renew.
    renews: bool,
    /// Whether each campaign may release its claim or lease.
    resigns: [bool; 2],
    /// Whether a renewal may be relayed, and a grant may be released as a claim.
    is_indirect: bool,
    may_lose: Nodes,
    /// The voters whose clocks are correct after a restore. If there are none, no history was lost.
    restored: Nodes,
    clocks_hold: bool,
    defect: Option<Defect>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defect {
    PendingVoterConsents,
    ProvisionalCountsAlone,
    FutureVoterForgets,
    NoHandover,
    NoFloor,
    RenewalIgnoresClaims,
    LateRenewalCounts,
    TokensNotStored,
    InheritedTokenNotStored,
    LostRecordCounts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Violation {
    TwoLeaders,
    TokenDidNotRise,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Milestone {
    SecondGrant,
    GrantsUnderBothSets,
    RenewedUnderSuccessor,
    RenewedProvisionally,
}

/// A claim or a renewal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Request {
    /// The index of its voter set.
    set: u8,
    tally: Tally,
    won: bool,
    lapsed: bool,
}

/// The nodes that answered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Tally {
    consents: Nodes,
    /// Those that had lost their record.
    lost: Nodes,
    /// Those that had accepted the successor.
    pending: Nodes,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Campaign {
    count: u8,
    claim: Option<Request>,
    renewal: Option<Request>,
    released: bool,
    /// The other campaign had its grant before this one claimed.
    follows: bool,
}

/// The id of a vote record, and which request of each campaign it backs: 0 for none, 1 for the claim
/// and 2 for the renewal.
type Backing = (Id, [u8; 2]);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct State {
    campaigns: [Campaign; 2],
    voters: [Backing; NODES],
    /// What each acceptance listed, until the successor is chosen.
    acceptances: [Option<Backing>; NODES],
    /// The acceptors that had lost their record.
    lost: Nodes,
    chosen: Option<Backing>,
    has_lost: bool,
}

struct Search {
    bounds: Bounds,
    scope: Scope,
    ids: [NodeId; NODES],
    name: ElectionName,
    sets: [Arc<VoterSet>; 2],
    /// The floor that a correct clock gives after a restore, and the highest token of the lost history.
    floor: u64,
    lost_token: u64,
    records: Table<VoteRecord>,
    milestones: BTreeSet<Milestone>,
}

impl Campaign {
    fn request(&mut self, is_renewal: bool) -> &mut Option<Request> {
        if is_renewal {
            &mut self.renewal
        } else {
            &mut self.claim
        }
    }

    fn is_granted(&self) -> bool {
        self.claim.is_some_and(|claim| claim.won)
    }

    fn leads(&self) -> bool {
        let holds = |request: Option<Request>| request.is_some_and(|it| it.won && !it.lapsed);
        !self.released && (holds(self.claim) || holds(self.renewal))
    }

    fn has_lapsed(&self, backed_for: u8) -> bool {
        let request = if backed_for == 2 {
            self.renewal
        } else {
            self.claim
        };
        request.is_none_or(|request| request.lapsed)
    }
}

impl Search {
    fn explore(bounds: Bounds) -> Result<(usize, BTreeSet<Milestone>), Violation> {
        let scope = Scope {
            rule: bounds.rule,
            ..super::scope(NODES, &[1])
        };
        let all = scope.first_set();
        let set = |version, nodes| {
            let voters = each(nodes).map(|node| voter(node, false)).collect();
            Arc::new(VoterSet::new(version, all.keep_oldest, voters))
        };
        let first = set(all.version, bounds.sets[0]);
        let record = VoteRecord::new(Default::default(), Basis::Voters(first.clone()));
        let lost = (0..LOST_VOTES).fold(all.version, |version, _| version.next());
        let (lost_token, floor) = match (bounds.restored, lost.tokens().end) {
            (0, _) => (0, 0),
            (_, end) => (end - 1, clock_floor(&record, Instant::from_micros(end))),
        };
        let sets = [first, set(all.version.next().above(floor), bounds.sets[1])];
        let mut records = Table::new();
        let record = records.id(record);
        let ids = std::array::from_fn(|node| voter(node, false).id());
        let mut search = Self {
            bounds,
            scope,
            ids,
            name: "job".parse().expect("a valid name"),
            sets,
            floor,
            lost_token,
            records,
            milestones: BTreeSet::new(),
        };
        let (mut states, mut next, mut current) = (Table::new(), Vec::new(), 0);
        states.id(State {
            campaigns: Default::default(),
            voters: [(record, [0; 2]); NODES],
            acceptances: [None; NODES],
            lost: 0,
            chosen: None,
            has_lost: false,
        });
        while (current as usize) < states.len() {
            let state = states[current];
            for campaign in 0..2 {
                search.campaign_steps(state, campaign, &mut next)?;
            }
            search.vote_steps(state, &mut next);
            for after in next.drain(..).filter(|after| *after != state) {
                states.id(search.forget_lapsed(after));
            }
            assert!(states.len() <= STATES_MAX, "too many states: {bounds:?}");
            current += 1;
        }
        Ok((states.len(), search.milestones))
    }

    fn campaign_steps(
        &mut self,
        state: State,
        index: usize,
        next: &mut Vec<State>,
    ) -> Result<(), Violation> {
        let (campaign, other) = (state.campaigns[index], state.campaigns[1 - index]);
        let mut push = |change: &dyn Fn(&mut Campaign)| {
            let mut state = state;
            change(&mut state.campaigns[index]);
            next.push(state);
        };
        for set in 0..=u8::from(state.chosen.is_some()) {
            let request = Some(Request {
                set,
                ..Request::default()
            });
            for count in (1..=2).filter(|_| campaign.claim.is_none()) {
                push(&|it| (it.claim, it.count, it.follows) = (request, count, other.is_granted()));
            }
            let may_renew = self.bounds.renews && index == 0 && campaign.renewal.is_none();
            if may_renew && campaign.leads() && campaign.claim.is_some_and(|it| it.set <= set) {
                push(&|it| it.renewal = request);
            }
        }
        if self.bounds.resigns[index] && campaign.claim.is_some() {
            push(&|it| it.released = true);
        }
        for is_renewal in [false, true] {
            self.request_steps(state, index, is_renewal, next)?;
        }
        for node in 0..NODES {
            let (record, grant) = (state.voters[node].0, self.lease(&campaign, index, true));
            let is_granted = campaign.is_granted();
            for granted in [is_granted, is_granted && !self.bounds.is_indirect]
                .into_iter()
                .filter(|_| campaign.released)
            {
                let (release, mut state) = (self.lease(&campaign, index, granted), state);
                let is_released = |lease: &Lease| release.supersedes(lease);
                state.voters[node].0 = self.edit(record, |it| it.ledger_mut().remove(is_released));
                next.push(state);
            }
            if self.bounds.is_indirect && campaign.renewal.is_some() {
                let mut state = state;
                state.voters[node].0 = self.edit(record, |it| it.ledger_mut().take_relayed(&grant));
                state.voters[node].1[index] = 2;
                next.push(state);
            }
        }
        Ok(())
    }

    fn request_steps(
        &mut self,
        state: State,
        index: usize,
        is_renewal: bool,
        next: &mut Vec<State>,
    ) -> Result<(), Violation> {
        let mut campaign = state.campaigns[index];
        let Some(request) = *campaign.request(is_renewal) else {
            return Ok(());
        };
        let with = |request| {
            let mut state = state;
            *state.campaigns[index].request(is_renewal) = Some(request);
            state
        };
        let claim_lapsed = campaign.has_lapsed(1);
        let is_in_time = match is_renewal {
            true => !claim_lapsed || (self.has(Defect::LateRenewalCounts) && !request.lapsed),
            false => !claim_lapsed || !self.bounds.clocks_hold,
        };
        let counts = is_in_time && !request.won && !campaign.released;
        if !is_renewal || claim_lapsed {
            let tally = match self.bounds.clocks_hold {
                true => Tally::default(),
                false => request.tally,
            };
            next.push(with(Request {
                lapsed: true,
                tally,
                ..request
            }));
        }
        let lease = self.lease(&campaign, index, is_renewal);
        let future_voters = self.bounds.sets[1] * Nodes::from(is_renewal);
        for node in each(self.bounds.sets[usize::from(request.set)] | future_voters) {
            let (before, mut backed) = state.voters[node];
            let unstored = || {
                (is_renewal && request.set == 1)
                    .then_some(state.chosen)
                    .flatten()
            };
            let record = self.consent(before, node, request.set, &lease);
            let record = record
                .or_else(|| self.consent_unstored(state.voters[node], node, unstored()?, &lease));
            let Some(record) = record else {
                continue;
            };
            let (mut tally, bit) = (request.tally, Nodes::from(counts) << node);
            let is_pending =
                is_renewal && request.set == 0 && self.records[record].accepted().is_some();
            if tally.consents & bit == 0 {
                tally.consents |= bit;
                tally.lost |= bit * Nodes::from(self.has_lost(&self.records[record]));
                tally.pending |= bit * Nodes::from(is_pending);
            }
            let mut state = with(Request { tally, ..request });
            backed[index] = backed[index].max(1 + u8::from(is_renewal));
            state.voters[node] = (record, backed);
            next.push(state);
        }
        if counts && self.is_quorum(request.set, request.tally) {
            let won = with(Request {
                won: true,
                tally: Tally::default(),
                ..request
            });
            self.check(&won, index, is_renewal)?;
            let is_provisional =
                request.tally.pending == request.tally.consents & self.bounds.sets[0];
            self.milestones.extend(
                (is_provisional && request.set == 0).then_some(Milestone::RenewedProvisionally),
            );
            next.push(won);
        }
        Ok(())
    }

    /// The voter's record, if it consents.
    fn consent(&mut self, record: Id, node: usize, set: u8, lease: &Lease) -> Option<Id> {
        let (mut record, version) = (
            self.records[record].clone(),
            self.sets[usize::from(set)].version,
        );
        if record.version() != version {
            return None;
        }
        match self.bounds.defect {
            Some(Defect::RenewalIgnoresClaims) if lease.granted => {
                record.ledger_mut().remove(|_| true);
            }
            Some(Defect::InheritedTokenNotStored) if record.ledger().leases().contains(lease) => {
                return record.accepted().is_none().then(|| self.records.id(record));
            }
            Some(Defect::TokensNotStored) => record.ledger_mut().forget_tokens(),
            _ => {}
        }
        let has_floor = self.bounds.restored >> node & 1 == 1 && !self.has(Defect::NoFloor);
        let floor = self.floor * u64::from(has_floor);
        match self.has(Defect::PendingVoterConsents) {
            true => (record.ledger_mut().consent(lease, version.tokens(), floor)).ok()?,
            false => record.consent(lease, floor).ok()?,
        };
        Some(self.records.id(record))
    }

    /// The record of a voter that adopts the successor, renews a stored lease, and crashes.
    fn consent_unstored(
        &mut self,
        (stored, backed): Backing,
        node: usize,
        chosen: Backing,
        lease: &Lease,
    ) -> Option<Id> {
        let (mut record, successor) = (self.records[stored].clone(), self.sets[1].clone());
        let is_stored = (record.ledger().leases().iter()).any(|it| it.campaign == lease.campaign);
        let adopted = (is_stored && record.adopt(successor)).then(|| self.records.id(record))?;
        let (adopted, _) = self.merged(Some((adopted, backed)), chosen);
        self.consent(adopted, node, 1, lease).map(|_| stored)
    }

    fn check(&mut self, state: &State, index: usize, is_renewal: bool) -> Result<(), Violation> {
        let (campaign, other) = (state.campaigns[index], state.campaigns[1 - index]);
        let set = |request: Option<Request>| request.map(|request| request.set);
        if is_renewal && set(campaign.renewal) > set(campaign.claim) {
            self.milestones.insert(Milestone::RenewedUnderSuccessor);
        }
        if self.bounds.clocks_hold && other.leads() {
            return Err(Violation::TwoLeaders);
        }
        if self.token(&campaign) <= self.lost_token {
            return Err(Violation::TokenDidNotRise);
        }
        if is_renewal && other.is_granted() && self.token(&other) > self.token(&campaign) {
            return Err(Violation::TokenDidNotRise);
        }
        if !is_renewal && other.is_granted() {
            self.milestones.insert(Milestone::SecondGrant);
            self.milestones.extend(
                (set(campaign.claim) != set(other.claim)).then_some(Milestone::GrantsUnderBothSets),
            );
            let (token, earlier) = (self.token(&campaign), self.token(&other));
            // Without clocks, a grant that was decided first can arrive last.
            if token == earlier
                || (token < earlier && (self.bounds.clocks_hold || campaign.follows))
            {
                return Err(Violation::TokenDidNotRise);
            }
        }
        Ok(())
    }

    fn vote_steps(&mut self, state: State, next: &mut Vec<State>) {
        let successor = self.sets[1].clone();
        let accept = Body::Accept(Proposal {
            ballot: Ballot::default(),
            set: successor.clone(),
        });
        for node in 0..NODES {
            let (record, backed) = state.voters[node];
            let (version, mut after) = (self.records[record].version(), state);
            let is_voter = self.bounds.sets[0] >> node & 1 == 1;
            if version == self.sets[0].version && is_voter {
                after.voters[node].0 = self.edit(record, |record| record.vote(&accept));
                if state.chosen.is_none() && state.acceptances[node].is_none() {
                    after.acceptances[node] = Some(self.merged(None, state.voters[node]));
                    after.lost |= Nodes::from(self.has_lost(&self.records[record])) << node;
                }
                next.push(after);
            }
            // The set comes from its proposer, or from any node that has it.
            let mut sources = state.voters.to_vec();
            sources.retain(|&(other, _)| self.records[other].version() == successor.version);
            sources.extend(state.chosen);
            for source in sources.into_iter().filter(|_| version < successor.version) {
                let forgets = self.has(Defect::FutureVoterForgets) && !is_voter;
                let adopted = self.edit(record, |record| {
                    record.ledger_mut().remove(|_| forgets);
                    record.adopt(successor.clone())
                });
                let mut after = state;
                after.voters[node] = self.merged(Some((adopted, backed)), source);
                next.push(after);
            }
            if self.bounds.may_lose >> node & 1 == 1 && !state.has_lost {
                let since = voter(node, true).life.incarnation;
                let blank = VoteRecord::new(since, Basis::Voters(self.sets[0].clone()));
                let mut after = State {
                    has_lost: true,
                    ..state
                };
                after.voters[node] = (self.records.id(blank), [0; 2]);
                next.push(after);
            }
        }
        let has_accepted =
            |nodes: &Nodes| each(*nodes).all(|node| state.acceptances[node].is_some());
        for nodes in (1..1 << NODES).filter(has_accepted) {
            let tally = Tally {
                consents: nodes,
                lost: state.lost,
                pending: 0,
            };
            if self.is_quorum(0, tally) {
                let mut chosen = None;
                for listed in each(nodes).filter_map(|node| state.acceptances[node]) {
                    chosen = Some(self.merged(chosen, listed));
                }
                next.push(State {
                    chosen,
                    acceptances: [None; NODES],
                    lost: 0,
                    ..state
                });
            }
        }
    }

    /// Hands leases over to a record, or to an empty list.
    fn merged(&mut self, to: Option<Backing>, (from, backed): Backing) -> Backing {
        let blank = || VoteRecord::new(Default::default(), Basis::Joined);
        let (mut record, own) = to.map_or_else(
            || (blank(), [0; 2]),
            |(id, own)| (self.records[id].clone(), own),
        );
        if self.has(Defect::NoHandover) {
            return (self.records.id(record), own);
        }
        for lease in self.records[from].ledger().leases() {
            record.ledger_mut().inherit(lease.clone());
        }
        (
            self.records.id(record),
            [0, 1].map(|index| own[index].max(backed[index])),
        )
    }

    fn forget_lapsed(&mut self, mut state: State) -> State {
        let listed = state
            .acceptances
            .iter_mut()
            .chain([&mut state.chosen])
            .flatten();
        for (record, backed) in state.voters.iter_mut().chain(listed) {
            for (index, campaign) in state.campaigns.iter().enumerate() {
                let is_its = |lease: &Lease| lease.campaign == index as u64;
                let is_listed = |ledger: &Ledger| ledger.leases().iter().any(is_its);
                if !is_listed(self.records[*record].ledger()) {
                    backed[index] = 0;
                } else if campaign.has_lapsed(backed[index]) {
                    backed[index] = 0;
                    *record = self.edit(*record, |record| record.ledger_mut().remove(is_its));
                }
            }
        }
        state
    }

    fn edit<T>(&mut self, record: Id, change: impl FnOnce(&mut VoteRecord) -> T) -> Id {
        let mut record = self.records[record].clone();
        change(&mut record);
        self.records.id(record)
    }

    fn lease(&self, campaign: &Campaign, index: usize, granted: bool) -> Lease {
        Lease {
            name: self.name.clone(),
            campaign: index as u64,
            holder: self.sets[0].voters[0].name.clone(),
            token: self.token(campaign),
            term_ms: 0,
            granted,
        }
    }

    fn token(&self, campaign: &Campaign) -> u64 {
        let set = campaign.claim.map_or(0, |claim| usize::from(claim.set));
        self.sets[set].version.tokens().start + u64::from(campaign.count)
    }

    fn is_quorum(&self, set: u8, tally: Tally) -> bool {
        let (set, mut consents) = (&self.sets[usize::from(set)], Consents::default());
        for node in each(tally.consents) {
            let has_lost = tally.lost >> node & 1 == 1;
            let is_pending = tally.pending >> node & 1 == 1;
            let consent = Consent {
                intact: !has_lost,
                since: Some(voter(node, has_lost).life.incarnation),
                successor: (is_pending && !self.has(Defect::ProvisionalCountsAlone))
                    .then_some(self.sets[1].version),
            };
            consents.insert(self.ids[node], consent);
        }
        consents.are_quorum(set, &self.sets[1..], self.scope.tie())
    }

    fn has_lost(&self, record: &VoteRecord) -> bool {
        record.since() != Default::default() && !self.has(Defect::LostRecordCounts)
    }

    fn has(&self, defect: Defect) -> bool {
        self.bounds.defect == Some(defect)
    }
}

fn bounds(first: Nodes, successor: Nodes) -> Bounds {
    Bounds {
        rule: Rule::Majority,
        sets: [first, successor],
        renews: false,
        resigns: [false; 2],
        is_indirect: false,
        may_lose: 0,
        restored: 0,
        clocks_hold: true,
        defect: None,
    }
}

#[expect(
    clippy::print_stdout,
    reason = "`--nocapture` shows the size of each search"
)]
fn verify(scopes: &[Bounds], long: &[Bounds]) {
    for &bounds in scopes
        .iter()
        .chain(long.iter().filter(|_| super::is_long()))
    {
        let explored = Search::explore(bounds);
        let (states, milestones) =
            explored.unwrap_or_else(|found| panic!("{found:?} in {bounds:?}"));
        println!("{states} states in {bounds:?}");
        assert!(milestones.contains(&Milestone::SecondGrant), "{bounds:?}");
        for (milestone, is_expected) in [
            (Milestone::GrantsUnderBothSets, bounds.restored == 0),
            (Milestone::RenewedUnderSuccessor, bounds.renews),
            (Milestone::RenewedProvisionally, bounds.renews),
        ] {
            assert_eq!(
                milestones.contains(&milestone),
                is_expected,
                "{milestone:?} in {bounds:?}"
            );
        }
    }
}

#[test]
fn renewals_across_a_change_of_voters_leave_one_leader() {
    let renewing = |first, successor| Bounds {
        renews: true,
        ..bounds(first, successor)
    };
    verify(
        &[
            renewing(0b111, 0b100),
            Bounds {
                rule: Rule::OldestBreaksTies,
                ..renewing(0b011, 0b110)
            },
        ],
        &[
            renewing(0b111, 0b111),
            renewing(0b001, 0b111),
            Bounds {
                rule: Rule::KeepOldest,
                ..renewing(0b111, 0b110)
            },
        ],
    );
}

#[test]
fn releases_and_a_lost_record_leave_one_leader() {
    verify(
        &[
            Bounds {
                resigns: [true, false],
                ..bounds(0b111, 0b110)
            },
            Bounds {
                may_lose: 0b010,
                ..bounds(0b111, 0b110)
            },
        ],
        &[Bounds {
            resigns: [true; 2],
            renews: true,
            ..bounds(0b011, 0b100)
        }],
    );
}

#[test]
fn relayed_renewals_and_a_future_voter_that_loses_its_record_leave_one_leader() {
    let renewing = |first, successor| Bounds {
        renews: true,
        ..bounds(first, successor)
    };
    verify(
        &[Bounds {
            is_indirect: true,
            resigns: [true, false],
            ..renewing(0b011, 0b110)
        }],
        &[Bounds {
            may_lose: 0b010,
            ..renewing(0b001, 0b111)
        }],
    );
}

#[test]
fn one_right_clock_in_every_quorum_outruns_a_lost_history() {
    verify(
        &[Bounds {
            restored: 0b011,
            ..bounds(0b111, 0b111)
        }],
        &[],
    );
}

#[test]
fn tokens_rise_whatever_the_clocks() {
    let timeless = |first, successor| Bounds {
        clocks_hold: false,
        ..bounds(first, successor)
    };
    verify(
        &[
            timeless(0b111, 0b111),
            Bounds {
                may_lose: 0b010,
                ..timeless(0b111, 0b100)
            },
        ],
        &[],
    );
}

#[test]
fn each_rule_of_leases_is_needed() {
    use Violation::{TokenDidNotRise, TwoLeaders};
    let plain = bounds(0b111, 0b100);
    let renewing = Bounds {
        renews: true,
        ..plain
    };
    let timeless = Bounds {
        clocks_hold: false,
        ..plain
    };
    let moving = Bounds {
        sets: [0b001, 0b110],
        ..renewing
    };
    let restored = Bounds {
        restored: 0b111,
        ..plain
    };
    for (defect, bounds, expected) in [
        (Defect::PendingVoterConsents, plain, TwoLeaders),
        (Defect::PendingVoterConsents, timeless, TokenDidNotRise),
        (Defect::NoHandover, plain, TwoLeaders),
        (Defect::ProvisionalCountsAlone, moving, TwoLeaders),
        (Defect::FutureVoterForgets, moving, TwoLeaders),
        (Defect::NoFloor, restored, TokenDidNotRise),
        (Defect::RenewalIgnoresClaims, renewing, TwoLeaders),
        (Defect::LateRenewalCounts, renewing, TokenDidNotRise),
        (
            Defect::InheritedTokenNotStored,
            bounds(0b001, 0b111),
            TokenDidNotRise,
        ),
        (Defect::TokensNotStored, plain, TokenDidNotRise),
        (
            Defect::LostRecordCounts,
            Bounds {
                may_lose: 0b010,
                ..plain
            },
            TwoLeaders,
        ),
    ] {
        let found = Search::explore(Bounds {
            defect: Some(defect),
            ..bounds
        });
        assert_eq!(found.err(), Some(expected), "{defect:?}");
    }
}
