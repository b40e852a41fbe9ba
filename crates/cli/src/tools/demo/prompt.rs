//! The prompt of a demo, and what it prints.
//!
//! With `--json`, it prints these objects:
//!
//! | object | fields |
//! | --- | --- |
//! | event `ready`, reply `nodes` | `dashboard`, `nodes`, `commands`, `token_file`, `key_file` |
//! | replies `kill` and `revive` | `dashboard`, which is `null` if no node runs; `nodes` |
//! | event `ended`: a node has ended without `kill` | `node`, `reason`, `dashboard`, `nodes` |
//! | event `settled` | `running`, the number of nodes; `seconds` since the change |
//!
//! Each of the `nodes` has `node`, `name`, `id`, `pid`, `addr`, `http` and `running`.

use std::io::{self, IsTerminal as _};
use std::time::Duration;

use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::help::listed;
use rs2p_control::line::words_of;
use rs2p_control::output::{Answer, Output, Style};
use rs2p_control::parameter::{Parameter, word};
use rs2p_control::spec::CommandSpec;
use rs2p_host::streams::input::{Input, Inputs};
use rs2p_host::streams::printer::{Format, Printer};
use rs2p_host::streams::signals::Signals;
use tokio::time::{Instant, sleep, timeout};

use super::cluster::{Cluster, name};
use super::replies::{Access, Ended, Listed, Roster, Settled};
use super::{Kind, Options};
use crate::term::editor::{Editor, Terminal};
use crate::term::screen;
use crate::term::stdin::{is_interactive, is_script, read_input};
use crate::term::stdout::shows_colours;

/// Runs a demo until the user or a signal ends it.
pub(super) async fn run(options: &Options) -> Result<(), Error> {
    let mut signals = Signals::new().map_err(Error::failed)?;
    let (editor, above) =
        if !options.json && is_interactive() { Editor::open() } else { None }.unzip();
    let coloured = shows_colours(&io::stdout());
    let format = if options.json { Format::Json } else { Format::Terminal { coloured } };
    let printer = screen::printer(format, above);
    let _terminal = editor.as_ref().map(|_| Terminal::remember());
    let demo = async {
        let mut demo = Demo { cluster: Cluster::new(options)?, changed: None };
        let (count, kind) = (options.count, options.kind.command());
        printer
            .print(Output::note(&format!("starting {} ({kind}) ...", nodes(count.into()))))
            .await;
        let began = Instant::now();
        demo.cluster.start().await?;
        printer.print(demo.ready(began.elapsed())).await;
        let inputs = match editor {
            Some(it) => {
                // The editor completes `quit` by itself.
                let commands = COMMANDS.iter().filter(|it| it.name != "quit").collect();
                it.saving_history(false).read(commands, |_, _| Vec::new())
            }
            None => read_input(),
        };
        demo.converse(inputs, &printer).await
    };
    let result = tokio::select! {
        result = demo => result,
        signal = signals.next() => signal.into_result(),
        () = printer.closed() => Ok(()),
    };
    if let Some(error) = result.as_ref().err().filter(|it| options.json && it.text().is_some()) {
        printer.print(error.to_output("")).await;
    }
    let written = printer.finish(Some(LAST_WORDS)).await;
    result.and(written).and(printer.failure().filter(|_| is_script()).map_or(Ok(()), Err))
}

struct Demo<'a> {
    cluster: Cluster<'a>,
    /// When nodes were last killed or revived, until the network has settled.
    changed: Option<Instant>,
}

