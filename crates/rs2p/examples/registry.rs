//! A service registry: a dictionary of addresses, and a consistent DHT that gives each name to one owner.
//!
//! `cargo run --example registry -- KEY_FILE STORE ADDRESS [SEED...]`, then type `NAME OWNER HOST:PORT` or `NAME`.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "an example prints its results")]

use rs2p::Node;
use rs2p::chord::ChordConfig;
use rs2p::sync::SyncConfig;

#[tokio::main]
async fn run(arguments: &[String]) -> Result<(), Box<dyn std::error::Error>> {
    let [key, file, address, seeds @ ..] = arguments else {
        return Err("usage: registry KEY_FILE STORE ADDRESS [SEED...]".into());
    };
    let node = Node::builder()
        .subnet("registry")
        .key(std::fs::read_to_string(key)?.parse()?)
        .store(file)
        .listen(address)
        .seeds(seeds)
        .sync(SyncConfig { leasing: false, ..SyncConfig::default() })
        .chord(ChordConfig::default())
        .start()
        .await?;
    let (addresses, owners) = (node.sync()?, node.chord()?);
    println!("listening on {}", node.address().ok_or("the node does not listen")?);
    node.ready().await?;

    for line in std::io::stdin().lines() {
        match line?.split(' ').collect::<Vec<_>>()[..] {
            [name, owner, address] => {
                owners.compare_and_set(name, None, Some(owner)).await?;
                if owners.get(name).await? == Some(owner.into()) {
                    addresses.set(name, address).await?; // returns when it is on the disk
                }
                println!("{name} belongs to {}", owners.get_or(name, "nobody").await?);
            }
            [name] => println!("{name} is at {}", addresses.get_or(name, "no address")?),
            _ => println!("type NAME OWNER HOST:PORT, or NAME"),
        }
    }
    Ok(node.close().await?)
}

fn main() {
    if let Err(error) = run(&Vec::from_iter(std::env::args().skip(1))) {
        eprintln!("error: {error}");
        std::process::exit(1);
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::path::Path;
    use std::process::{Child, Command, Stdio};
    use std::sync::mpsc::{Receiver, channel};
    use std::time::Duration;

    /// A process of the registry. Dropping it sends SIGKILL.
    struct Process(Child, Receiver<String>);

    impl Process {
        fn start(directory: &Path, arguments: &str) -> Self {
            let mut child = Command::new(std::env::current_exe().unwrap())
                .args(["--exact", "tests::a_process", "--nocapture"])
                .current_dir(directory)
                .env("REGISTRY", format!("key {arguments}"))
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            let stdout = BufReader::new(child.stdout.take().unwrap());
            let (sender, lines) = channel();
            std::thread::spawn(move || {
                stdout.lines().map_while(Result::ok).try_for_each(|it| sender.send(it))
            });
            Self(child, lines)
        }

        /// The rest of the next line that contains `text`.
        fn after(&self, text: &str) -> String {
            loop {
                let line = self.1.recv_timeout(Duration::from_secs(120)).expect(text);
                if let Some((_, rest)) = line.split_once(text) {
                    return rest.to_owned();
                }
            }
        }

        fn ask(&mut self, line: &str, answer: &str) -> String {
            writeln!(self.0.stdin.as_mut().unwrap(), "{line}").unwrap();
            self.after(answer)
        }
    }

    impl Drop for Process {
        fn drop(&mut self) {
            let _ = (self.0.kill(), self.0.wait());
        }
    }

    /// Not a test by itself: the other one starts this program again, which then runs a node here.
    #[test]
    fn a_process() {
        let Ok(arguments) = std::env::var("REGISTRY") else { return };
        super::run(&Vec::from_iter(arguments.split(' ').map(str::to_owned))).unwrap();
    }

    #[test]
    fn owners_and_addresses_survive_when_all_processes_are_killed() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        std::fs::write(directory.join("key"), "5a".repeat(32)).unwrap();
        let start = || {
            let one = Process::start(directory, "one 127.0.0.1:0");
            let seed = one.after("listening on ");
            (one, Process::start(directory, &format!("two 127.0.0.1:0 {seed}")))
        };
        let (one, mut two) = start();
        assert_eq!(two.ask("web ada 10.0.0.1:80", "belongs to "), "\"ada\"");
        drop((one, two));

        let (mut one, mut two) = start();
        assert_eq!(one.ask("web bob 10.0.0.2:80", "belongs to "), "\"ada\"");
        assert_eq!(two.ask("web", "is at "), "\"10.0.0.1:80\"");
    }
}
