//! The arguments of the command line.

use std::collections::BTreeSet;
use std::num::{NonZeroU64, NonZeroUsize};
use std::path::PathBuf;
use std::thread;

use clap::{ArgAction, ArgMatches, Args, CommandFactory as _, FromArgMatches as _, Parser};
use clap::{Subcommand, error::ErrorKind};

use super::error::ProgramError;
use super::runner::Runner;
use super::shard::Shard;
use super::{launch, number_set};
use crate::scenario::outcome::TraceWindow;
use crate::scenario::run::Settings;

/// Run scenarios in the simulator: thousands of nodes in one process, in virtual time.
///
/// Without any argument, the showcase runs, if the program has one. Otherwise, without SCENARIO, all
/// built-in scenarios run. The results are printed as a table, and written as an HTML report.
#[derive(Debug, Parser)]
#[command(version, args_conflicts_with_subcommands = true, disable_help_subcommand = true)]
pub(super) struct Cli {
    #[command(subcommand)]
    pub(super) command: Option<Command>,
    #[command(flatten)]
    pub(super) run: RunArgs,
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Merge the results of all shards: table, report, outcome.json.
    Merge(MergeArgs),
}

#[derive(Args, Debug)]
pub(super) struct MergeArgs {
    /// The directory of the files shard-I-of-N.json. The report is written there, too.
    #[arg(value_name = "DIR")]
    pub(super) directory: PathBuf,
}

#[derive(Args, Debug)]
pub(super) struct RunArgs {
    /// The name of a built-in scenario, or the path of a TOML file.
    #[arg(value_name = "SCENARIO")]
    pub(super) scenarios: Vec<String>,

    /// Run all built-in scenarios.
    #[arg(long, conflicts_with_all = ["scenarios", "showcase"])]
    full: bool,

    /// Run a short selection of the built-in scenarios. This is the default without any argument.
    #[arg(long, conflicts_with = "scenarios")]
    pub(super) showcase: bool,

    /// Number of nodes at the start, instead of the number in the scenario.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(super) nodes: Option<u32>,

    /// The seed, or the first one. All random numbers depend on it.
    #[arg(long, value_name = "S", default_value_t = 1)]
    pub(super) seed: u64,

    /// Run this many seeds, from S on. Prints which fail, and how to repeat them.
    #[arg(long, value_name = "K", default_value = "1")]
    pub(super) runs: NonZeroU64,

    /// Run seeds from S on until each scenario has had this time on one core, such as 30s. Each
    /// runs at least once, and its last run is completed.
    #[arg(
        long,
        value_name = "TIME",
        value_parser = seconds,
        conflicts_with_all = ["runs", "trace", "compare", "shard", "shards"],
    )]
    pub(super) time: Option<f64>,

    /// Number of concurrent runs [default: one per core].
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,

    /// Print the outcomes as JSON, one per line, and nothing else on standard output.
    #[arg(long)]
    pub(super) json: bool,

    /// Directory for report.html and outcome.json [default: target/simnet].
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,

    /// Plant a bug, to check that the scenario finds it. --list shows the names.
    #[arg(long, value_name = "NAME")]
    pub(super) bug: Option<String>,

    /// Leave out faults by number, such as 0,3-5. --shrink finds those that are not necessary.
    #[arg(long, value_name = "NUMBERS", value_parser = number_set::parse)]
    without: Option<BTreeSet<usize>>,

    /// For the first failing run of each scenario, find the faults that are necessary.
    #[arg(long, conflicts_with = "shard")]
    pub(super) shrink: bool,

    /// Repeat one run, and print what these nodes receive, send and report, with the content of
    /// messages, instead of results. NODES are numbers, such as 3,57 or 0-9.
    #[arg(
        long,
        value_name = "NODES",
        value_parser = number_set::parse,
        conflicts_with_all = ["runs", "json", "shrink", "compare", "shard", "shards"],
    )]
    trace: Option<BTreeSet<usize>>,

    /// With --trace: begin at this time since the start of the simulation, such as 41.2s or 3min.
    #[arg(long, value_name = "TIME", value_parser = seconds, default_value = "0s", requires = "trace")]
    from: f64,

    /// With --trace: end at this time [default: the end of the scenario].
    #[arg(long, value_name = "TIME", value_parser = seconds, requires = "trace")]
    to: Option<f64>,

    /// Report what got worse than in an earlier outcome.json.
    #[arg(long, value_name = "BASELINE.json", conflicts_with_all = ["shard", "shards"])]
    pub(super) compare: Option<PathBuf>,

    /// Run part I of N of the seeds, with I from 0, and write shard-I-of-N.json for `merge`.
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,

    /// Run one of N parts of the seeds. JOB_COMPLETION_INDEX contains its number, as in a
    /// Kubernetes Indexed Job.
    #[arg(long, value_name = "N", conflicts_with_all = ["shard", "shrink"])]
    shards: Option<NonZeroU64>,

    /// List the built-in scenarios, the figures for bounds, byzantine behaviours, and bugs.
    #[arg(long, exclusive = true)]
    pub(super) list: bool,

    /// Only check the scenarios. Without SCENARIO, all built-in ones.
    #[arg(long)]
    pub(super) check: bool,

    /// Print the digest of each run, and each run when it ends.
    #[arg(short, long, action = ArgAction::Count)]
    pub(super) verbose: u8,
}

