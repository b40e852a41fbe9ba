//! The certificates that a client accepts: those of its authorities, and those that it was given.
//!
//! `openssl req -x509` marks its certificate as an authority, which rustls accepts from no server.

use std::path::Path;
use std::sync::Arc;

use rs2p_control::error::Error as Failure;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

/// Trusts the authorities in a file, which `read` returns as PEM, or else those of the system.
#[expect(deprecated, reason = "nodes use this provider too, and the other one takes long to build")]
pub(super) fn connector(
    authorities: Option<&Path>,
    read: fn(&Path) -> Result<Vec<u8>, String>,
) -> Result<TlsConnector, Failure> {
    let (mut roots, mut given) = (RootCertStore::empty(), Vec::new());
    if let Some(path) = authorities {
        let wrong = |reason: &dyn std::fmt::Display| {
            Failure::usage(format!("cannot use --ca {}: {reason}", path.display()))
        };
        let pem = read(path).map_err(|it| wrong(&it))?;
        for certificate in CertificateDer::pem_slice_iter(&pem) {
            let certificate = certificate.map_err(|it| wrong(&it))?;
            given.push(certificate.clone());
            roots.add(certificate).map_err(|it| wrong(&it))?;
        }
        if roots.is_empty() {
            return Err(wrong(&"it contains no certificate in PEM format"));
        }
    } else {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    }
    let usual =
        WebPkiServerVerifier::builder_with_provider(roots.into(), ring::default_provider().into());
    let usual = usual.build().map_err(|_| {
        Failure::failed("this system trusts no certificate authority: give one with --ca FILE")
    })?;
    let config = ClientConfig::builder_with_provider(ring::default_provider().into())
        .with_safe_default_protocol_versions()
        .map_err(Failure::failed)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Trust { usual, given }))
        .with_no_client_auth();
    Ok(Arc::new(config).into())
}

#[derive(Debug)]
struct Trust {
    usual: Arc<WebPkiServerVerifier>,
    given: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        cert: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.usual.verify_server_cert(cert, chain, name, ocsp, now) {
            // The dates are checked before that mark, and have errors of their own.
            Err(Error::InvalidCertificate(CertificateError::Other(_)))
                if self.given.iter().any(|it| it == cert) => {}
            result => return result,
        }
        match verify_server_name(&ParsedCertificate::try_from(cert)?, name) {
            // By default, openssl writes no names. The certificate alone then identifies the server.
            Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext {
                presented,
                ..
            })) if presented.is_empty() => {}
            result => result?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls12_signature(message, cert, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls13_signature(message, cert, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}