impl Demo<'_> {
    async fn converse(&mut self, mut inputs: Inputs, printer: &Printer) -> Result<(), Error> {
        loop {
            let typed = tokio::select! {
                typed = inputs.recv() => typed,
                event = self.next_event() => {
                    printer.print(event).await;
                    continue;
                }
            };
            let line = match &typed.input {
                Input::Line(line) => line,
                Input::Wrong(reason) => {
                    printer.print(Output::error(reason, ErrorKind::Usage, "")).await;
                    continue;
                }
                Input::Interrupt => return Err(Error::interrupted("")),
                Input::End if io::stdin().is_terminal() => return Ok(()),
                // As a node does, it goes on until a signal comes.
                Input::End => continue,
            };
            let answer = match words_of(line, false, &[]).as_deref() {
                Ok([]) => continue,
                Ok([name]) if matches!(&**name, "quit" | "exit" | "stop") => {
                    printer.print(Output::reply("quit")).await;
                    // The editor waits for this before it shows its prompt again.
                    std::mem::forget(typed.done);
                    return Ok(());
                }
                Ok([name, words @ ..]) => self.answer(name, words).await,
                Err(error) => Err(usage(error.to_string())),
            };
            printer.print(answer.unwrap_or_else(|it| Output::error(&it.text, it.kind, line))).await;
        }
    }

    async fn answer(&mut self, command: &str, words: &[String]) -> Answer {
        let before = self.dashboard();
        let (done, indexes) = match (command, words) {
            ("kill", _) => {
                let indexes = self.chosen(words, true)?;
                self.cluster.kill(&indexes);
                ("killed", indexes)
            }
            ("revive", _) => {
                let indexes = self.chosen(words, false)?;
                let revived = self.cluster.revive(&indexes).await;
                revived.map_err(|failure| Error::failed(failure.text))?;
                ("revived", indexes)
            }
            ("nodes", []) => return Ok(self.overview(Output::reply("nodes"))),
            ("help", _) => return Ok(help()),
            _ => return Err(usage(format!("the demo takes kill, revive, nodes and quit. {NOTE}"))),
        };
        self.changed = Some(Instant::now());
        let names: Vec<_> = indexes.into_iter().map(name).collect();
        let text = format!("{done} {}", names.join(", "));
        Ok(self.change(Output::reply(command).line([(Style::Plain, text)]), before.as_deref()))
    }

    /// The nodes that the arguments of `kill` or `revive` name. All of them have to run, or none.
    fn chosen(&self, words: &[String], run: bool) -> Result<Vec<usize>, Error> {
        let all = &self.cluster.nodes;
        let runs = |index: &usize| all[*index].process.is_some();
        let index = |word: &String| {
            let number = word.strip_prefix("node").unwrap_or(word).parse::<usize>().ok();
            let index = number.and_then(|it| it.checked_sub(1)).filter(|it| *it < all.len());
            index.ok_or_else(|| usage(format!("the nodes have the numbers 1 to {}", all.len())))
        };
        let mut indexes = match (words, run) {
            ([], true) => self.cluster.a_third(),
            ([], false) => (0..all.len()).filter(|index| !runs(index)).collect(),
            _ => words.iter().map(index).collect::<Result<_, _>>()?,
        };
        indexes.sort_unstable();
        indexes.dedup();
        match (indexes.iter().find(|index| runs(index) != run), run) {
            (Some(index), true) => Err(Error::failed(format!("{} is dead already", name(*index)))),
            (Some(index), false) => Err(Error::failed(format!("{} runs already", name(*index)))),
            (None, true) if indexes.is_empty() => {
                Err(Error::failed("fewer than three nodes run: name one, as in `kill 2`"))
            }
            (None, false) if indexes.is_empty() => Err(Error::failed("all nodes run already")),
            (None, _) => Ok(indexes),
        }
    }

    /// Waits until a node has ended by itself, or the network has settled. Cancel safe.
    async fn next_event(&mut self) -> Output {
        loop {
            sleep(GLANCE).await;
            let before = self.dashboard();
            if let Some((index, reason)) = self.cluster.take_ended() {
                self.changed = Some(Instant::now());
                let event =
                    Output::event("ended").with(Ended { node: index + 1, reason: reason.clone() });
                return self.change(event.line([(Style::Bad, reason)]), before.as_deref());
            }
            if let Some(changed) = self.changed
                && let Ok(Ok(None)) = timeout(LONGEST_LOOK, self.cluster.unsettled()).await
            {
                self.changed = None;
                let (count, seconds) =
                    (self.cluster.running().count(), changed.elapsed().as_secs_f64());
                let text = format!("settled after {seconds:.1} s: {} ready", nodes(count));
                let event = Output::event("settled").with(Settled { running: count, seconds });
                return event.line([(Style::Good, text)]);
            }
        }
    }

    fn ready(&self, time: Duration) -> Output {
        let text = format!("ready after {:.1} s", time.as_secs_f64());
        let hint = "`kill` ends a third of the nodes, `revive` brings them back, and `quit` removes everything";
        self.overview(Output::event("ready").line([(Style::Good, text)]))
            .line([])
            .line([(Style::Faint, hint.to_owned())])
    }

    /// The nodes, the dashboard, and the commands to try.
    fn overview(&self, output: Output) -> Output {
        let mut output = self.fields(output).with(Access {
            token_file: self.cluster.token_file().to_string_lossy().into_owned(),
            key_file: self.cluster.key_file().to_string_lossy().into_owned(),
            commands: self.commands(),
        });
        for (index, node) in self.cluster.nodes.iter().enumerate() {
            output = output.line([
                (Style::Bold, format!("{:8}", name(index))),
                (Style::Name, format!("{:.6}", node.id)),
                (Style::Plain, format!("  {:15}  {:22}  ", node.address, node.url)),
                match &node.process {
                    Some(process) => (Style::Faint, format!("process {}", process.id())),
                    None => (Style::Bad, "dead".to_owned()),
                },
            ]);
        }
        let Some(dashboard) = self.dashboard() else { return output };
        let output = output
            .line([])
            .line([(Style::Plain, "Open the dashboard: ".to_owned()), (Style::Bold, dashboard)])
            .line([])
            .line([(Style::Plain, "Try in another terminal:".to_owned())]);
        let indented = |command| [(Style::Bold, format!("  {command}"))];
        self.commands().into_iter().map(indented).fold(output, Output::line)
    }

    /// The output for a change, after which the dashboard may be that of another node.
    fn change(&self, output: Output, before: Option<&str>) -> Output {
        let output = self.fields(output);
        match self.dashboard() {
            dashboard if dashboard.as_deref() == before => output,
            Some(dashboard) => output.line([
                (Style::Plain, "the dashboard is at ".to_owned()),
                (Style::Bold, dashboard),
            ]),
            None => output.line([(Style::Bad, "no node is left for a dashboard".to_owned())]),
        }
    }

    fn fields(&self, output: Output) -> Output {
        let nodes = self.cluster.nodes.iter().enumerate().map(|(index, node)| Listed {
            node: index + 1,
            name: name(index),
            id: node.id.clone(),
            pid: node.process.as_ref().map(|process| process.id()),
            addr: node.address.clone(),
            http: node.url.clone(),
            running: node.process.is_some(),
        });
        output.with(Roster { dashboard: self.dashboard(), nodes: nodes.collect() })
    }

    fn dashboard(&self) -> Option<String> {
        self.cluster.front().map(|node| format!("{}/#token={}", node.url, self.cluster.token))
    }

    /// They use the node of the dashboard, which `kill` spares.
    fn commands(&self) -> Vec<String> {
        let Some(node) = self.cluster.front() else { return Vec::new() };
        let commands = match self.cluster.options.kind {
            Kind::Chord | Kind::Sync => ["set greeting hello", "get greeting", "members"],
            Kind::Mesh => ["status", "peers", "members"],
        };
        let (program, token) = (program(), shell_word(&self.cluster.token_file()));
        commands.map(|it| format!("{program} {it} -n {} --token-file {token}", node.url)).into()
    }
}

