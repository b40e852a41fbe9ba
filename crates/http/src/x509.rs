//! The dates and names of a certificate.

use std::time::{Duration, UNIX_EPOCH};

use tokio_rustls::rustls::CertificateError::NotValidForNameContext;
use tokio_rustls::rustls::Error::InvalidCertificate;
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::server::ParsedCertificate;
use x509_parser::error::X509Error;
use x509_parser::parse_x509_certificate;
use x509_parser::time::ASN1Time;

/// In seconds since 1970.
#[derive(Clone, Copy)]
pub(crate) struct Validity {
    start: u64,
    pub(crate) end: u64,
}

impl Validity {
    pub(crate) fn of(certificate: &CertificateDer<'_>) -> Result<Self, X509Error> {
        let (_, parsed) = parse_x509_certificate(certificate)?;
        // A date before 1970 is in the past, like 1970 itself.
        let seconds = |time: ASN1Time| time.timestamp().try_into().unwrap_or(0);
        let dates = parsed.validity();
        Ok(Self { start: seconds(dates.not_before), end: seconds(dates.not_after) })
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
            common_name(certificate).is_some_and(|it| it.eq_ignore_ascii_case(host))
        }
        result => result.is_ok(),
    }
}

fn common_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    Some(parsed.subject().iter_common_name().next()?.as_str().ok()?.to_owned())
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
    fn dates_are_read_in_the_forms_before_and_after_2050() {
        let mut params = rcgen::CertificateParams::default();
        [params.not_before, params.not_after] =
            [2020, 2060].map(|year| rcgen::date_time_ymd(year, 1, 1));
        let issued = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
        let validity = Validity::of(issued.der()).unwrap();
        assert_eq!([validity.start, validity.end], [1_577_836_800, 2_840_140_800]);

        let mut damaged = issued.der().to_vec();
        let date = damaged.windows(6).position(|bytes| bytes == b"200101").unwrap();
        damaged[date + 2] = b'x';
        assert!(Validity::of(&damaged.into()).is_err());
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
