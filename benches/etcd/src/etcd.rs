//! Three members of etcd without TLS, and clients of their gRPC service `etcdserverpb.KV`.

use std::env;
use std::net::SocketAddr;
use std::path::PathBuf;

use bytes::{BufMut as _, Bytes};
use h2::client::SendRequest;
use http::Request;
use tokio::net::TcpStream;

use crate::Result;
use crate::load::{Client, Store};
use crate::servers::{MEMBERS, Servers, command, free_addresses};

pub(crate) struct Etcd {
    servers: Servers,
    version: String,
    /// The clients of a member share one connection, as those of etcd's own library do.
    channels: Vec<Channel>,
}

#[derive(Clone)]
pub(crate) struct Channel {
    address: SocketAddr,
    requests: SendRequest<Bytes>,
}

impl Etcd {
    /// Returns when every member accepts writes.
    pub(crate) async fn start() -> Result<Self> {
        let program = env::var_os("ETCD_BIN").map_or_else(|| "etcd".into(), PathBuf::from);
        let version = command(&program, "ETCD_").arg("--version").output().map_err(|error| {
            format!(
                "{} cannot be started: {error}. Install etcd (Debian: etcd-server, conda-forge: etcd), \
                 or name the program in ETCD_BIN",
                program.display()
            )
        })?;
        let version = String::from_utf8_lossy(&version.stdout);
        let version = version.lines().next().unwrap_or("etcd").replace(" Version:", "");
        let addresses = free_addresses(2 * MEMBERS)?;
        let (peers, fronts) = addresses.split_at(MEMBERS);
        let cluster = peers.iter().enumerate().map(|(member, it)| format!("m{member}=http://{it}"));
        let cluster = cluster.collect::<Vec<_>>().join(",");
        let mut servers = Servers::new()?;
        for (member, (peer, front)) in peers.iter().zip(fronts).enumerate() {
            let mut command = command(&program, "ETCD_");
            command.arg("--data-dir").arg(servers.home(member)).args([
                format!("--name=m{member}"),
                format!("--initial-cluster={cluster}"),
                format!("--listen-peer-urls=http://{peer}"),
                format!("--initial-advertise-peer-urls=http://{peer}"),
                format!("--listen-client-urls=http://{front}"),
                format!("--advertise-client-urls=http://{front}"),
            ]);
            servers.spawn(&mut command)?;
        }
        let mut channels = Vec::new();
        for front in fronts {
            channels.push(servers.wait_for(async || Channel::open(*front).await).await?);
        }
        Ok(Self { servers, version, channels })
    }

    pub(crate) fn version(&self) -> &str {
        &self.version
    }
}

impl Store for Etcd {
    type Client = Channel;

    fn servers(&self) -> &Servers {
        &self.servers
    }

    async fn connect(&self, member: usize) -> Result<Channel> {
        Ok(self.channels[member].clone())
    }
}

impl Channel {
    async fn open(address: SocketAddr) -> Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (requests, connection) = h2::client::handshake(stream).await?;
        tokio::spawn(connection);
        let mut channel = Self { address, requests };
        channel.set("probe", "-").await?;
        Ok(channel)
    }

    /// A unary call whose request consists of these byte fields, numbered from 1.
    async fn call(&mut self, method: &str, fields: &[&str]) -> Result<Vec<u8>> {
        let mut message = Vec::new();
        for (number, field) in (1..).zip(fields) {
            put_varint(&mut message, number << 3 | BYTES);
            put_varint(&mut message, field.len());
            message.put_slice(field.as_bytes());
        }
        let frame = [&[0][..], &u32::try_from(message.len())?.to_be_bytes(), &message].concat();
        let request = Request::post(format!("http://{}/etcdserverpb.KV/{method}", self.address))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())?;
        let mut requests = self.requests.clone().ready().await?;
        let (response, mut body) = requests.send_request(request, false)?;
        body.send_data(frame.into(), true)?;
        let (head, mut body) = response.await?.into_parts();
        let mut frame = Vec::new();
        while let Some(data) = body.data().await.transpose()? {
            body.flow_control().release_capacity(data.len())?;
            frame.put_slice(&data);
        }
        // A response without a message has its status in the head.
        let status = body.trailers().await?.unwrap_or(head.headers);
        if status.get("grpc-status").is_none_or(|code| code != "0") {
            return Err(format!("etcd: {method} has failed: {status:?}").into());
        }
        Ok(frame.get(5..).unwrap_or_default().to_vec())
    }
}

impl Client for Channel {
    async fn set(&mut self, key: &str, value: &str) -> Result<()> {
        self.call("Put", &[key, value]).await.map(drop)
    }

    async fn get(&mut self, key: &str) -> Result<Option<String>> {
        let response = self.call("Range", &[key]).await?;
        // `RangeResponse.kvs`, and `KeyValue.value`.
        let value = field(&response, 2).and_then(|pair| field(pair, 5));
        Ok(value.map(|value| String::from_utf8_lossy(value).into()))
    }
}

/// The first byte field with this number, in a protobuf message of integers and byte fields.
fn field(mut message: &[u8], number: usize) -> Option<&[u8]> {
    loop {
        let (tag, value) = (take_varint(&mut message)?, take_varint(&mut message)?);
        if tag & 7 == BYTES as u64 {
            let bytes = message.split_off(..usize::try_from(value).ok()?)?;
            if tag >> 3 == number as u64 {
                return Some(bytes);
            }
        }
    }
}

fn put_varint(message: &mut Vec<u8>, mut number: usize) {
    while number >= 0x80 {
        message.push(number as u8 | 0x80);
        number >>= 7;
    }
    message.push(number as u8);
}

fn take_varint(message: &mut &[u8]) -> Option<u64> {
    let last = message.iter().position(|byte| *byte < 0x80)?;
    let bytes = message.split_off(..=last)?;
    Some(bytes.iter().rev().fold(0, |number, byte| number << 7 | u64::from(byte & 0x7f)))
}

/// The wire type of byte fields.
const BYTES: usize = 2;
