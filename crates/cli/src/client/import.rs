//! `rs2p import`: the records of a file, into a running node.

use std::fs::File;
use std::io::{self, BufRead as _, Read, Seek as _, Write as _};
use std::path::Path;

use tokio::sync::mpsc;

use super::ask::report;
use super::batches::{Batch, Batches};
use super::connection::Connection;
use super::foreign;
use super::progress::{Meter, meter};
use super::verbs::Target;
use crate::model::command::Flags;
use crate::model::error::Error;
use crate::model::names::{DROP_EXPIRY, FORCE, IMPORT_LINES};
use crate::model::output::{Output, printable};
use crate::model::replies::ImportCounts;
use crate::node::dictionary::{count_of_keys, remark};

pub(super) async fn run(target: &Target, path: &Path, flags: Flags) -> Result<(), Error> {
    let mut node = target.connect().await?;
    node.require(IMPORT_LINES).await?;
    let is_stdin = path == Path::new("-");
    let name = if is_stdin { "standard input".to_owned() } else { path.display().to_string() };
    let mut import = Import { node, flags, counts: ImportCounts::default() };
    let result = async {
        let (input, size) = open((!is_stdin).then_some(path), flags, !target.quiet)?;
        import.all(input, size, &meter(!target.quiet, "importing", "bytes")).await
    };
    let result = result.await;
    let ImportCounts { written, unchanged, expired, .. } = import.counts;
    let mut text = import.counts.summary();
    let announced = result
        .map_err(|failure| failure.map_text(|why| printable(&format!("{name}: {why} ({text})"))))?;
    let records = written + unchanged + expired;
    let announced = announced.filter(|announced| *announced != records);
    if let Some(announced) = announced {
        text +=
            &format!("; the file was edited: it has {records} records, its export had {announced}");
    }
    let output = Output::reply("import").with(import.counts).line([remark(text)]);
    report(target, &output, expired > 0 || announced.is_some())
}

/// Opens a file, or standard input. If it can be read twice, all lines are checked first, and its size is known.
fn open(
    path: Option<&Path>,
    flags: Flags,
    shows_progress: bool,
) -> Result<(Box<dyn Read + Send>, Option<u64>), Error> {
    let file = path.map(File::open).transpose()?;
    let input: Box<dyn Read + Send> = match &file {
        Some(file) => Box::new(file.try_clone()?),
        None => Box::new(io::stdin()),
    };
    let mut input = io::BufReader::new(input);
    let is_foreign = foreign::is_foreign(input.fill_buf()?);
    let mut file = match file {
        _ if is_foreign => {
            let (file, dropped) = foreign::convert(input, flags.drop_expiry)?;
            if dropped > 0 {
                // Nobody may read remarks.
                let _ = writeln!(
                    io::stderr(),
                    "warning: keys that lose their flags of Consul: {dropped}"
                );
            }
            file
        }
        Some(file) if file.metadata()?.is_file() => file,
        _ => return Ok((Box::new(input), None)),
    };
    file.rewind()?;
    let metadata = file.metadata()?;
    let bar = meter(shows_progress, "checking", "bytes");
    for batch in Batches::new(&file) {
        bar.show(batch.map_err(Error::failed)?.position, Some(metadata.len()));
    }
    file.rewind().map_err(Error::failed)?;
    Ok((Box::new(file), Some(metadata.len())))
}

struct Import {
    node: Connection,
    flags: Flags,
    counts: ImportCounts,
}

impl Import {
    /// Sends all records. Returns how many the file announces, if it is an export.
    async fn all(
        &mut self,
        input: Box<dyn Read + Send>,
        size: Option<u64>,
        bar: &Meter,
    ) -> Result<Option<u64>, Error> {
        // The next batch is read while the node writes this one.
        let (queue, mut batches) = mpsc::channel(1);
        std::thread::spawn(move || {
            Batches::new(input).try_for_each(|it| queue.blocking_send(it).ok())
        });
        loop {
            let batch = batches.recv().await.ok_or_else(|| Error::failed("reading has failed"))?;
            let batch = batch.map_err(Error::failed)?;
            self.send(&batch).await?;
            bar.show(batch.position, size);
            if batch.is_last {
                return Ok(batch.announced);
            }
        }
    }

    async fn send(&mut self, batch: &Batch) -> Result<(), Error> {
        let Some((first, _)) = batch.records.first() else { return Ok(()) };
        let unconfirmed = |text: &str| format!("not confirmed from line {first} on: {text}");
        let Flags { force, drop_expiry } = self.flags;
        let head = [Some(IMPORT_LINES), force.then_some(FORCE), drop_expiry.then_some(DROP_EXPIRY)];
        let lines = batch.records.iter().map(|(_, line)| line.as_str());
        let words: Vec<_> = head.into_iter().flatten().chain(lines).collect();
        let answer = self.node.ask_again(&words).await.map_err(|it| it.map_text(unconfirmed))?;
        let counts: ImportCounts = answer.read()?;
        self.counts.written += counts.written;
        self.counts.unchanged += counts.unchanged;
        self.counts.expired += counts.expired;
        let refused = counts.index.and_then(|index| batch.records.get(index));
        answer.check().map(drop).map_err(|failure| match refused {
            Some((line, _)) => failure.map_text(|text| format!("line {line}: {text}")),
            None => failure.map_text(unconfirmed),
        })
    }
}

impl ImportCounts {
    fn summary(self) -> String {
        let mut text = format!("imported {}", count_of_keys(self.written as usize));
        for (count, why) in [(self.unchanged, "up to date"), (self.expired, "expired")] {
            if count > 0 {
                text += &format!(", skipped {count} as {why}");
            }
        }
        text
    }
}
