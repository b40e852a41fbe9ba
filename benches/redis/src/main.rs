//! Compares the CPU time of 100-byte reads with that of the crate redis and Redis, on Linux.
//!
//! Both use one Unix socket and one thread of tokio. It needs `redis-server` in `PATH`, and `rs2p` there or as `RS2P_BIN`.

use std::process::{self, Child, Command, Stdio};
use std::time::Duration;
use std::{env, fs};

use futures_util::future::try_join_all;
use redis::AsyncCommands as _;
use redis::aio::MultiplexedConnection;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let home = tempfile::tempdir()?;
    let socket = home.path().join("redis.sock").display().to_string();
    let subjects = [
        Subject::redis(&socket).await?,
        Subject::node("sync").await?,
        Subject::node("chord").await?,
    ];
    println!(
        "| reads at a time | server | client, µs | server, µs | both, µs |\n| ---: | --- | ---: | ---: | ---: |"
    );
    for at_once in [1, 100] {
        let mut rounds = [const { Vec::new() }; 3];
        for _ in 0..ROUNDS {
            for (subject, times) in subjects.iter().zip(&mut rounds) {
                times.push(subject.measure(at_once).await?);
            }
        }
        for (Subject { name, .. }, mut times) in subjects.iter().zip(rounds) {
            times.sort_by_key(|[client, server]| client + server);
            let [client, server] = times[ROUNDS / 2].map(|time| time as f64 / 1e3 / READS as f64);
            println!("| {at_once} | {name} | {client:.1} | {server:.1} | {:.1} |", client + server);
        }
    }
    Ok(())
}

struct Subject {
    name: &'static str,
    client: Client,
    server: Server,
}

enum Client {
    Redis(MultiplexedConnection),
    Rs2p(rs2p_client::Client),
}

impl Subject {
    async fn redis(socket: &str) -> Result<Self> {
        let server =
            Server::start("redis-server", &["--port", "0", "--save", "", "--unixsocket", socket])?;
        let address = redis::Client::open(format!("unix://{socket}"))?;
        let mut client =
            retry(async || Ok(address.get_multiplexed_async_connection().await?)).await?;
        let () = client.set("key", VALUE).await?;
        Ok(Self { name: "Redis", client: Client::Redis(client), server })
    }

    async fn node(layer: &'static str) -> Result<Self> {
        let program = env::var("RS2P_BIN").unwrap_or_else(|_| "rs2p".to_owned());
        let name = format!("bench-{layer}-{}", process::id());
        let server = Server::start(
            &program,
            &[layer, "-q", "--memory", "--listen=127.0.0.1:0", "--name", &name],
        )?;
        let client = rs2p_client::Client::builder().node(name).connect_lazy()?;
        retry(async || Ok(client.set("key", VALUE).await?)).await?;
        Ok(Self { name: layer, client: Client::Rs2p(client), server })
    }

    /// The nanoseconds of the client and of the server for one round.
    async fn measure(&self, at_once: usize) -> Result<[u64; 2]> {
        let (client, server) = (cpu_time(process::id())?, cpu_time(self.server.0.id())?);
        for _ in 0..READS / at_once {
            try_join_all((0..at_once).map(|_| self.read())).await?;
        }
        Ok([
            cpu_time(process::id())? - client,
            cpu_time(self.server.0.id())?.saturating_sub(server),
        ])
    }

    async fn read(&self) -> Result<()> {
        let is_right = match &self.client {
            Client::Redis(client) => client.clone().get::<_, Vec<u8>>("key").await? == VALUE,
            Client::Rs2p(client) => {
                client.get("key").await?.is_some_and(|it| it.as_slice() == Some(VALUE))
            }
        };
        if is_right { Ok(()) } else { Err("a read has returned another value".into()) }
    }
}

struct Server(Child);

impl Server {
    fn start(program: &str, arguments: &[&str]) -> Result<Self> {
        let child = Command::new(program)
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn();
        Ok(Self(child.map_err(|error| format!("{program} cannot be started: {error}"))?))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

async fn retry<T>(attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
    for _ in 0..300 {
        if let Ok(done) = attempt().await {
            return Ok(done);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    attempt().await
}

fn cpu_time(process: u32) -> Result<u64> {
    let mut total = 0;
    for thread in fs::read_dir(format!("/proc/{process}/task"))? {
        let times = fs::read_to_string(thread?.path().join("schedstat"))?;
        total += times.split(' ').next().unwrap_or_default().parse::<u64>()?;
    }
    Ok(total)
}

const VALUE: &[u8] = &[0xa7; 100];
const ROUNDS: usize = 15;
const READS: usize = 5_000;
