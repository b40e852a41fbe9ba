//! `rs2p import`: the records of a file, into a running node.

use std::fs::File;
use std::io::{self, Read, Seek as _};
use std::path::{Path, PathBuf};

use rs2p_chord::Coverage;
use rs2p_control::connection::Connection;
use rs2p_control::error::Error;
use rs2p_control::export::Line;
use rs2p_control::key;
use rs2p_control::names::{DROP_EXPIRY, FORCE, IMPORT_LINES};
use rs2p_control::output::{Output, printable};
use rs2p_control::replies::ImportCounts;
use rs2p_host::config::secret::Secret;
use rs2p_host::node::render::{count_of_keys, remark};
use serde::Serialize;
use tokio::sync::mpsc;

use super::ask::report;
use super::batches::{Batch, Batches};
use super::foreign;
use super::progress::{Meter, meter};
use super::stores::{self, Backups};
use super::target::Target;
use crate::term::stdout::warn;

// No doc comment: clap would show it as the description of the command.
#[derive(clap::Args, Clone, Copy, Debug)]
pub(crate) struct Options {
    /// Override the leases of other nodes, also before this node has reached them
    #[arg(long)]
    force: bool,
    /// Store values permanently that would expire
    #[arg(long)]
    drop_expiry: bool,
    /// Leave out the keys that have a lease of etcd, such as locks and registrations
    #[arg(long)]
    skip_leased: bool,
    /// Store empty values if an answer of etcd has no value at all, as after --keys-only
    #[arg(long)]
    empty_values: bool,
}

pub(super) async fn run(target: &Target, paths: &[PathBuf], options: Options) -> Result<(), Error> {
    let node = target.connect().await?;
    node.require_dictionary()?;
    let name = match paths {
        [path] => name_of(path),
        _ => format!("{} files", paths.len()),
    };
    let counts = ImportCounts::default();
    let mut import = Import { node, options, counts, records: 0, converted: None, backups: None };
    let result = async {
        let (input, size) = import.open(paths, !target.quiet)?;
        import.all(input, size, &meter(!target.quiet, "importing", "bytes")).await
    };
    let result = result.await;
    let mut text = summary(import.counts);
    let announced = result
        .map_err(|failure| failure.map_text(|why| printable(&format!("{name}: {why} ({text})"))))?;
    let mut output = Output::reply("import").with(import.counts);
    // An export of rs2p states that it is empty.
    let is_suspect = import.converted.is_some() || announced.is_none();
    let foreign::Summary { flags, leased, .. } = import.converted.unwrap_or_default();
    if let Some(backups) = &import.backups {
        output = warn_of_gaps(output, backups, import.records);
    } else if import.records == 0 && leased == 0 && is_suspect {
        warn(&format!("{name} has no keys: check the command that has written it, and its prefix"));
    }
    if flags > 0 {
        warn(&format!("keys that lose their flags of Consul: {flags}"));
    }
    if options.skip_leased {
        text += &format!(", skipped {leased} as leased");
        output = output.with(Count::Leased(leased));
    }
    let announced = announced.filter(|announced| *announced != import.records);
    if let Some(announced) = announced {
        let records = import.records;
        warn(&format!("{name} was edited: it has {records} records, its export had {announced}"));
        output = output.with(Count::Announced(announced));
    }
    let is_notable = import.counts.expired > 0 || leased > 0 || announced.is_some();
    report(target, &output.line([remark(text)]), is_notable)
}

/// Says what backups may lack. The keys that they have are imported all the same.
fn warn_of_gaps(output: Output, backups: &stores::Summary, records: u64) -> Output {
    if records == 0 {
        warn("the backup has no keys");
    }
    if backups.withheld > 0 {
        let count = backups.withheld;
        warn(&format!(
            "withheld records left out because the network may have deleted them: {count}"
        ));
    }
    let remedy = "name the backups of all members in one command, or import an export";
    let coverage = match backups.coverage {
        None => return output,
        Some(Coverage::Majority) => "majority",
        Some(Coverage::Minority) => {
            warn(&format!(
                "writes and deletions can be missing, because this is a minority of the ring's \
                 replicas: {remedy}"
            ));
            "minority"
        }
        Some(_) => {
            warn(&format!(
                "keys can be missing, because a member has only its share of a ring: {remedy}"
            ));
            "partial"
        }
    };
    output.with(Covered { coverage })
}

