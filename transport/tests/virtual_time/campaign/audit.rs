//! The checks of a fleet that has become whole: it takes writes, agrees, and has lost nothing.

use std::collections::BTreeMap;
use std::fs;

use convoke::{Key, Node, NotServing};
use tokio::time::{Instant, sleep};

use super::clients::{Client, values_of};
use super::findings::{Finding, Promise};
use super::fleet::Fleet;
use super::repair::{Failed, RECOVERY};
use crate::common::{ms, secs};

type Values = BTreeMap<String, usize>;

impl Fleet {
    pub(super) async fn audit(&mut self) -> Result<(), Failed> {
        self.facts.lock().is_quiet = true;
        self.eventually(Promise::Runs, async || {
            self.facts
                .lock()
                .ledger
                .is_idle()
                .ok_or("a write does not end".into())
        })
        .await?;
        // A cluster without keys stays so, because its first write is a case of its own.
        let has_keys = self.facts.lock().ledger.keys().len() > 0;
        if has_keys {
            self.write_everywhere().await?;
        }
        let values = self
            .eventually(Promise::Writes, async || self.agreed_values().await)
            .await?;
        self.check_writes(&values);
        self.eventually(Promise::Lookups, async || self.check_serving().await)
            .await?;

        let nodes = self.nodes();
        for (_, node) in nodes.iter().filter(|_| has_keys) {
            // This changes no value, and returns when all that the node has received is on its disk.
            node.kv()
                .delete(Key::owned(node.name(), "none"))
                .await
                .unwrap();
        }
        // What follows is later than every write so far.
        sleep(ms(2)).await;
        let mut facts = self.facts.lock();
        facts
            .ledger
            .settle(&values, nodes[0].1.view().identity(), nodes.len());
        facts.is_quiet = false;
        Ok(())
    }

    async fn eventually<T>(
        &self,
        promise: Promise,
        check: impl AsyncFn() -> Result<T, String>,
    ) -> Result<T, Failed> {
        let began = Instant::now();
        loop {
            match check().await {
                Ok(result) => return Ok(result),
                Err(details) if began.elapsed() >= RECOVERY => return self.fail(promise, &details),
                Err(_) => sleep(ms(250)).await,
            }
        }
    }

    async fn write_everywhere(&mut self) -> Result<(), Failed> {
        for (n, node) in self.nodes() {
            let client = Client::new(n, self.facts.clone(), self.rng.fork());
            if let Err(error) = client.write_key(&node, "repaired", false, true).await {
                return self.fail(
                    Promise::Availability,
                    &format!("after the repair, on {n}: {error}"),
                );
            }
        }
        Ok(())
    }

    async fn agreed_values(&self) -> Result<Values, String> {
        let mut agreed = None;
        for (n, node) in self.nodes() {
            let entries = node
                .kv()
                .list("")
                .await
                .map_err(|error| format!("{n}: {error}"))?;
            let values = values_of(&entries);
            let first: &Values = agreed.get_or_insert_with(|| values.clone());
            if let Some(key) = first
                .keys()
                .chain(values.keys())
                .find(|&it| first.get(it) != values.get(it))
            {
                return Err(format!(
                    "{key} is {:?} on the first node, but {:?} on {n}",
                    first.get(key),
                    values.get(key)
                ));
            }
        }
        Ok(agreed.unwrap())
    }

    fn check_writes(&self, values: &Values) {
        let cluster = self.nodes()[0].1.view().identity();
        let saved = self.backups();
        let mut facts = self.facts.lock();
        let ledger = &facts.ledger;
        let mut findings: Vec<(Finding, String)> = Vec::new();
        for key in ledger.keys() {
            let found = values.get(key).copied();
            if found.is_some_and(|value| ledger.was_refused(key, value)) {
                findings.push((
                    Promise::Writes.into(),
                    format!("the refused {found:?} of {key} has taken effect"),
                ));
            }
            for write in ledger.lost_writes(key, found) {
                let has_moved =
                    write.cluster.is_none() || write.cluster != cluster || facts.round.is_forced;
                // A backup has no deletions.
                let mut backups = saved
                    .iter()
                    .filter(|it| it.0 == *key)
                    .map(|it| Some(it.1))
                    .chain([None]);
                if has_moved && backups.any(|value| ledger.may_follow(key, value, write)) {
                    continue;
                }
                findings.push((
                    Promise::Writes.into(),
                    format!("{key} is {found:?} in {cluster:?}, and has lost {write:?}"),
                ));
            }
        }
        for (finding, details) in findings {
            facts.find(finding, details);
        }
    }

    /// The keys and values in all backups on all disks.
    fn backups(&self) -> Vec<(String, usize)> {
        let children = |dir| {
            fs::read_dir(dir)
                .into_iter()
                .flatten()
                .map(|it| it.unwrap().path())
        };
        let files = self
            .all()
            .iter()
            .flat_map(|n| children(self.volume(n)))
            .flat_map(children);
        let mut saved = Vec::new();
        for file in files.filter(|it| it.to_string_lossy().contains("kv-backup-")) {
            let entries: Vec<serde_json::Value> =
                serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
            for entry in entries {
                let text = |field: &str| entry[field].as_str().unwrap().to_owned();
                saved.push((text("key"), text("value").parse().unwrap()));
            }
        }
        saved
    }

    /// Checks that every member knows why each other one does not serve, and lists its instance with its state.
    async fn check_serving(&self) -> Result<(), String> {
        let nodes = self.nodes();
        let mut expected = Vec::new();
        for (n, node) in &nodes {
            let passes = self.processes[n].service.as_ref().map(|it| it.1);
            let in_maintenance = self.facts.lock().machines[*n].in_maintenance;
            let reason = if in_maintenance.unwrap_or(node.maintenance().is_some()) {
                Some(NotServing::Maintenance)
            } else {
                (passes == Some(false)).then_some(NotServing::CheckFailing)
            };
            expected.extend(passes.map(|_| {
                (
                    8000 + *n as u16,
                    reason.map_or("passing", NotServing::as_str),
                )
            }));
            for (other, peer) in &nodes {
                let seen = peer.view().member(node.name()).map(|it| it.not_serving());
                if seen != Some(reason) {
                    return Err(format!(
                        "{other} sees {n} as {seen:?}, and not as {reason:?}"
                    ));
                }
            }
        }
        for (n, node) in &nodes {
            let listed = instances(node).await;
            if listed != expected {
                return Err(format!(
                    "{n} lists the instances {listed:?}, and not {expected:?}"
                ));
            }
        }
        Ok(())
    }
}

/// The port and the state of each instance on a running member.
async fn instances(node: &Node) -> Vec<(u16, &'static str)> {
    let view = node.view();
    let withheld = node.withheld(&view, secs(3)).await;
    let all = view.all_instances(&withheld, None, &BTreeMap::new());
    let running = all.iter().filter(|it| it.member.state.is_running());
    let mut listed: Vec<_> = running.map(|it| (it.port, it.state.as_str())).collect();
    listed.sort_unstable();
    listed
}
