//! The dates and names of a certificate.

use std::time::{Duration, UNIX_EPOCH};

use tokio_rustls::rustls::CertificateError::NotValidForNameContext;
use tokio_rustls::rustls::Error::InvalidCertificate;
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::server::ParsedCertificate;
use yasna::{ASN1Result, BERReader, parse_ber};

/// In seconds since 1970.
#[derive(Clone, Copy)]
pub(crate) struct Validity {
    start: u64,
    pub(crate) end: u64,
}

impl Validity {
    /// Invalid dates count as 1970.
    pub(crate) fn of(certificate: &CertificateDer<'_>) -> Self {
        let dates = field(certificate, VALIDITY)
            .and_then(|der| parse_ber(&der, |it| it.collect_sequence_of(read_time)).ok());
        let [start, end] = dates.and_then(|dates| dates.try_into().ok()).unwrap_or([0, 0]);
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
    const COMMON_NAME: [u64; 4] = [2, 5, 4, 3];
    let attribute = |reader: BERReader<'_, '_>| {
        reader.read_sequence(|pair| Ok((pair.next().read_oid()?, pair.next().read_tagged_der()?)))
    };
    let subject = parse_ber(&field(certificate, SUBJECT)?, |name| {
        name.collect_sequence_of(|part| part.collect_set_of(attribute))
    });
    let (_, text) =
        subject.ok()?.into_iter().flatten().find(|(id, _)| *id.components() == COMMON_NAME)?;
    Some(text.value().to_vec())
}

/// A field of the signed part of a certificate of version 3, by its position in RFC 5280, 4.1.
fn field(certificate: &[u8], position: usize) -> Option<Vec<u8>> {
    let items =
        |der: &[u8]| parse_ber(der, |all| all.collect_sequence_of(|item| item.read_der())).ok();
    items(items(certificate)?.first()?)?.into_iter().nth(position)
}

fn read_time(reader: BERReader<'_, '_>) -> ASN1Result<u64> {
    let seconds = match reader.lookahead_tag()? {
        yasna::tags::TAG_UTCTIME => reader.read_utctime()?.datetime().unix_timestamp(),
        _ => reader.read_generalized_time()?.datetime().unix_timestamp(),
    };
    Ok(seconds.try_into().unwrap_or(0))
}

fn date(seconds: u64) -> humantime::Rfc3339Timestamp {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(seconds))
}

const VALIDITY: usize = 4;
const SUBJECT: usize = 5;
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
        let validity =
            Validity::of(params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().der());
        assert_eq!([validity.start, validity.end], [1_577_836_800, 2_840_140_800]);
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