struct Import {
    node: Connection,
    options: Options,
    counts: ImportCounts,
    records: u64,
    /// Of a foreign export or of backups. The user does not know the lines that they have become.
    converted: Option<foreign::Summary>,
    backups: Option<stores::Summary>,
}

impl Import {
    /// Opens the input. If it can be read twice, all lines are checked first, and its size is known.
    fn open(&mut self, paths: &[PathBuf], shows_progress: bool) -> Result<Input, Error> {
        let mut backups = Backups::default();
        if let [path] = paths {
            let source = Source::open(path)?;
            if !source.is_store {
                let regular = source.file.is_some().then_some(path.as_path());
                let opened = self.open_text(source, shows_progress);
                return opened
                    .map_err(|failure| regular.and_then(stores::without_label).unwrap_or(failure));
            }
            source.add_to(&mut backups)?;
        } else {
            for path in paths {
                let added = Source::open(path).and_then(|source| source.add_to(&mut backups));
                let name = name_of(path);
                added.map_err(|failure| failure.map_text(|why| format!("{name}: {why}")))?;
            }
        }
        let (file, mut summary) = backups.convert()?;
        let line = std::mem::take(&mut summary.longest);
        self.converted =
            Some(foreign::Summary { largest: (line.len(), line), ..Default::default() });
        self.backups = Some(summary);
        checked(file, shows_progress)
    }

    fn open_text(&mut self, source: Source<'_>, shows_progress: bool) -> Result<Input, Error> {
        let Source { content: mut input, file, .. } = source;
        let (format, beginning) = foreign::detect(&mut input)?;
        let input = io::Cursor::new(beginning).chain(input);
        let file = match (format, file) {
            (Some(format), _) => {
                let options = foreign::Options {
                    drops_leases: self.options.drop_expiry,
                    skips_leased: self.options.skip_leased,
                    has_empty_values: self.options.empty_values,
                };
                let (file, summary) = foreign::convert(input, format, options)?;
                self.converted = Some(summary);
                file
            }
            (None, Some(file)) => file,
            (None, None) => return Ok((Box::new(input), None)),
        };
        checked(file, shows_progress)
    }

    /// Sends all records. Returns how many the file announces, if it is an export.
    async fn all(
        &mut self,
        input: Box<dyn Read + Send>,
        size: Option<u64>,
        bar: &Meter,
    ) -> Result<Option<u64>, Error> {
        let repeated = self.send_largest().await?;
        // The next batch is read while the node writes this one.
        let (queue, mut batches) = mpsc::channel(1);
        std::thread::spawn(move || {
            Batches::new(input).try_for_each(|it| queue.blocking_send(it).ok())
        });
        loop {
            let batch = batches.recv().await.ok_or_else(|| Error::failed("reading has failed"))?;
            let batch = batch.map_err(Error::failed)?;
            self.send(&batch).await?;
            self.records += batch.records.len() as u64;
            bar.show(batch.position, size);
            if batch.is_last {
                // The repetition is a write, too, if the file has another value for that key.
                let unchanged = repeated.min(self.counts.unchanged);
                self.counts.unchanged -= unchanged;
                self.counts.written = self.counts.written.saturating_sub(repeated - unchanged);
                return Ok(batch.announced);
            }
        }
    }

    /// The source can allow larger values than a node does, and only the node knows its limit. If it refuses this
    /// record, nothing has been written. Returns the number of records that will be sent again.
    async fn send_largest(&mut self) -> Result<u64, Error> {
        let largest = self.converted.as_mut().map(|it| std::mem::take(&mut it.largest));
        let Some((LARGE.., line)) = largest else { return Ok(0) };
        self.send(&Batch { records: vec![(0, line)], ..Batch::default() }).await?;
        Ok(1)
    }

    /// Where the user finds a record.
    fn place(&self, (number, line): &(u64, String)) -> String {
        match (&self.converted, Line::parse(line)) {
            (Some(_), Ok(Line::Record(record))) => {
                format!("key {:.256}", key::to_word(&record.key))
            }
            _ => format!("line {number}"),
        }
    }

