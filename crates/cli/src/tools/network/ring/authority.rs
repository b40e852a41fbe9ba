//! The certificate authority of a ring. Applications trust it, so the members' certificate can change.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use sha2::{Digest as _, Sha256};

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
        let certificate = pem(CERTIFICATE, parameters(&key).self_signed(&key)?.der());
        Ok(Self { key, certificate })
    }

    /// `None` unless the secret is that of one of the `trusted` certificates.
    pub(super) fn read(secret: &str, trusted: &str) -> Option<Self> {
        let key = KeyPair::try_from(blocks(SECRET, secret).next()?).ok()?;
        let is_own =
            |der: &Vec<u8>| contains(der, key.public_key_raw()) && contains(der, name(&key));
        let certificate = pem(CERTIFICATE, &blocks(CERTIFICATE, trusted).find(is_own)?);
        Some(Self { key, certificate })
    }

    pub(super) fn secret(&self) -> String {
        pem(SECRET, &self.key.serialize_der())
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
            chain: pem(CERTIFICATE, issued.der()) + &self.certificate,
            secret: pem(SECRET, &key.serialize_der()),
            end: params.not_after.into(),
        })
    }
}

/// Whether the operator has put this certificate of another authority in place of the issued one.
pub(super) fn is_foreign(chain: &str, trusted: &str) -> bool {
    blocks(CERTIFICATE, chain).next().is_some_and(|der| {
        // 0.1.3 has written one self-signed certificate to both files.
        let is_of_release =
            contains(&der, "rs2p 1") && blocks(CERTIFICATE, trusted).any(|other| other == der);
        !is_of_release && !contains(&der, NAME)
    })
}

/// Whether one of these certificates is that of a ring's authority.
pub(super) fn is_among(trusted: &str) -> bool {
    blocks(CERTIFICATE, trusted).any(|der| contains(&der, NAME))
}

/// All but the dates follow from the key, so that issuing needs no parser of certificates.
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

fn pem(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(48).map(|line| BASE64_STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

/// The contents of the PEM blocks with this label.
fn blocks(label: &str, text: &str) -> impl Iterator<Item = Vec<u8>> {
    let begin = format!("-----BEGIN {label}-----");
    let bodies = text.split(&begin).skip(1).filter_map(|rest| rest.split_once("-----END "));
    let decoded = bodies.filter_map(|(body, _)| {
        BASE64_STANDARD.decode(String::from_iter(body.split_whitespace())).ok()
    });
    Vec::from_iter(decoded).into_iter()
}

fn contains(der: &[u8], part: impl AsRef<[u8]>) -> bool {
    der.windows(part.as_ref().len()).any(|window| window == part.as_ref())
}

const NAME: &str = "rs2p authority ";
const CERTIFICATE: &str = "CERTIFICATE";
const SECRET: &str = "PRIVATE KEY";
const DAY: Duration = Duration::from_secs(86_400);
const YEAR: Duration = DAY.saturating_mul(365);
