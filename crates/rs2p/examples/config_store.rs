//! A configuration store without a server: each process has all settings, and a file.
//!
//! ```sh
//! cargo run --example config_store -- one.db
//! cargo run --example config_store -- two.db 127.0.0.1:PORT   # the address that the first one prints
//! ```
//!
//! Type `limits/cpu=2` to change a setting, and `limits/cpu` to print it.
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use rs2p::base::NetworkKey;
use rs2p::sync::{Error, Retry, SyncSocket, Watch};

/// `rs2p network new FILE` creates a key. Only nodes that have it can connect.
const KEY: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";

#[tokio::main]
async fn main() -> Result<(), Error> {
    let mut arguments = std::env::args().skip(1);
    let file = arguments.next().ok_or("which file?")?;
    run(&file, arguments.collect()).await
}

async fn run(file: &str, seeds: Vec<String>) -> Result<(), Error> {
    let seeds = seeds.iter().map(|seed| seed.parse()).collect::<Result<Vec<_>, _>>()?;
    let key: NetworkKey = KEY.parse()?;
    // Without leases, every process can change every setting, and the last change wins.
    let settings = SyncSocket::builder().subnet("config").key(key).leasing(false);
    let settings = settings.store(file).seeds(seeds).start().await?;
    println!("listens on {}", settings.address().ok_or("it does not listen")?);
    settings.ready().await?; // wait until it has the settings of the others

    tokio::spawn(print_changes(settings.watch("")?));
    for line in std::io::stdin().lines() {
        answer(&settings, &line?).await?;
    }
    settings.close().await
}

/// Prints all settings, and then every change.
async fn print_changes(mut changes: Watch) {
    loop {
        match changes.recv().await {
            Ok(change) => {
                let value = change.value.map_or("nothing".to_owned(), |value| value.to_string());
                println!("{} is {value}", String::from_utf8_lossy(&change.key));
            }
            Err(outage) if outage.retry() == Retry::Safe => println!("{outage}"),
            Err(_) => return,
        }
    }
}

async fn answer(settings: &SyncSocket, line: &str) -> Result<(), Error> {
    match line.split_once('=') {
        Some((key, value)) => settings.set(key, value).await, // returns when it is on disk
        None => {
            println!("{line} = {}", settings.get_or(line, "nothing")?);
            Ok(())
        }
    }
}

#[cfg(all(test, unix))]
mod tests {
    #![expect(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on fails")]

    use std::io::{BufRead as _, BufReader, Write as _};
    use std::process::{Child, ChildStdin, Command, Stdio};
    use std::sync::mpsc::{Receiver, channel};
    use std::thread;
    use std::time::{Duration, Instant};

    use super::*;

    const DEADLINE: Duration = Duration::from_secs(30);

    /// A process of the store.
    struct Process {
        child: Child,
        stdin: ChildStdin,
        lines: Receiver<String>,
        address: String,
    }

    impl Process {
        fn start(file: &str, seeds: &[&str]) -> Self {
            let program = std::env::current_exe().unwrap();
            let mut child = Command::new(program)
                .args(["--exact", "tests::a_process", "--nocapture"])
                .env("CONFIG_STORE", [&[file], seeds].concat().join(" "))
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            let stdout = BufReader::new(child.stdout.take().unwrap());
            let (sender, lines) = channel();
            thread::spawn(move || {
                stdout.lines().map_while(Result::ok).for_each(|line| drop(sender.send(line)));
            });
            let stdin = child.stdin.take().unwrap();
            let mut process = Self { child, stdin, lines, address: String::new() };
            process.address = process.wait_for("listens on ");
            process
        }

        /// The rest of the next line that contains a text.
        #[expect(clippy::disallowed_methods, reason = "only protocol code must not read the clock")]
        fn wait_for(&self, text: &str) -> String {
            let end = Instant::now() + DEADLINE;
            loop {
                let left = end.saturating_duration_since(Instant::now());
                let line = self.lines.recv_timeout(left).expect(text);
                if let Some((_, rest)) = line.split_once(text) {
                    return rest.to_owned();
                }
            }
        }

        fn type_line(&mut self, line: &str) {
            writeln!(self.stdin, "{line}").unwrap();
        }

        fn get(&mut self, key: &str) -> String {
            self.type_line(key);
            self.wait_for(&format!("{key} = "))
        }

        fn signal(&self, signal: &str) {
            let id = self.child.id().to_string();
            assert!(Command::new("kill").args([signal, &id]).status().unwrap().success());
        }

        fn kill(mut self) {
            self.child.kill().unwrap();
            self.child.wait().unwrap();
        }
    }

    /// Not a test by itself: the other one starts this program again, and this is what it runs then.
    #[test]
    fn a_process() {
        let Ok(arguments) = std::env::var("CONFIG_STORE") else { return };
        let mut arguments = arguments.split(' ').map(ToOwned::to_owned);
        let file = arguments.next().unwrap();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(run(&file, arguments.collect())).unwrap();
    }

    #[test]
    fn settings_survive_kills_restarts_pauses_and_strangers() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
        let mut one = Process::start(&file("one"), &[]);
        let mut two = Process::start(&file("two"), &[&one.address]);
        let mut three = Process::start(&file("three"), &[&one.address, &two.address]);
        one.type_line("colour=green");
        three.wait_for("colour is \"green\"");
        two.type_line("limits/cpu=2");
        one.wait_for("limits/cpu is \"2\"");

        // One process is killed, and another one is paused, while the third one changes a setting.
        let address = one.address.clone();
        one.kill();
        two.signal("-STOP");
        three.type_line("colour=red");
        three.wait_for("colour is \"red\"");
        let mut one = Process::start(&file("one"), &[&address, &three.address]);
        assert_eq!(one.get("colour"), "\"red\"");
        two.signal("-CONT");
        two.wait_for("colour is \"red\"");
        assert_eq!(two.get("limits/cpu"), "\"2\"");

        // Strangers neither get in, nor disturb anybody.
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async {
            for key in [None, Some("ff".repeat(32))] {
                let mut stranger = SyncSocket::builder().subnet("config").leasing(false);
                if let Some(key) = key {
                    stranger = stranger.key(key.parse().unwrap());
                }
                let stranger = stranger.start().await.unwrap();
                assert!(stranger.connect(&*three.address).await.is_err());
                stranger.set("colour", "black").await.unwrap();
            }
        });
        let mut garbage = std::net::TcpStream::connect(&three.address).unwrap();
        // The node may have hung up already.
        let _ = garbage.write_all(&[0xff; 100_000]);

        // All are killed at once. A setting is on the disk of its writer, who answers only after
        // `set` has returned. The copies of the others may not be written yet.
        assert_eq!(three.get("colour"), "\"red\"");
        [one, two, three].into_iter().for_each(Process::kill);
        let mut three = Process::start(&file("three"), &[]);
        assert_eq!(three.get("colour"), "\"red\"");
        let mut two = Process::start(&file("two"), &[&three.address]);
        assert_eq!((two.get("colour"), two.get("limits/cpu")), ("\"red\"".into(), "\"2\"".into()));
        [two, three].into_iter().for_each(Process::kill);
    }
}
