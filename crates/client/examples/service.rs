//! An HTTP service whose instances share settings, a counter, a registry and a leader.
//!
//! ```sh
//! RS2P_NODE=https://ring.example.org RS2P_TOKEN_FILE=token PORT=8080 cargo run --example service
//! ```
//!
//! `LEASE` is the seconds for which the lock and the registration outlast a dead instance. A leader steps down
//! after `TERM_SECONDS`.

#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a program")]

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use futures_util::TryStreamExt as _;
use rs2p_client::{Client, Error, Retry, from_value};
use serde_json::{Value as Json, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::sleep;

type Settings = watch::Sender<BTreeMap<String, Json>>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // The service starts even while no member answers.
    let ring = Client::builder().connect_lazy()?;
    let listener = TcpListener::bind(("127.0.0.1", variable("PORT", 8080))).await?;
    let (settings, lease) =
        (Settings::default(), Duration::from_secs(variable("LEASE", 10).into()));
    let serve = async {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(respond(stream, ring.clone(), settings.clone()));
        }
    };
    tokio::select! {
        () = serve => {}
        () = persist(async || register(&ring, lease).await) => {}
        () = persist(async || lead(&ring, lease).await) => {}
        result = follow(&ring, &settings) => result?,
        result = tokio::signal::ctrl_c() => result?,
    }
    // This frees the lock and the registration at once.
    ring.close().await;
    Ok(())
}

async fn follow(ring: &Client, settings: &Settings) -> Result<(), Error> {
    let mut changes = ring.watch("settings/");
    loop {
        let change = changes.recv().await?;
        let name = name_in("settings/", &change.key);
        settings.send_modify(|all| match change.value.as_ref().map(from_value) {
            Some(Ok(value)) => _ = all.insert(name, value),
            Some(Err(error)) => eprintln!("the setting {name:?} is ignored: {error}"),
            None => _ = all.remove(&name),
        });
    }
}

async fn register(ring: &Client, lease: Duration) -> Result<(), Error> {
    let key = format!("services/{}", worker());
    ring.set_ephemeral(key, std::process::id(), lease).await?.lost().await;
    Ok(())
}

/// One term. A real leader passes the token to the resource.
async fn lead(ring: &Client, lease: Duration) -> Result<(), Error> {
    let guard = ring.lock("leader", lease).await?;
    for _ in 0..10 * u32::from(variable("TERM_SECONDS", 60)) {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
        if !guard.is_held() {
            break;
        }
        println!("leader {} {} {now}", worker(), guard.token());
        sleep(PAUSE).await;
    }
    guard.release().await
}

async fn answer(route: &str, ring: &Client, settings: &Settings) -> Result<(u16, Json), Error> {
    let body = match route {
        "GET /settings" => json!({ "worker": worker(), "settings": *settings.borrow() }),
        "POST /visits" => json!({ "visits": ring.increment("visits", 1).await? }),
        "GET /services" => {
            let names = ring.keys_with("services/").map_ok(|key| name_in("services/", &key));
            json!({ "services": names.try_collect::<Vec<_>>().await? })
        }
        _ => return Ok((404, json!({ "error": "there is no such route" }))),
    };
    Ok((200, body))
}

/// Stands for the application's web framework.
async fn respond(mut stream: TcpStream, ring: Client, settings: Settings) -> std::io::Result<()> {
    let mut lines = BufReader::new((&mut stream).take(16 << 10)).lines();
    let request = lines.next_line().await?.unwrap_or_default();
    while lines.next_line().await?.is_some_and(|header| !header.is_empty()) {}
    let (route, _) = request.rsplit_once(' ').unwrap_or_default();
    // An increment with an unknown outcome may have been counted, so it is not repeated.
    let (status, body) = answer(route, &ring, &settings).await.unwrap_or_else(|error| {
        (
            503,
            json!({ "error": error.to_string(), "unknown": error.retry() == Retry::IfIdempotent }),
        )
    });
    let response = format!("HTTP/1.0 {status} \r\nContent-Type: application/json\r\n\r\n{body}");
    stream.write_all(response.as_bytes()).await
}

async fn persist(work: impl AsyncFn() -> Result<(), Error>) {
    loop {
        if let Err(error) = work().await {
            eprintln!("{}: {error}", worker());
        }
        sleep(PAUSE).await;
    }
}

fn worker() -> String {
    format!("rust-{}", std::process::id())
}

fn name_in(prefix: &str, key: &[u8]) -> String {
    String::from_utf8_lossy(&key[prefix.len()..]).into_owned()
}

fn variable(name: &str, default: u16) -> u16 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}

const PAUSE: Duration = Duration::from_millis(100);
