//! The options of a port mapping.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

/// The options for requesting a port mapping from a router.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortMappingConfig {
    /// The time to wait for routers to respond to discovery. Default: 3 s; range: 100 ms to 60 s.
    /// Shorter times can miss a router on a busy wireless network. After UPnP, PCP and NAT-PMP get
    /// half of this time each.
    pub search: Duration,
    /// The timeout of each later request to a router. Default: 5 s; range: 100 ms to 60 s.
    pub answer: Duration,
    /// The lifetime of a mapping that is not renewed, as after a crash. Default: 1 h; range: 1 s to
    /// 7 days. The mapping is renewed after half this time, or half of a shorter one that the router
    /// grants. A router that only supports permanent mappings gets one of those, which remains
    /// after a crash.
    pub lease: Duration,
    /// The delay before retrying after a failure. Default: 5 min; range: 100 ms to 7 days.
    pub retry: Duration,
    /// The destination of discovery requests. Default: `239.255.255.250:1900`, the multicast
    /// address of all UPnP routers. Set a router's address to query only that router, and only by
    /// UPnP: the default gateway is then not asked by PCP or NAT-PMP.
    pub search_address: SocketAddrV4,
}

impl Default for PortMappingConfig {
    fn default() -> Self {
        Self {
            search: Duration::from_secs(3),
            answer: Duration::from_secs(5),
            lease: Duration::from_secs(60 * 60),
            retry: Duration::from_secs(5 * 60),
            search_address: SocketAddrV4::new(Ipv4Addr::new(239, 255, 255, 250), 1900),
        }
    }
}

impl PortMappingConfig {
    /// With each value within its bounds.
    pub(crate) fn clamped(self) -> Self {
        let answer = Duration::from_millis(100)..=Duration::from_secs(60);
        Self {
            search: self.search.clamp(*answer.start(), *answer.end()),
            answer: self.answer.clamp(*answer.start(), *answer.end()),
            lease: self.lease.clamp(Duration::from_secs(1), WEEK),
            retry: self.retry.clamp(*answer.start(), WEEK),
            search_address: self.search_address,
        }
    }
}

/// The longest lease that routers have to grant.
const WEEK: Duration = Duration::from_secs(7 * 24 * 60 * 60);
