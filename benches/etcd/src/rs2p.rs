//! Three members of `rs2p chord` with a key, stores and consistency, and clients of their control sockets.

use std::{env, path};

use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;

use crate::Result;
use crate::load::{Client, Store};
use crate::servers::{MEMBERS, Servers, free_addresses};

pub(crate) struct Rs2p(Servers);

pub(crate) struct Control(BufReader<UnixStream>);

impl Rs2p {
    /// Returns when every range has three replicas.
    pub(crate) async fn start() -> Result<Self> {
        // The members run in another directory.
        let program = env::var_os("RS2P_BIN").map_or_else(|| Ok("rs2p".into()), path::absolute)?;
        let mut servers = Servers::new()?;
        let directory = servers.directory().to_owned();
        let rs2p = || rs2p_testkit::rs2p(&program, &directory, &[]);
        let key = directory.join("network.key");
        let created = rs2p().args(["network", "new"]).arg(&key).output().map_err(|error| {
            format!("{} cannot be started: {error}. RS2P_BIN names the program", program.display())
        })?;
        if !created.status.success() {
            return Err(String::from_utf8_lossy(&created.stderr).into());
        }
        let addresses = free_addresses(MEMBERS)?;
        for (member, address) in addresses.iter().enumerate() {
            let mut command = rs2p();
            command.env("XDG_DATA_HOME", servers.home(member));
            command.args(["chord", "--quiet", "--partition", "consistency", "--key"]).arg(&key);
            command.args([format!("--name=m{member}"), format!("--listen={address}")]);
            command.args(addresses[..member].iter().map(|seed| format!("--connect={seed}")));
            servers.spawn(&mut command)?;
        }
        let ring = Self(servers);
        ring.0.wait_for(async || ring.probe().await).await?;
        Ok(ring)
    }

    async fn probe(&self) -> Result<()> {
        for member in 0..MEMBERS {
            let mut client = self.connect(member).await?;
            let status = client.ask(&["status"]).await?["chord"].take();
            if status["replicas"].as_array().is_none_or(|replicas| replicas.len() < MEMBERS) {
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
