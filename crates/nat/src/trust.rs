//! Which certificates a node accepts from relays, proxies and name servers. Links do not depend on them.

use std::sync::Arc;

use iroh::RelayUrl;
use iroh::tls::CaTlsConfig;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{DigitallySignedStruct, Error, SignatureScheme};

/// The system's authorities, and iroh's built-in ones for systems without any.
pub(crate) fn authorities(relay: Option<&RelayUrl>, proxy: Option<&RelayUrl>) -> CaTlsConfig {
    let roots =
        CaTlsConfig::embedded().with_extra_roots(rustls_native_certs::load_native_certs().certs);
    let tls_proxy = proxy.filter(|it| it.scheme() == "https").and_then(|it| it.host_str());
    let plain = relay.filter(|it| it.scheme() == "http").and_then(|it| it.host_str());
    let Some(host) = plain.filter(|host| Some(*host) != tls_proxy).map(str::to_owned) else {
        return roots;
    };
    CaTlsConfig::custom_server_cert_verifier(Arc::new(move |provider| {
        Ok(Arc::new(PlainRelay {
            host: host.clone(),
            others: roots.server_cert_verifier(provider)?,
        }))
    }))
}

/// Accepts any certificate from a relay at an `http://` URL, which is unauthenticated by its user's choice.
///
/// A node learns its public address from the relay over QUIC, which cannot do without a certificate. A forged
/// address only makes peers send handshakes that fail.
#[derive(Debug)]
struct PlainRelay {
    host: String,
    others: Arc<dyn ServerCertVerifier>,
}

impl ServerCertVerifier for PlainRelay {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if name.to_str() == self.host.trim_matches(['[', ']']) {
            return Ok(ServerCertVerified::assertion());
        }
        self.others.verify_server_cert(certificate, chain, name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.others.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.others.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.others.supported_verify_schemes()
    }
}
