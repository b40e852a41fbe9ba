//! Follows the files of the tokens and of the certificate, and reports what is wrong with them.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use super::tls::Certificate;
use super::token::Token;
use crate::node::host::Host;

/// Runs until it is dropped.
pub(super) async fn run(host: Arc<Host>, token: Arc<Token>, tls: Option<Arc<Certificate>>) {
    metrics::describe_gauge!(
        EXPIRY,
        "When the certificate expires, in seconds since 1970; 0 without one."
    );
    loop {
        let expiry = tls.as_ref().and_then(|it| it.expiry());
        metrics::gauge!(EXPIRY).set(expiry.unwrap_or(0) as f64);
        let (token, tls) = (token.clone(), tls.clone());
        let reload = move || [token.reload().err(), tls.and_then(|it| it.reload().err())];
        let errors = tokio::task::spawn_blocking(reload).await.unwrap_or_default();
        let warnings = errors
            .iter()
            .flatten()
            .map(|it| format!("{}. The node keeps what it has read before", it.text));
        let warnings: Vec<_> = warnings.chain(expiry.and_then(warn_of_expiry)).collect();
        let before = host.http_warnings.send_replace(warnings.clone());
        for warning in warnings.iter().filter(|it| !before.contains(it)) {
            tracing::warn!("{warning}");
        }
        tokio::time::sleep(EVERY).await;
    }
}

fn warn_of_expiry(seconds: u64) -> Option<String> {
    let end = Duration::from_secs(seconds);
    (end < UNIX_EPOCH.elapsed().ok()? + NOTICE).then(|| {
        let time = humantime::format_rfc3339_seconds(UNIX_EPOCH + end);
        format!("the certificate of --http-cert expires at {time}: replace its files")
    })
}

const EVERY: Duration = Duration::from_secs(2);
const NOTICE: Duration = Duration::from_secs(7 * 86_400);
const EXPIRY: &str = "rs2p_http_certificate_expiry_seconds";
