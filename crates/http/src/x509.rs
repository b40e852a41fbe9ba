//! The dates, names and purposes of a certificate chain.

use std::time::{Duration, UNIX_EPOCH};

use rs2p_control::output::printable;
use tokio_rustls::rustls::CertificateError::NotValidForNameContext;
use tokio_rustls::rustls::Error::InvalidCertificate;
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::server::ParsedCertificate;
use x509_parser::certificate::X509Certificate;
use x509_parser::error::X509Error;
use x509_parser::extensions::ParsedExtension;
use x509_parser::parse_x509_certificate;
use x509_parser::time::ASN1Time;

/// The node's certificate, and those of the authorities above it. Clients check them all.
#[derive(Clone)]
pub(crate) struct Chain {
    own: Validity,
    /// With their names.
    authorities: Vec<(String, Validity)>,
    /// The issuer of the node's certificate, if the file has other certificates in its place.
    mistaken: Option<String>,
}

impl Chain {
    /// Follows the issuers of the first certificate. Clients ignore other certificates of the file.
    ///
    /// They also stop at one of the system's `roots`, and so ignore an older, cross-signed certificate of it.
    pub(crate) fn of(
        chain: &[CertificateDer<'_>],
        roots: &[CertificateDer<'_>],
    ) -> Result<Self, X509Error> {
        let mut rest = Vec::new();
        for certificate in chain {
            rest.push(parse_x509_certificate(certificate)?.1);
        }
        rest.extend(roots.iter().filter_map(|root| Some(parse_x509_certificate(root).ok()?.1)));
        let mut last = rest.remove(0);
        let own = Validity::of(&last);
        let mut authorities = Vec::new();
        // Without further certificates in the file, clients are expected to know the issuer.
        let mut mistaken = (chain.iter().any(|other| *other != chain[0])
            && last.issuer() != last.subject())
        .then(|| last.issuer().to_string());
        while last.issuer() != last.subject() {
            let (issuers, others): (Vec<_>, _) =
                rest.into_iter().partition(|other| has_issued(other, &last));
            // A renewed authority can be listed beside its former certificate.
            let latest = issuers.into_iter().max_by_key(|issuer| Validity::of(issuer).end);
            let Some(issuer) = latest else { break };
            authorities.push((issuer.subject().to_string(), Validity::of(&issuer)));
            (last, rest, mistaken) = (issuer, others, None);
        }
        Ok(Self { own, authorities, mistaken })
    }

    pub(crate) fn first_to_end(&self) -> Validity {
        let authorities = self.authorities.iter().map(|(_, validity)| *validity);
        authorities.fold(self.own, |first, next| if next.end < first.end { next } else { first })
    }

    /// Why clients refuse the chain at this time.
    pub(crate) fn fault(&self, now: u64) -> Option<String> {
        if let Some(issuer) = &self.mistaken {
            return Some(format!(
                "none of the other certificates has issued the node's certificate, which is from `{}`",
                printable(issuer)
            ));
        }
        self.describe(|validity| validity.fault(now))
    }

    /// Also for an end that is near.
    pub(crate) fn warning(&self, now: u64) -> Option<String> {
        self.fault(now).or_else(|| self.describe(|validity| validity.warning(now)))
    }

    /// Names the first certificate that has a problem.
    fn describe(&self, problem: impl Fn(Validity) -> Option<String>) -> Option<String> {
        if let Some(problem) = problem(self.own) {
            return Some(format!("the node's certificate {problem}"));
        }
        self.authorities.iter().find_map(|(name, validity)| {
            let (name, problem) = (printable(name), problem(*validity)?);
            Some(format!("the certificate of the authority `{name}` {problem}"))
        })
    }
}

/// An authority can keep its name when it changes its key.
fn has_issued(authority: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    let own_key = authority.iter_extensions().find_map(|it| match it.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(key) => Some(key),
        _ => None,
    });
    let signing_key = certificate.iter_extensions().find_map(|it| match it.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(issuer) => issuer.key_identifier.as_ref(),
        _ => None,
    });
    authority.subject() == certificate.issuer()
        && own_key.zip(signing_key).is_none_or(|(own, signing)| own == signing)
}

