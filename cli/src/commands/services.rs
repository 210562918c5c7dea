//! `convoke services`: prints the services, or the instances of one.

use std::io::Write;

use super::{Wanted, print_json, table};
use crate::args::ServicesArgs;
use crate::client::Url;
use crate::model::instances::{Instance, ServiceSummary};

pub(super) async fn run(
    args: &ServicesArgs,
    wanted: &Wanted,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let client = wanted.client().await?;
    let url = Url::new("/v1/services", args.name.as_deref().as_slice())
        .with_tags(&args.tags)
        .with("stale", args.stale.then_some(true));
    if args.name.is_some() {
        let instances: Vec<Instance> = client.get(url.as_str()).await?;
        if args.json {
            return print_json(out, &instances);
        }
        let header = ["NODE", "ADDRESS", "PORT", "TAGS"];
        return Ok(table::print(out, header, instances.iter().map(row))?);
    }
    let services: Vec<ServiceSummary> = client.get(url.as_str()).await?;
    if args.json {
        return print_json(out, &services);
    }
    let rows = services
        .into_iter()
        .map(|it| [it.service, it.instances.to_string()]);
    Ok(table::print(out, ["SERVICE", "INSTANCES"], rows)?)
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
