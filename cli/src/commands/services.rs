//! `convoke services`: prints the services, or the instances of one.

use std::io::{self, Write};

use super::{Wanted, print_json, report_problem, table};
use crate::agent::conditions::name_some;
use crate::args::ServicesArgs;
use crate::client::{Client, Url};
use crate::model::instances::{Instance, PendingMembers, ServiceSummary};

pub(super) async fn run(
    args: &ServicesArgs,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let client = wanted.client().await?;
    let url = Url::new("/v1/services", args.name.as_deref().as_slice())
        .with_tags(&args.tags)
        .with("all", args.all.then_some(true))
        .with("stale", args.stale.then_some(true));
    if args.name.is_some() {
        let instances: Vec<Instance> = client.get(url.as_str()).await?;
        if args.json {
            print_json(out, &instances)?;
        } else {
            print_instances(out, &instances, args.all)?;
        }
    } else {
        let services: Vec<ServiceSummary> = client.get(url.as_str()).await?;
        if args.json {
            print_json(out, &services)?;
        } else {
            print_services(out, services, args.all)?;
        }
    }
    if args.all {
        warn_of_unanswered(&client).await?;
    }
    Ok(())
}

fn print_instances(out: &mut dyn Write, instances: &[Instance], has_all: bool) -> io::Result<()> {
    if !has_all {
        let header = ["NODE", "ADDRESS", "PORT", "TAGS"];
        return table::print(out, header, instances.iter().map(row));
    }
    let rows = instances.iter().map(|instance| {
        let [node, address, port, tags] = row(instance);
        [
            node,
            address,
            port,
            instance.state.clone().unwrap_or_default(),
            tags,
        ]
    });
    table::print(out, ["NODE", "ADDRESS", "PORT", "STATE", "TAGS"], rows)
}

fn print_services(
    out: &mut dyn Write,
    services: Vec<ServiceSummary>,
    has_all: bool,
) -> io::Result<()> {
    let services = services.into_iter();
    if !has_all {
        let rows = services.map(|it| [it.service, it.instances.to_string()]);
        return table::print(out, ["SERVICE", "INSTANCES"], rows);
    }
    let rows = services.map(|it| {
        let passing = it.passing.unwrap_or_default();
        [it.service, it.instances.to_string(), passing.to_string()]
    });
    table::print(out, ["SERVICE", "INSTANCES", "PASSING"], rows)
}

async fn warn_of_unanswered(client: &Client) -> anyhow::Result<()> {
    let url = Url::new(PendingMembers::PATH, &[]).with("all", [true]);
    let pending: PendingMembers = client.get(url.as_str()).await?;
    if !pending.unanswered.is_empty() {
        report_problem(&format!(
            "warning: instances that are out of service may be missing, because these members have \
             failed or did not answer on their RPC port: {}",
            name_some(&pending.unanswered)
        ));
    }
    Ok(())
}

fn row(instance: &Instance) -> [String; 4] {
    let tags = instance.tags.iter();
    let tags: Vec<_> = tags.map(|(key, value)| format!("{key}={value}")).collect();
    [
        instance.node.to_string(),
        instance.address.to_string(),
        instance.port.to_string(),
        tags.join(","),
    ]
}
