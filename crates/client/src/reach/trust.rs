//! The certificates that a client accepts: those of its authorities, and those that it was given.
//!
//! It follows OpenSSL, on which the other clients run, where rustls differs: a given certificate can be the
//! server's own, and it counts only within its dates.

use std::path::Path;
use std::sync::{Arc, LazyLock};

use rs2p_control::error::Error as Failure;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::{self, PemObject as _};
use tokio_rustls::rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime,
};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

use super::ecdsa;
use super::refusal::{self, LapsedAuthority};

/// Why a PEM file cannot be read. The texts of rustls show a broken line as a list of numbers.
pub fn pem_fault(error: &pem::Error) -> String {
    match error {
        pem::Error::MissingSectionEnd { .. } => "it is cut off before its line -----END".to_owned(),
        pem::Error::IllegalSectionStart { .. } => "its line -----BEGIN is broken".to_owned(),
        other => other.to_string(),
    }
}

/// Trusts the authorities in a file, which `read` returns as PEM, or else those of the system.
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
            let certificate = certificate.map_err(|it| wrong(&pem_fault(&it)))?;
            given.push(certificate.clone());
            roots.add(certificate).map_err(|it| wrong(&it))?;
        }
        if roots.is_empty() {
            return Err(wrong(&"it contains no certificate in PEM format"));
        }
    } else {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    }
    let usual = verifier(roots).ok_or_else(|| {
        Failure::failed("this system trusts no certificate authority: give one with --ca FILE")
    })?;
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(Failure::failed)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Trust { usual, given }))
        .with_no_client_auth();
    Ok(Arc::new(config).into())
}

/// `None` without roots.
fn verifier(roots: RootCertStore) -> Option<Arc<WebPkiServerVerifier>> {
    WebPkiServerVerifier::builder_with_provider(roots.into(), provider()).build().ok()
}

#[expect(deprecated, reason = "nodes use this provider too, and the other one takes long to build")]
fn provider() -> Arc<CryptoProvider> {
    static ALGORITHMS: LazyLock<Vec<&dyn SignatureVerificationAlgorithm>> = LazyLock::new(|| {
        [ring::default_provider().signature_verification_algorithms.all, &ecdsa::ALGORITHMS]
            .concat()
    });
    let mut provider = ring::default_provider();
    provider.signature_verification_algorithms.all = &ALGORITHMS;
    provider.into()
}

#[derive(Debug)]
struct Trust {
    usual: Arc<WebPkiServerVerifier>,
    given: Vec<CertificateDer<'static>>,
}

impl Trust {
    /// What is wrong with the dates of one certificate. rustls checks them before all else.
    fn lapse(
        &self,
        cert: &CertificateDer<'_>,
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Option<String> {
        match self.usual.verify_server_cert(cert, &[], name, &[], now) {
            Err(Error::InvalidCertificate(fault)) => refusal::dates(&fault),
            _ => None,
        }
    }

    /// Fails if only a given authority that is outside its dates vouches for a chain.
    fn check_given_dates(
        &self,
        cert: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let (mut current, mut lapse) = (RootCertStore::empty(), None);
        for authority in &self.given {
            match self.lapse(authority, name, now) {
                Some(dates) => lapse = Some(dates),
                None => current.add(authority.clone())?,
            }
        }
        let Some(dates) = lapse else { return Ok(()) };
        match verifier(current).map(|rest| rest.verify_server_cert(cert, chain, name, &[], now)) {
            Some(Ok(_)) => Ok(()),
            _ => Err(LapsedAuthority::Given(dates).into()),
        }
    }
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
        let fault = match self.usual.verify_server_cert(cert, chain, name, ocsp, now) {
            Ok(verified) => {
                return self.check_given_dates(cert, chain, name, now).map(|()| verified);
            }
            Err(Error::InvalidCertificate(fault)) => fault,
            Err(error) => return Err(error),
        };
        let is_for_others = matches!(fault, CertificateError::InvalidPurposeContext { .. });
        if is_for_others || self.lapse(cert, name, now).is_some() {
            return Err(fault.into());
        }
        // A given certificate needs no issuer. It may also be marked as an authority, as by `openssl req -x509`.
        if self.given.iter().any(|given| given == cert) {
            return check_name_of_given(cert, name).map(|()| ServerCertVerified::assertion());
        }
        match refusal::dates(&fault) {
            Some(dates) => Err(LapsedAuthority::InChain(dates).into()),
            None => Err(fault.into()),
        }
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

fn check_name_of_given(cert: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<(), Error> {
    match verify_server_name(&ParsedCertificate::try_from(cert)?, name) {
        // By default, openssl writes no names. The certificate alone then identifies the server.
        Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext {
            presented,
            ..
        })) if presented.is_empty() => Ok(()),
        result => result,
    }
}
