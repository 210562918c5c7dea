//! A list in `--loss` or in a `--set`: the same runs for each of its values.

use std::time::Duration;

use super::set;
use super::table::percent;
use crate::args::{ScenarioArg, SimulateArgs, share};
use crate::exit::{Code, Exit};

const VALUES_MAX: usize = 100;
/// The key whose single value has a comma.
const PAIR: &str = "reconcile_delay";

/// One value of a list.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Step {
    pub(super) key: String,
    pub(super) value: String,
}

impl Step {
    /// The value's place on a numeric axis, if it has one.
    pub(super) fn number(&self) -> Option<f64> {
        let number = share(&self.value).or_else(|| self.value.parse().ok());
        number.or_else(|| Some(set::read::<Duration>(&self.value).ok()?.as_secs_f64()))
    }
}

/// Checks the whole command. Its protocols must share an axis, unless the scenario measures that.
pub(super) fn check(args: &SimulateArgs) -> Result<(), Exit> {
    if args.scenario == ScenarioArg::PauseTolerance {
        return Ok(());
    }
    check_one_list(args)
}

/// The arguments for each value of the list, in its order. Without a list, that is `args` alone.
pub(super) fn each(args: &SimulateArgs) -> Result<Vec<(Option<Step>, SimulateArgs)>, Exit> {
    check_one_list(args)?;
    let mut all = Vec::new();
    let mut add = |key: &str, value: String, single: SimulateArgs| {
        let is_same = |(_, other): &(_, SimulateArgs)| {
            (&other.set, &other.loss) == (&single.set, &single.loss)
        };
        if !all.iter().any(is_same) {
            all.push((
                Some(Step {
                    key: key.to_owned(),
                    value,
                }),
                single,
            ));
        }
    };
    if let Some(index) = args.set.iter().position(is_list) {
        let (key, values) = &args.set[index];
        for value in values.split(',').map(str::trim) {
            let mut single = args.clone();
            value.clone_into(&mut single.set[index].1);
            add(key, value.to_owned(), single);
        }
    } else if args.loss.len() > 1 {
        for &loss in &args.loss {
            add(
                "loss",
                percent(loss) + "%",
                SimulateArgs {
                    loss: vec![loss],
                    ..args.clone()
                },
            );
        }
    } else {
        all.push((None, args.clone()));
    }
    Ok(all)
}

fn check_one_list(args: &SimulateArgs) -> Result<(), Exit> {
    let refuse = |message| Err(Exit::new(Code::Usage, message));
    let mut lists = Vec::new();
    if args.loss.len() > 1 {
        lists.push(("--loss".to_owned(), args.loss.len()));
    }
    for (key, values) in args.set.iter().filter(|setting| is_list(setting)) {
        if args
            .set
            .iter()
            .filter(|(other, _)| short(other) == short(key))
            .count()
            > 1
        {
            return refuse(format!(
                "--set {key}: given twice: put all values into one list"
            ));
        }
        lists.push((format!("--set {key}"), values.split(',').count()));
    }
    match &lists[..] {
        [(first, _), (second, _), ..] => refuse(format!(
            "{first} and {second} both have a list: give one of them a single value"
        )),
        [(option, values)] if *values > VALUES_MAX => refuse(format!(
            "{option}: the list has {values} values: give at most {VALUES_MAX}"
        )),
        _ => Ok(()),
    }
}

fn is_list((key, value): &(String, String)) -> bool {
    value.contains(',') && short(key) != PAIR
}

fn short(key: &str) -> &str {
    key.trim_prefix("detector.")
}