    async fn send(&mut self, batch: &Batch) -> Result<(), Error> {
        let Some(first) = batch.records.first() else { return Ok(()) };
        let unconfirmed = |import: &Self, failure: Error| {
            failure
                .map_text(|text| format!("not confirmed from {} on: {text}", import.place(first)))
        };
        let Options { force, drop_expiry, .. } = self.options;
        let head = [Some(IMPORT_LINES), force.then_some(FORCE), drop_expiry.then_some(DROP_EXPIRY)];
        let lines = batch.records.iter().map(|(_, line)| line.as_str());
        let words: Vec<_> = head.into_iter().flatten().chain(lines).collect();
        let answer = self.node.ask_again(&words).await.map_err(|it| unconfirmed(self, it))?;
        let counts: ImportCounts = answer.read()?;
        self.counts.written += counts.written;
        self.counts.unchanged += counts.unchanged;
        self.counts.expired += counts.expired;
        let refused = counts.index.and_then(|index| batch.records.get(index));
        answer.check().map(drop).map_err(|failure| match refused {
            Some(record) => failure.map_text(|text| format!("{}: {text}", self.place(record))),
            None => unconfirmed(self, failure),
        })
    }
}

/// The lines to import, and their size if it is known.
type Input = (Box<dyn Read + Send>, Option<u64>);

/// A file or standard input, of which the first bytes are known.
struct Source<'a> {
    path: &'a Path,
    /// From its first byte.
    content: Box<dyn Read + Send>,
    /// `None` unless it is a regular file, which can be read again.
    file: Option<File>,
    is_store: bool,
}

impl<'a> Source<'a> {
    fn open(path: &'a Path) -> Result<Self, Error> {
        let (mut rest, file): (Box<dyn Read + Send>, _) = if path == Path::new("-") {
            (Box::new(io::stdin()), None)
        } else {
            let file = File::open(path)?;
            (Box::new(file.try_clone()?), file.metadata()?.is_file().then_some(file))
        };
        let mut beginning = Vec::new();
        rest.by_ref().take(LABEL_BYTES).read_to_end(&mut beginning)?;
        let is_store = Secret::of(path, &beginning) == Some(Secret::Store);
        Ok(Self { path, content: Box::new(io::Cursor::new(beginning).chain(rest)), file, is_store })
    }

    fn add_to(self, backups: &mut Backups) -> Result<(), Error> {
        if !self.is_store {
            return Err(Error::usage("this is not a backup: import other files one at a time"));
        }
        backups.add(self.file.is_some().then_some(self.path), self.content)
    }
}

/// Checks all lines of a file.
fn checked(mut file: File, shows_progress: bool) -> Result<Input, Error> {
    file.rewind()?;
    let size = file.metadata()?.len();
    let bar = meter(shows_progress, "checking", "bytes");
    for batch in Batches::new(&file) {
        bar.show(batch.map_err(Error::failed)?.position, Some(size));
    }
    file.rewind()?;
    Ok((Box::new(file), Some(size)))
}

fn name_of(path: &Path) -> String {
    if path == Path::new("-") { "standard input".to_owned() } else { path.display().to_string() }
}

fn summary(counts: ImportCounts) -> String {
    let mut text = format!("imported {}", count_of_keys(counts.written as usize));
    for (count, why) in [(counts.unchanged, "up to date"), (counts.expired, "expired")] {
        if count > 0 {
            text += &format!(", skipped {count} as {why}");
        }
    }
    text
}

/// Bytes from which a value may be over the limit of a node.
const LARGE: usize = 1_000;

/// Enough to recognise a store. Each record is longer, so a stream of records is not held up.
const LABEL_BYTES: u64 = 16;

/// What an import of the backups of a ring adds to its reply.
#[derive(Serialize)]
struct Covered {
    coverage: &'static str,
}

/// The fields that only some imports report.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Count {
    /// Keys that were skipped for their leases.
    Leased(u64),
    /// The records of the export, before the file was edited.
    Announced(u64),
}
