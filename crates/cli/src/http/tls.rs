//! The certificate of `--http-cert` and `--http-key`.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::CertificateError::ExpiredContext;
use tokio_rustls::rustls::Error::InvalidCertificate;
use tokio_rustls::rustls::client::verify_server_cert_signed_by_trust_anchor;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::{self, PemObject as _};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

use crate::config::http::HttpOptions;
use crate::config::key_file::{Exposure, exposure};
use crate::model::error::Error;

pub(super) struct Certificate {
    files: [PathBuf; 2],
    current: watch::Sender<Loaded>,
}

struct Loaded {
    chain: Vec<CertificateDer<'static>>,
    acceptor: TlsAcceptor,
}

impl Certificate {
    /// `None` if the options ask for plain HTTP.
    pub(super) fn open(options: &HttpOptions) -> Result<Option<Self>, Error> {
        // clap cannot check this, because one of them may come from a variable or a file.
        let (cert, key) = match (&options.http_cert, &options.http_key) {
            (None, None) => return Ok(None),
            (Some(cert), Some(key)) => (cert, key),
            _ => return Err(Error::usage("TLS needs both --http-cert and --http-key")),
        };
        let current = watch::Sender::new(load(read_chain(cert)?, key)?);
        if let Some(Exposure { problem, remedy }) = exposure(key) {
            tracing::warn!("{problem}: {remedy}");
        }
        Ok(Some(Self { files: [cert.clone(), key.clone()], current }))
    }

    pub(super) fn acceptor(&self) -> TlsAcceptor {
        self.current.borrow().acceptor.clone()
    }

    pub(super) fn reload(&self) -> Result<(), Error> {
        let [cert, key] = &self.files;
        let chain = read_chain(cert)?;
        if chain != self.current.borrow().chain {
            self.current.send_replace(load(chain, key)?);
        }
        Ok(())
    }

    /// The end of its validity, in seconds since 1970. rustls names it only in the error for a later time.
    pub(super) fn expiry(&self) -> Option<u64> {
        let current = self.current.borrow();
        let parsed = ParsedCertificate::try_from(current.chain.first()?).ok()?;
        let never = UnixTime::since_unix_epoch(Duration::MAX);
        match verify_server_cert_signed_by_trust_anchor(
            &parsed,
            &RootCertStore::empty(),
            &[],
            never,
            &[],
        ) {
            Err(InvalidCertificate(ExpiredContext { not_after, .. })) => Some(not_after.as_secs()),
            _ => None,
        }
    }
}

fn read_chain(cert: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    CertificateDer::pem_file_iter(cert)
        .and_then(Iterator::collect::<Result<Vec<_>, _>>)
        .and_then(|chain| if chain.is_empty() { Err(pem::Error::NoItemsFound) } else { Ok(chain) })
        .map_err(|error| unusable("--http-cert", cert, error, "a certificate chain in PEM"))
}

fn load(chain: Vec<CertificateDer<'static>>, key: &Path) -> Result<Loaded, Error> {
    let secret = PrivateKeyDer::from_pem_file(key)
        .map_err(|error| unusable("--http-key", key, error, "an unencrypted private key in PEM"))?;

    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain.clone(), secret))
        .map_err(|error| unusable("--http-key", key, error, "the key of the first certificate"))?;
    Ok(Loaded { chain, acceptor: Arc::new(config).into() })
}

#[expect(deprecated, reason = "links use ring as well, and aws-lc-rs takes long to build")]
pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn unusable(option: &str, path: &Path, error: impl Display, expected: &str) -> Error {
    Error::usage(format!("cannot use {option} {}: {error}. Expected {expected}", path.display()))
}
