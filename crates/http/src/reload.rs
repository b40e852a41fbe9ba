//! Follows the files of the tokens and of the certificate, and reports what is wrong with them.

use std::sync::Arc;
use std::time::Duration;

use rs2p_host::node::host::Host;
use tokio_rustls::rustls::pki_types::UnixTime;

use crate::tls::Certificate;
use crate::token::Token;

/// Runs until it is dropped.
pub(crate) async fn run(host: Arc<Host>, token: Arc<Token>, tls: Option<Arc<Certificate>>) {
    metrics::describe_gauge!(
        EXPIRY,
        "When the certificate expires, in seconds since 1970; 0 without one."
    );
    metrics::gauge!(EXPIRY).set(0);
    if tls.is_some() {
        metrics::describe_gauge!(LIFETIME, "Time from the start to the end of the certificate.");
    }
    loop {
        let (token, tls) = (token.clone(), tls.clone());
        let reload = move || {
            let of_certificate = tls.as_deref().map(reload_certificate).unwrap_or_default();
            Vec::from_iter([token.reload().err()].into_iter().chain(of_certificate).flatten())
        };
        let warnings = tokio::task::spawn_blocking(reload).await.unwrap_or_default();
        let before = host.http_warnings.send_replace(warnings.clone());
        for warning in warnings.iter().filter(|it| !before.contains(it)) {
            tracing::warn!("{warning}");
        }
        tokio::time::sleep(EVERY).await;
    }
}

/// Returns the warnings about its files, and about the certificate in use.
fn reload_certificate(tls: &Certificate) -> [Option<String>; 2] {
    let error = tls.reload().err();
    let chain = tls.chain();
    let validity = chain.first_to_end();
    metrics::gauge!(LIFETIME).set(validity.lifetime() as f64);
    metrics::gauge!(EXPIRY).set(validity.end as f64);
    let warning = chain.warning(UnixTime::now().as_secs());
    [
        error.map(|it| format!("{}. The node keeps what it has read before", it.text)),
        warning.map(|it| format!("in --http-cert, {it}: replace its files")),
    ]
}

const EVERY: Duration = Duration::from_secs(2);
const LIFETIME: &str = "rs2p_http_certificate_lifetime_seconds";
const EXPIRY: &str = "rs2p_http_certificate_expiry_seconds";
