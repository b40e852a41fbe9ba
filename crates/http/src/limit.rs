//! The reasons for which the server refuses a client, each with a counter.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use axum::http::StatusCode;
use rs2p_control::error::{Cause, Error, ErrorKind};
use serde::Serialize;

/// A limit or check. `docs/reference/http.md` lists them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit {
    pub(crate) name: &'static str,
    pub(crate) status: StatusCode,
    pub(crate) kind: ErrorKind,
}

impl Limit {
    pub(crate) const TOKEN: Self = Self::new("token", StatusCode::UNAUTHORIZED, ErrorKind::Usage);
    pub(crate) const READ_ONLY: Self =
        Self::new("read_only", StatusCode::FORBIDDEN, ErrorKind::Usage);
    pub(crate) const PREFIX: Self = Self::new("prefix", StatusCode::FORBIDDEN, ErrorKind::Usage);
    pub(crate) const HOST: Self = Self::new("host", StatusCode::FORBIDDEN, ErrorKind::Usage);
    pub(crate) const ORIGIN: Self = Self::new("origin", StatusCode::FORBIDDEN, ErrorKind::Usage);
    pub(crate) const TLS: Self = Self::new("tls", StatusCode::FORBIDDEN, ErrorKind::Usage);
    pub(crate) const CONNECTIONS: Self = Self::busy("connections");
    pub(crate) const ANONYMOUS: Self = Self::busy("anonymous_connections");
    pub(crate) const HEAD: Self =
        Self::new("head", StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, ErrorKind::TooLarge);
    pub(crate) const BODY: Self =
        Self::new("body", StatusCode::PAYLOAD_TOO_LARGE, ErrorKind::TooLarge);
    pub(crate) const BODIES: Self = Self::busy("bodies");
    pub(crate) const MEMORY: Self = Self::busy("memory");
    pub(crate) const SLOW_REQUEST: Self = Self::slow("slow_request");
    pub(crate) const SLOW_READER: Self = Self::slow("slow_reader");

    const ALL: [Self; 14] = [
        Self::READ_ONLY,
        Self::PREFIX,
        Self::TOKEN,
        Self::HOST,
        Self::ORIGIN,
        Self::TLS,
        Self::CONNECTIONS,
        Self::ANONYMOUS,
        Self::HEAD,
        Self::BODY,
        Self::BODIES,
        Self::MEMORY,
        Self::SLOW_REQUEST,
        Self::SLOW_READER,
    ];

    /// The limit of a refusal that the check of a token has counted.
    pub(crate) fn of(error: &Error) -> Option<Self> {
        match error.cause? {
            Cause::Token => Some(Self::TOKEN),
            Cause::ReadOnly => Some(Self::READ_ONLY),
            Cause::Prefix => Some(Self::PREFIX),
            Cause::Budget | Cause::OwnAddress => None,
        }
    }

    const fn new(name: &'static str, status: StatusCode, kind: ErrorKind) -> Self {
        Self { name, status, kind }
    }

    const fn busy(name: &'static str) -> Self {
        Self::new(name, StatusCode::SERVICE_UNAVAILABLE, ErrorKind::Full)
    }

    const fn slow(name: &'static str) -> Self {
        Self::new(name, StatusCode::REQUEST_TIMEOUT, ErrorKind::Timeout)
    }

    /// Starts all counters at zero, so that a first refusal shows as an increase.
    pub(crate) fn register() {
        metrics::describe_counter!(REFUSALS, "HTTP clients that a limit or check has refused.");
        for limit in Self::ALL {
            limit.add(0);
        }
    }

    /// Counts a refusal for which the client cannot receive an error object.
    pub(crate) fn count(self) {
        tracing::debug!(limit = self.name, "refused an HTTP client");
        self.add(1);
        *COUNTS.lock().unwrap_or_else(PoisonError::into_inner).entry(self.name).or_default() += 1;
    }

    /// The refusals so far, by limit.
    pub(crate) fn counts() -> Refusals {
        Refusals { http_refusals: COUNTS.lock().unwrap_or_else(PoisonError::into_inner).clone() }
    }

    fn add(self, count: u64) {
        metrics::counter!(REFUSALS, "limit" => self.name).increment(count);
    }
}

/// Of `/v1/status`.
#[derive(Serialize)]
pub(crate) struct Refusals {
    http_refusals: BTreeMap<&'static str, u64>,
}

static COUNTS: Mutex<BTreeMap<&str, u64>> = Mutex::new(BTreeMap::new());

const REFUSALS: &str = "rs2p_http_refusals_total";