/// Parses the arguments, with those of the runner. `example` is the name of a scenario for the help.
///
/// # Errors
/// The arguments are invalid, or ask for help.
pub(super) fn parse<R: Runner>(
    arguments: impl IntoIterator<Item = String>,
    example: &str,
) -> Result<(Cli, R), clap::Error> {
    let launch = launch::command();
    let command = Cli::command();
    // The documentation of the runner's type would replace the description of the program.
    let [about, long_about] = [command.get_about(), command.get_long_about()]
        .map(|text| text.cloned().unwrap_or_default());
    let mut command = R::augment_args(command)
        .about(about)
        .long_about(long_about)
        .bin_name(launch.clone())
        .after_help(examples(&launch, example))
        .mut_subcommand("merge", |merge| merge.after_help(merge_examples(&launch, example)));
    let matches: ArgMatches = command.try_get_matches_from_mut(arguments)?;
    let runner = R::from_arg_matches(&matches).map_err(|error| error.format(&mut command))?;
    let cli = Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut command))?;
    Ok((cli, runner))
}

/// Whether the user asked for this text.
pub(super) fn is_help(error: &clap::Error) -> bool {
    matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion)
}

impl RunArgs {
    /// The part of the seeds that this process runs, if not all.
    pub(super) fn shard(&self) -> Result<Option<Shard>, ProgramError> {
        let Some(of) = self.shards else { return Ok(self.shard) };
        let index = std::env::var("JOB_COMPLETION_INDEX").map_err(|_| {
            ProgramError::Usage(
                "--shards needs the number of the part in JOB_COMPLETION_INDEX, which is not set: \
                 use --shard I/N"
                    .to_owned(),
            )
        })?;
        let shard = format!("{index}/{of}").parse();
        shard
            .map(Some)
            .map_err(|error| ProgramError::Usage(format!("JOB_COMPLETION_INDEX: {error}")))
    }

    /// Number of concurrent runs.
    pub(super) fn jobs(&self) -> usize {
        let cores = || thread::available_parallelism().unwrap_or(NonZeroUsize::MIN);
        self.jobs.unwrap_or_else(cores).get()
    }

    /// The nodes and the time to trace, if any.
    pub(super) fn trace(&self) -> Option<TraceWindow> {
        let nodes = self.trace.as_ref()?.iter();
        let nodes = nodes.filter_map(|node| u32::try_from(*node).ok()).collect();
        Some(TraceWindow { nodes, from: self.from, to: self.to.unwrap_or(f64::MAX) })
    }

    /// The directory for results.
    pub(super) fn out(&self) -> PathBuf {
        self.out.clone().unwrap_or_else(launch::results)
    }

    /// The faults that are left out.
    pub(super) fn without(&self) -> BTreeSet<usize> {
        self.without.clone().unwrap_or_default()
    }

    /// The settings of the first run.
    pub(super) fn settings(&self) -> Settings {
        Settings {
            seed: self.seed,
            nodes: self.nodes,
            bug: self.bug.clone(),
            without: self.without(),
        }
    }
}

