//! The certificate of `--http-cert` and `--http-key`.

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::{self, PemObject as _};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::config::http::HttpOptions;
use crate::config::key_file::{Exposure, exposure};
use crate::model::error::Error;

/// `None` if the options ask for plain HTTP.
pub(super) fn acceptor(options: &HttpOptions) -> Result<Option<TlsAcceptor>, Error> {
    // clap cannot check this, because one of them may come from a variable or a file.
    let (cert, key) = match (&options.http_cert, &options.http_key) {
        (None, None) => return Ok(None),
        (Some(cert), Some(key)) => (cert, key),
        _ => return Err(Error::usage("TLS needs both --http-cert and --http-key")),
    };
    let chain = CertificateDer::pem_file_iter(cert)
        .and_then(Iterator::collect::<Result<Vec<_>, _>>)
        .and_then(|chain| if chain.is_empty() { Err(pem::Error::NoItemsFound) } else { Ok(chain) })
        .map_err(|error| unusable("--http-cert", cert, error, "a certificate chain in PEM"))?;
    let secret = PrivateKeyDer::from_pem_file(key)
        .map_err(|error| unusable("--http-key", key, error, "an unencrypted private key in PEM"))?;
    if let Some(Exposure { problem, remedy }) = exposure(key) {
        tracing::warn!("{problem}: {remedy}");
    }
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, secret))
        .map_err(|error| unusable("--http-key", key, error, "the key of the first certificate"))?;
    Ok(Some(Arc::new(config).into()))
}

#[expect(deprecated, reason = "links use ring as well, and aws-lc-rs takes long to build")]
pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn unusable(option: &str, path: &Path, error: impl Display, expected: &str) -> Error {
    Error::usage(format!("cannot use {option} {}: {error}. Expected {expected}", path.display()))
}