/// In seconds since 1970.
#[derive(Clone, Copy)]
pub(crate) struct Validity {
    start: u64,
    pub(crate) end: u64,
}

impl Validity {
    fn of(certificate: &X509Certificate<'_>) -> Self {
        // A date before 1970 is in the past, like 1970 itself.
        let seconds = |time: ASN1Time| time.timestamp().try_into().unwrap_or(0);
        let dates = certificate.validity();
        Self { start: seconds(dates.not_before), end: seconds(dates.not_after) }
    }

    pub(crate) fn lifetime(self) -> u64 {
        self.end.saturating_sub(self.start)
    }

    fn fault(self, now: u64) -> Option<String> {
        if now < self.start {
            return Some(format!("is not valid before {}", date(self.start)));
        }
        (now > self.end).then(|| format!("has expired at {}", date(self.end)))
    }

    /// Automatic renewal is usually due with a third of the lifetime left.
    /// `deploy/prometheus/alerts.yml` has the same rule.
    fn warning(self, now: u64) -> Option<String> {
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

/// A certificate that names no purpose is for all.
pub(crate) fn is_for_servers(certificate: &CertificateDer<'_>) -> bool {
    parse_x509_certificate(certificate).is_ok_and(|(_, parsed)| match parsed.extended_key_usage() {
        Ok(usage) => usage.is_none_or(|usage| usage.value.server_auth),
        Err(_) => false,
    })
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
        let validity = Chain::of(&[issued.der().clone()], &[]).unwrap().own;
        assert_eq!([validity.start, validity.end], [1_577_836_800, 2_840_140_800]);

        let mut damaged = issued.der().to_vec();
        let date = damaged.windows(6).position(|bytes| bytes == b"200101").unwrap();
        damaged[date + 2] = b'x';
        assert!(Chain::of(&[damaged.into()], &[]).is_err());
    }

    #[test]
    fn a_chain_ends_with_the_first_of_the_certificates_that_clients_check() {
        let key = rcgen::KeyPair::generate().unwrap();
        let params = |name: &str, end| {
            let mut params = rcgen::CertificateParams::default();
            params.distinguished_name.push(rcgen::DnType::CommonName, name);
            params.not_after = rcgen::date_time_ymd(end, 1, 1);
            params
        };
        let issue = |name, issuer, end| {
            let issuer = rcgen::Issuer::new(params(issuer, 2100), &key);
            params(name, end).signed_by(&key, &issuer).unwrap().der().clone()
        };
        let mut chain = vec![
            issue("member", "issuing", 2040),
            issue("root", "root", 2050),
            issue("unrelated", "root", 2001),
            issue("issuing", "root", 2030),
        ];
        let (dates, end) = (Chain::of(&chain, &[]).unwrap(), 1_893_456_000);
        assert_eq!((dates.first_to_end().end, dates.warning(end - WEEK)), (end, None));
        let authority = "the certificate of the authority `CN=issuing`";
        assert_eq!(
            dates.warning(end).unwrap(),
            format!("{authority} expires at 2030-01-01T00:00:00Z")
        );
        assert_eq!(dates.fault(end), None);
        assert!(dates.fault(end + 1).unwrap().starts_with(&format!("{authority} has expired")));

        let trusted = Chain::of(&chain, &[issue("issuing", "issuing", 2045)]).unwrap();
        assert_eq!(trusted.fault(end + 1), None);

        chain.push(issue("issuing", "root", 2045));
        let renewed = Chain::of(&chain, &[]).unwrap();
        assert_eq!((renewed.first_to_end().end, renewed.fault(end + 1)), (renewed.own.end, None));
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