/// Parses a time, and returns it in seconds.
fn seconds(text: &str) -> Result<f64, String> {
    let number = text.strip_suffix('s').unwrap_or(text).trim().parse();
    let seconds = number.ok().filter(|seconds: &f64| seconds.is_finite() && *seconds >= 0.0);
    let in_words = || humantime::parse_duration(text).ok().map(|time| time.as_secs_f64());
    seconds.or_else(in_words).ok_or_else(|| "a time is written as 41.2s, 500ms or 3min".to_owned())
}

fn examples(launch: &str, scenario: &str) -> String {
    format!(
        "Examples:
  {launch}
  {launch} --full                        # all built-in scenarios
  {launch} --full --time 30s             # each with as many seeds as fit into 30 s
  {launch} --list
  {launch} {scenario} --nodes 500 --seed 7
  {launch} mine.toml --runs 100          # which of 100 seeds fail?
  {launch} {scenario} --seed 17 --shrink  # which faults are necessary?
  {launch} {scenario} --seed 17 --trace 3 --from 40s --to 42s
  {launch} --compare before.json         # what got worse?
  {launch} {scenario} --json | jq .digest

Exit status: 0 if all runs passed; 1 if a bound or an invariant was violated (or, with --compare, \
something got worse); 2 if the arguments or a scenario are invalid, or a file cannot be read or \
written."
    )
}

fn merge_examples(launch: &str, scenario: &str) -> String {
    format!(
        "Example:
  {launch} {scenario} --runs 100 --shard 0/2 --out results    # on one machine
  {launch} {scenario} --runs 100 --shard 1/2 --out results    # on another
  {launch} merge results

Exit status: 0 if all runs passed; 1 if a bound or an invariant was violated, or a shard is missing; \
2 if the files cannot be read, or belong to different runs."
    )
}

#[cfg(test)]
mod tests {
    use super::super::runner::SimulatorOnly;
    use super::*;

    fn parsed(line: &str) -> Result<Cli, clap::Error> {
        let words = ["simnet"].into_iter().chain(line.split(' ')).map(str::to_owned);
        parse::<SimulatorOnly>(words, "mesh/flood").map(|(cli, _)| cli)
    }

    #[test]
    fn the_command_line_is_well_formed_and_every_command_shows_examples() {
        Cli::command().debug_assert();
        for line in ["--help", "merge --help"] {
            let help = parsed(line).unwrap_err();
            assert!(is_help(&help));
            let help = help.to_string();
            assert!(help.contains("mesh/flood") && help.contains("Exit status: 0"), "{help}");
        }
        for line in ["-h", "--help"] {
            let help = parsed(line).unwrap_err().to_string();
            assert!(help.starts_with("Run scenarios in the simulator"), "{help}");
        }
    }

    #[test]
    fn contradictory_arguments_are_rejected() {
        let rejected = [
            "--list mesh/flood",
            "--full mesh/flood",
            "--full --showcase",
            "--runs 0",
            "--time soon",
            "--time 1s --runs 2",
            "--time 1s --shard 0/2",
            "--nodes 0",
            "--nodes 1000001",
            "--jobs 0",
            "--shard 2/2",
            "--shard 0/2 --shards 2",
            "--shard 0/2 --compare a.json",
            "--without 1-",
            "a --from 1s",
            "a --trace 1 --from yesterday",
            "a --trace 1 --runs 2",
            "merge",
        ];
        for line in rejected {
            assert!(parsed(line).is_err(), "{line}");
        }
    }

    #[test]
    fn options_can_stand_between_scenarios() {
        let cli = parsed("mesh/flood --seed 3 b.toml --without 0,2-4").unwrap();
        assert_eq!(cli.run.scenarios, ["mesh/flood", "b.toml"]);
        assert_eq!((cli.run.seed, cli.run.runs.get()), (3, 1));
        assert_eq!(cli.run.without(), BTreeSet::from([0, 2, 3, 4]));
        assert_eq!(cli.run.shard().unwrap(), None);
    }

    #[test]
    fn a_trace_has_nodes_and_times() {
        let trace = |line: &str| parsed(line).unwrap().run.trace();
        let window = |from, to| Some(TraceWindow { nodes: vec![3, 57], from, to });
        assert_eq!(trace("a --trace 3,57 --from 41.25s --to 3min"), window(41.25, 180.0));
        assert_eq!(trace("a --trace 3,57 --to 500ms"), window(0.0, 0.5));
        assert_eq!(trace("a"), None);
    }
}