fn help() -> Output {
    let output = listed(COMMANDS);
    let line = |it: &CommandSpec| {
        [(Style::Bold, format!("{:20}", it.usage())), (Style::Plain, it.help.to_owned())]
    };
    COMMANDS.iter().map(line).fold(output, Output::line).line([(Style::Faint, NOTE.to_owned())])
}

/// How another shell runs this program: by its name only if that finds the same file.
fn program() -> String {
    let own = std::env::current_exe().and_then(std::fs::canonicalize).unwrap_or_default();
    let file = format!("rs2p{}", std::env::consts::EXE_SUFFIX);
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).find_map(|it| it.join(&file).canonicalize().ok());
    if found.as_ref() == Some(&own) { "rs2p".to_owned() } else { shell_word(&own) }
}

fn shell_word(path: &std::path::Path) -> String {
    let text = path.to_string_lossy();
    if text.chars().all(|it| it.is_alphanumeric() || "/.-_".contains(it)) {
        text.into_owned()
    } else if cfg!(windows) {
        format!("\"{text}\"")
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

fn nodes(count: usize) -> String {
    format!("{count} {}", if count == 1 { "node" } else { "nodes" })
}

fn usage(text: String) -> Error {
    Error::usage(text)
}

const COMMANDS: &[CommandSpec] = &[
    CommandSpec::new(
        "kill",
        &[NUMBERS],
        "kill these nodes, or a third of all, without warning them",
    ),
    CommandSpec::new(
        "revive",
        &[NUMBERS],
        "start these nodes again, or all, with their ids and data",
    ),
    CommandSpec::plain("nodes", "list the nodes, the dashboard and the commands to try"),
    CommandSpec::plain("quit", "end all nodes, and remove their files (also: Ctrl-D)"),
];

const NUMBERS: Parameter = word("NUMBER").list().optional();

const NOTE: &str = "Commands such as `get` work in another terminal: `nodes` shows how.";

/// How often the demo looks at its nodes.
const GLANCE: Duration = Duration::from_millis(250);

/// How long one look may take.
const LONGEST_LOOK: Duration = Duration::from_secs(5);

/// How long the last output may take.
const LAST_WORDS: Duration = Duration::from_secs(2);
