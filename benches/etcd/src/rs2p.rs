//! Members of `rs2p chord` with a key, stores and consistency, and clients of their control sockets.

use std::net::SocketAddr;
use std::process::Command;
use std::{env, path};

use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;

use crate::Result;
use crate::load::{Client, Store};
use crate::servers::{MEMBERS, Servers, free_addresses};
use crate::values::Values;

/// The addresses are those of the members, and of one more.
pub(crate) struct Rs2p(Servers, Vec<SocketAddr>, Values);

pub(crate) struct Control(BufReader<UnixStream>);

impl Rs2p {
    /// Returns when every range has three replicas.
    pub(crate) async fn start(members: usize) -> Result<Self> {
        let mut ring = Self(Servers::new()?, free_addresses(members + 1)?, Values::default());
        let created = ring.command()?.args(["network", "new", KEY]).output().map_err(|error| {
            format!("rs2p cannot be started: {error}. RS2P_BIN names the program")
        })?;
        if !created.status.success() {
            return Err(String::from_utf8_lossy(&created.stderr).into());
        }
        for _ in 0..members {
            ring.join().await?;
        }
        Ok(ring)
    }

    pub(crate) async fn join(&mut self) -> Result<()> {
        let (member, mut command) = (self.0.len(), self.command()?);
        command.env("XDG_DATA_HOME", self.0.home(member));
        command.args(["chord", "--quiet", "--partition", "consistency", "--key", KEY]);
        command.args([format!("--name=m{member}"), format!("--listen={}", self.1[member])]);
        command.args(self.1[..member].iter().map(|seed| format!("--connect={seed}")));
        self.0.spawn(&mut command)?;
        self.0.wait_for(async || self.probe().await).await
    }

    pub(crate) async fn stop_last(&mut self) {
        self.0.stop_last().await;
    }

    pub(crate) async fn restart_last(&mut self) -> Result<()> {
        self.stop_last().await;
        self.join().await
    }

    pub(crate) async fn unjoin_last(&mut self) -> Result<()> {
        self.connect(self.0.len() - 1).await?.ask(&["unjoin"]).await?;
        self.0.stop_last().await;
        self.0.wait_for(async || self.probe().await).await
    }

    /// The bytes that the running members have sent since their starts.
    pub(crate) async fn sent(&self) -> Result<u64> {
        let mut total = 0;
        for member in 0..self.0.len() {
            let status = self.connect(member).await?.ask(&["status"]).await?;
            total += status
                .pointer("/traffic/bytes_sent")
                .and_then(Value::as_u64)
                .ok_or("no traffic")?;
        }
        Ok(total)
    }

    fn command(&self) -> Result<Command> {
        // The members run in another directory.
        let program = env::var_os("RS2P_BIN").map_or_else(|| Ok("rs2p".into()), path::absolute)?;
        Ok(rs2p_testkit::rs2p(&program, self.0.directory(), &[]))
    }

    async fn probe(&self) -> Result<()> {
        for member in 0..self.0.len() {
            let mut client = self.connect(member).await?;
            let status = client.ask(&["status"]).await?["chord"].take();
            if status["replicas"]
                .as_array()
                .is_none_or(|replicas| replicas.len() < MEMBERS.min(self.0.len()))
            {
                return Err(format!("a range has too few replicas: {status}").into());
            }
        }
        Ok(())
    }
}

impl Store for Rs2p {
    type Client = Control;

    fn servers(&self) -> &Servers {
        &self.0
    }

    fn values(&self) -> &Values {
        &self.2
    }

    async fn connect(&self, member: usize) -> Result<Control> {
        let path = self.0.directory().join(format!("rs2p/m{member}.sock"));
        Ok(Control(BufReader::new(UnixStream::connect(path).await?)))
    }
}

impl Control {
    async fn ask(&mut self, words: &[&str]) -> Result<Value> {
        let mut line = serde_json::to_vec(words)?;
        line.push(b'\n');
        self.0.write_all(&line).await?;
        self.receive().await
    }

    async fn receive(&mut self) -> Result<Value> {
        let mut line = Vec::new();
        if self.0.read_until(b'\n', &mut line).await? == 0 {
            return Err("a member of rs2p has ended".into());
        }
        let reply: Value = serde_json::from_slice(&line)?;
        match reply["error"].as_str() {
            Some(error) => Err(format!("rs2p: {error}").into()),
            None => Ok(reply),
        }
    }
}

impl Client for Control {
    async fn set(&mut self, key: &str, value: &str) -> Result<()> {
        self.ask(&["set", key, value]).await.map(drop)
    }

    async fn get(&mut self, key: &str) -> Result<Option<String>> {
        Ok(self.ask(&["get", key]).await?["value"].as_str().map(Into::into))
    }

    async fn set_expiring(&mut self, key: &str, value: &str) -> Result<()> {
        self.ask(&["set", key, value, "--expire=1h"]).await.map(drop)
    }

    async fn swap(&mut self, key: &str, expected: &str, value: &str) -> Result<()> {
        self.ask(&["cas", key, expected, value]).await.map(drop)
    }

    async fn delete(&mut self, key: &str) -> Result<()> {
        self.ask(&["del", key]).await.map(drop)
    }

    async fn list(&mut self, prefix: &str) -> Result<usize> {
        Ok(self.ask(&["ls", prefix]).await?["keys"].as_array().map_or(0, Vec::len))
    }

    async fn watch(mut self, prefix: &str) -> Result<impl AsyncFnMut() -> Result<()>> {
        self.ask(&["watch", prefix]).await?;
        Ok(async move || {
            while self.receive().await?["event"] != "update" {}
            Ok(())
        })
    }
}

const KEY: &str = "network.key";
