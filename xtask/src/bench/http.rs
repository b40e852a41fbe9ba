//! The cost of a read over HTTP, compared with the same read over the control socket.
//!
//! It reads one key, one request at a time on an open connection, in alternating rounds.

use std::error::Error;
use std::io::{BufRead as _, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use rs2p_harness::{DEADLINE, Node, now};

use super::node::{Home, Reader};

pub(super) fn run(program: &Path) -> Result<(), Box<dyn Error>> {
    println!(
        "\nOne read at a time on an open connection; medians of {ROUNDS} rounds of {READS}.\n"
    );
    println!("| node | value | control socket | HTTP | ratio |\n| --- | --- | --- | --- | --- |");
    let mut worst: f64 = 0.0;
    for layer in ["sync", "chord"] {
        let home = Home::new(program)?;
        let node = home.start(&[layer]);
        for size in [100, 10_000] {
            let [control, http] = measure(&home, &node, size)?;
            let ratio = http.div_duration_f64(control);
            println!("| {layer} | {size} B | {control:.1?} | {http:.1?} | {ratio:.2} |");
            worst = worst.max(ratio);
        }
    }
    if worst > BOUND {
        return Err(format!("a read over HTTP costs {worst:.2} times as much, over {BOUND}").into());
    }
    Ok(())
}

/// The time of a read over the control socket, and over HTTP.
fn measure(home: &Home, node: &Node, size: usize) -> Result<[Duration; 2], Box<dyn Error>> {
    let value = "v".repeat(size);
    let mut control = UnixStream::connect(home.control_socket())?;
    control.set_read_timeout(Some(DEADLINE))?;
    control.write_all(format!("set key {value}\n").as_bytes())?;
    BufReader::new(&control).read_line(&mut String::new())?;
    let answer = format!("{{\"reply\":\"get\",\"key\":\"key\",\"value\":\"{value}\"}}\n");

    let mut http = Reader::new(node, "/v1/kv/key")?;
    let response = http.get()?;
    if response.body != value.as_bytes() {
        return Err("HTTP returns another value".into());
    }
    let length = response.head.len() + response.body.len();
    // Alternating rounds give both the same share of what else the machine does.
    let mut rounds = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        rounds[0].push(round(&mut control, b"get key\n", answer.len(), &answer)?);
        rounds[1].push(round(http.stream.get_mut(), &http.request, length, &value)?);
    }
    Ok(rounds.map(|mut times| {
        times.sort();
        times[ROUNDS / 2]
    }))
}

/// Both clients do the same: they write fixed bytes, and read an answer of a known length and end.
fn round(
    stream: &mut (impl Read + Write),
    request: &[u8],
    length: usize,
    end: &str,
) -> Result<Duration, Box<dyn Error>> {
    let mut answer = vec![0; length];
    let start = now();
    for _ in 0..READS {
        stream.write_all(request)?;
        stream.read_exact(&mut answer)?;
        if !answer.ends_with(end.as_bytes()) {
            return Err(format!("wrong answer: {:.200}", String::from_utf8_lossy(&answer)).into());
        }
    }
    Ok(start.elapsed() / READS)
}

const ROUNDS: usize = 21;
const READS: u32 = 250;

/// The most that a read over HTTP may cost, in reads over the control socket.
const BOUND: f64 = 1.5;
