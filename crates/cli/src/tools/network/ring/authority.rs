//! The certificate authority of a ring. Applications trust it, so the members' certificate can change.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use pem::Pem;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use rs2p_control::text;
use sha2::{Digest as _, Sha256};
use x509_parser::parse_x509_certificate;
use x509_parser::x509::X509Name;

pub(super) struct Authority {
    key: KeyPair,
    /// In PEM.
    pub(super) certificate: String,
}

/// A certificate for the members.
pub(super) struct Issued {
    /// In PEM, followed by that of the authority.
    pub(super) chain: String,
    pub(super) secret: String,
    pub(super) end: SystemTime,
}

impl Authority {
    pub(super) fn generate() -> Result<Self, rcgen::Error> {
        let key = KeyPair::generate()?;
        let certificate = parameters(&key).self_signed(&key)?.pem();
        Ok(Self { key, certificate })
    }

    /// `None` unless the secret is that of one of the `trusted` certificates.
    pub(super) fn read(secret: &str, trusted: &str) -> Option<Self> {
        let key = KeyPair::try_from(blocks(SECRET, secret).first()?.contents()).ok()?;
        let is_own = |block: &&Pem| {
            parse_x509_certificate(block.contents()).is_ok_and(|(_, certificate)| {
                *certificate.public_key().subject_public_key.data == *key.public_key_raw()
                    && common_name(certificate.subject()) == name(&key)
            })
        };
        let certificate = pem::encode(blocks(CERTIFICATE, trusted).iter().find(is_own)?);
        Some(Self { key, certificate })
    }

    pub(super) fn secret(&self) -> String {
        self.key.serialize_pem()
    }

    /// A certificate for a year, with a new key.
    pub(super) fn issue(&self, names: &[String]) -> Result<Issued, rcgen::Error> {
        let mut params = with_lifetime(CertificateParams::new(names)?, YEAR);
        params.distinguished_name.push(DnType::CommonName, "rs2p member");
        // Strict clients, such as Python from 3.13 on, demand the identifiers of both keys.
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let key = KeyPair::generate()?;
        let issued = params.signed_by(&key, &Issuer::new(parameters(&self.key), &self.key))?;
        Ok(Issued {
            chain: issued.pem() + &self.certificate,
            secret: key.serialize_pem(),
            end: params.not_after.into(),
        })
    }
}

/// Whether the operator has put this certificate of another authority in place of the issued one.
pub(super) fn is_foreign(chain: &str, trusted: &str) -> bool {
    let Some(first) = blocks(CERTIFICATE, chain).into_iter().next() else { return false };
    let issuer = issuer(&first);
    // 0.1.3 has written one self-signed certificate to both files.
    let is_of_release =
        issuer.starts_with("rs2p 1") && blocks(CERTIFICATE, trusted).contains(&first);
    !is_of_release && !issuer.starts_with(NAME)
}

/// Whether one of these certificates is that of a ring's authority.
pub(super) fn is_among(trusted: &str) -> bool {
    blocks(CERTIFICATE, trusted).iter().any(|block| issuer(block).starts_with(NAME))
}

/// All but the dates follow from the key, so that the key alone can issue.
fn parameters(key: &KeyPair) -> CertificateParams {
    // Its end would change a file of each application.
    let mut params = with_lifetime(CertificateParams::default(), 100 * YEAR);
    params.distinguished_name.push(DnType::CommonName, name(key));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

/// A client that trusts several authorities looks them up by their names.
fn name(key: &KeyPair) -> String {
    format!("{NAME}{}", hex::encode(&Sha256::digest(key.public_key_raw())[..8]))
}

fn with_lifetime(mut params: CertificateParams, lifetime: Duration) -> CertificateParams {
    let now = rcgen::date_time_ymd(1970, 1, 1) + UNIX_EPOCH.elapsed().unwrap_or_default();
    // The clock of a client can be behind.
    (params.not_before, params.not_after) = (now - DAY, now + lifetime);
    params
}

/// The PEM blocks with this label. A damaged one hides no other.
fn blocks(label: &str, text: &str) -> Vec<Pem> {
    let text: String = text::lines(text).flat_map(|line| [line, "\n"]).collect();
    let end = format!("-----END {label}-----");
    let parts = text.split_inclusive(&end).filter_map(|part| pem::parse_many(part).ok());
    parts.flatten().filter(|block| block.tag() == label).collect()
}

/// The common name of a certificate's issuer; empty if it has none.
fn issuer(block: &Pem) -> String {
    match parse_x509_certificate(block.contents()) {
        Ok((_, certificate)) => common_name(certificate.issuer()).to_owned(),
        Err(_) => String::new(),
    }
}

fn common_name<'a>(name: &'a X509Name<'_>) -> &'a str {
    name.iter_common_name().find_map(|attribute| attribute.as_str().ok()).unwrap_or_default()
}

const NAME: &str = "rs2p authority ";
const CERTIFICATE: &str = "CERTIFICATE";
const SECRET: &str = "PRIVATE KEY";
const DAY: Duration = Duration::from_secs(86_400);
const YEAR: Duration = DAY.saturating_mul(365);
