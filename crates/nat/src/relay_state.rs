//! Notices that a node has no relay, and finds out why.

use std::io;
use std::time::Duration;

use iroh::endpoint::RelayStatus;
use iroh::{Endpoint, RelayUrl, SecretKey, Watcher as _};
use iroh_relay::client::{ClientBuilder, ConnectError, DialError};
use tokio::time::{sleep, timeout};

/// The way of a node to its relay, or to one of the public ones.
pub(crate) struct Route<'a> {
    pub(crate) endpoint: &'a Endpoint,
    pub(crate) relay: RelayUrl,
    pub(crate) proxy: io::Result<Option<RelayUrl>>,
}

impl Route<'_> {
    /// Reports each failure, and `None` when a relay has accepted the node.
    pub(crate) async fn watch(&self, report: &(dyn Fn(Option<String>) + Sync)) {
        metrics::describe_gauge!(FAILING, "1 for the cause for which the relay is unusable.");
        let mut status = self.endpoint.home_relay_status();
        measure(None);
        loop {
            tokio::select! {
                () = self.endpoint.online() => {}
                () = self.report_failures(report) => {}
            }
            measure(None);
            report(None);
            while status.get().iter().any(RelayStatus::is_connected) {
                if status.updated().await.is_err() {
                    return;
                }
            }
        }
    }

    /// Runs until it is dropped.
    async fn report_failures(&self, report: &(dyn Fn(Option<String>) + Sync)) {
        let relay = self.relay.origin().ascii_serialization();
        let way = match &self.proxy {
            Ok(Some(proxy)) => format!(
                " through the proxy {} (NO_PROXY exempts it)",
                proxy.origin().ascii_serialization()
            ),
            Ok(None) => String::new(),
            Err(error) => format!(" ({error})"),
        };
        sleep(GRACE).await;
        loop {
            let (cause, error) = self.diagnose().await;
            // iroh puts the names of its types among the causes.
            let error =
                Vec::from_iter(error.split(": ").filter(|it| !it.contains("Error::"))).join(": ");
            measure(Some(cause));
            report(Some(format!(
                "{relay}{way}: {error:.300}. Other nodes cannot find this one: {}",
                cause.remedy
            )));
            sleep(REPEAT).await;
        }
    }

    /// iroh only has errors of a relay that has answered its probes, so this makes a connection of its own.
    async fn diagnose(&self) -> (Cause, String) {
        let resolver = match self.endpoint.dns_resolver() {
            Ok(resolver) => resolver.clone(),
            Err(error) => return (Cause::CONNECTION, error.to_string()),
        };
        // With the node's key, it would displace the node's own connection.
        let mut client = ClientBuilder::new(self.relay.clone(), SecretKey::generate(), resolver)
            .tls_client_config(self.endpoint.tls_config().clone());
        if let Ok(Some(proxy)) = &self.proxy {
            client = client.proxy_url(proxy.clone().into());
        }
        let error = match timeout(ATTEMPT, client.connect()).await.map(Result::err) {
            Err(_) => return (Cause::CONNECTION, "it does not answer".to_owned()),
            Ok(None | Some(ConnectError::Handshake { .. })) => return self.refusal().await,
            Ok(Some(error)) => error,
        };
        let cause = match &error {
            ConnectError::Dial { .. } if matches!(self.proxy, Ok(Some(_))) => Cause::PROXY,
            ConnectError::Dial { source: DialError::Dns { .. }, .. } => Cause::NAME,
            ConnectError::Dial { .. } => Cause::CONNECTION,
            ConnectError::Tls { .. } => Cause::TLS,
            _ => Cause::PROTOCOL,
        };
        (cause, format!("{error:#}"))
    }

    /// Why a relay that answers has not accepted the node.
    async fn refusal(&self) -> (Cause, String) {
        let mut status = self.endpoint.home_relay_status();
        let of = |relay: &RelayStatus| match relay.auth_denied_reason() {
            Some(reason) => Some((Cause::DENIED, format!("it denies access: {reason:?}"))),
            None => Some((Cause::CONNECTION, format!("{:#}", relay.last_error()?))),
        };
        let next_error = async {
            loop {
                if let Some(error) = status.get().iter().find_map(of) {
                    return Some(error);
                }
                status.updated().await.ok()?;
            }
        };
        let error = timeout(REPEAT, next_error).await.ok().flatten();
        error.unwrap_or_else(|| {
            (
                Cause::PROTOCOL,
                "it accepts connections, but no probe of /ping has succeeded".to_owned(),
            )
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Cause {
    label: &'static str,
    remedy: &'static str,
}

impl Cause {
    const NAME: Self = Self { label: "name", remedy: "check the URL and the name servers" };
    const CONNECTION: Self = Self {
        label: "connection",
        remedy: "check that the relay runs, and set HTTPS_PROXY if this network needs a proxy",
    };
    const PROXY: Self =
        Self { label: "proxy", remedy: "check that the proxy allows CONNECT to the relay" };
    const TLS: Self = Self {
        label: "tls",
        remedy: "check the relay's certificate, or add its authority to the system's or to SSL_CERT_FILE",
    };
    const PROTOCOL: Self =
        Self { label: "protocol", remedy: "check that the URL leads to a relay of iroh" };
    const DENIED: Self = Self { label: "denied", remedy: "allow this node on the relay" };
    const ALL: [Self; 6] =
        [Self::NAME, Self::CONNECTION, Self::PROXY, Self::TLS, Self::PROTOCOL, Self::DENIED];
}

fn measure(current: Option<Cause>) {
    for cause in Cause::ALL {
        metrics::gauge!(FAILING, "cause" => cause.label).set(u8::from(current == Some(cause)));
    }
}

const FAILING: &str = "rs2p_relay_failing";

/// A node is without a relay for a moment when it starts, or changes its network.
const GRACE: Duration = Duration::from_secs(3);
const ATTEMPT: Duration = Duration::from_secs(5);
const REPEAT: Duration = Duration::from_secs(30);
