//! The dates and names of a certificate, as far as rustls reveals them.

use std::time::{Duration, UNIX_EPOCH};

use tokio_rustls::rustls::CertificateError::{
    ExpiredContext, NotValidForNameContext, NotValidYetContext,
};
use tokio_rustls::rustls::Error::InvalidCertificate;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;

/// In seconds since 1970.
#[derive(Clone, Copy)]
pub(crate) struct Validity {
    start: u64,
    pub(crate) end: u64,
}

impl Validity {
    /// rustls names each date only in the error for a time beyond it. Invalid dates count as 1970.
    pub(crate) fn of(certificate: &ParsedCertificate<'_>) -> Self {
        let [start, end] = [Duration::ZERO, Duration::MAX].map(|time| {
            let (roots, time) = (RootCertStore::empty(), UnixTime::since_unix_epoch(time));
            match verify_server_cert_signed_by_trust_anchor(certificate, &roots, &[], time, &[]) {
                Err(InvalidCertificate(
                    NotValidYetContext { not_before: date, .. }
                    | ExpiredContext { not_after: date, .. },
                )) => date.as_secs(),
                _ => 0,
            }
        });
        Self { start, end }
    }

    pub(crate) fn lifetime(self) -> u64 {
        self.end.saturating_sub(self.start)
    }

    /// Why clients refuse the certificate at this time.
    pub(crate) fn fault(self, now: u64) -> Option<String> {
        if now < self.start {
            return Some(format!("is not valid before {}", date(self.start)));
        }
        (now > self.end).then(|| format!("has expired at {}", date(self.end)))
    }

    /// Also for an end that is near. Automatic renewal is usually due with a third of the lifetime left.
    /// `deploy/prometheus/alerts.yml` has the same rule.
    pub(crate) fn warning(self, now: u64) -> Option<String> {
        let is_near = self.end < now + WEEK.min(self.lifetime() / 4);
        self.fault(now).or_else(|| is_near.then(|| format!("expires at {}", date(self.end))))
    }
}

/// Whether a certificate is for this host. Its common name counts only if it has no alternative names.
pub(crate) fn has_name(certificate: &CertificateDer<'_>, host: &str) -> bool {
    let (Ok(parsed), Ok(name)) =
        (ParsedCertificate::try_from(certificate), ServerName::try_from(host))
    else {
        return false;
    };
    match verify_server_name(&parsed, &name) {
        Err(InvalidCertificate(NotValidForNameContext { presented, .. }))
            if presented.is_empty() =>
        {
            common_name(certificate).is_some_and(|it| it.eq_ignore_ascii_case(host.as_bytes()))
        }
        result => result.is_ok(),
    }
}

fn common_name(certificate: &CertificateDer<'_>) -> Option<Vec<u8>> {
    /// The object identifier 2.5.4.3 in DER. A string of at most 64 characters follows.
    const ID: [u8; 5] = [6, 3, 0x55, 4, 3];
    let mut store = RootCertStore::empty();
    store.add(certificate.clone()).ok()?;
    let subject = &store.roots.first()?.subject;
    let at = subject.windows(ID.len()).position(|it| it == ID)?;
    let ([_tag, length], text) = subject[at + ID.len()..].split_first_chunk()?;
    text.get(..usize::from(*length)).map(Vec::from)
}

fn date(seconds: u64) -> humantime::Rfc3339Timestamp {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(seconds))
}

const WEEK: u64 = 7 * 86_400;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_begins_a_quarter_of_the_lifetime_and_at_most_a_week_before_the_end() {
        for (hours, notice) in [(24, 6), (6 * 24, 36), (90 * 24, 7 * 24)] {
            let validity = Validity { start: WEEK, end: WEEK + hours * 3_600 };
            let last_quiet = validity.end - notice * 3_600;
            let times = [WEEK - 1, WEEK, last_quiet, last_quiet + 1];
            assert_eq!(times.map(|it| validity.warning(it).is_some()), [true, false, false, true]);
        }
    }

    #[test]
    fn the_common_name_counts_only_without_other_names() {
        let names = |others: &[String]| {
            let mut params = rcgen::CertificateParams::new(others).unwrap();
            params.distinguished_name.push(rcgen::DnType::CommonName, "own.test");
            let issued = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
            ["Own.test", "a.ring.test", "own", "ring.test"].map(|it| has_name(issued.der(), it))
        };
        assert_eq!(names(&[]), [true, false, false, false]);
        assert_eq!(names(&["*.ring.test".into()]), [false, true, false, false]);
    }
}
