//! The secret of an encrypted network.

use std::fmt;
use std::str::FromStr;

use thiserror::Error;

use crate::fingerprint::Fingerprint;
use crate::identity::Identity;
use crate::node_id::NodeId;
use crate::revocation::RevocationList;

/// The secret key of an encrypted network, the same on all nodes. It gives access to the network and to all
/// of its data.
///
/// As text, it is a line of 64 hexadecimal digits; empty lines and those that begin with `#` are
/// ignored. There can be several such lines: a node connects with the first one, and accepts peers
/// with each. So a network can replace its secret while it runs. Each step ends with a restart of all
/// nodes, one after the other:
///
/// 1. Add the new line below the old one.
/// 2. Move the new line above the old one.
/// 3. Remove the old line.
///
/// Two other lines can follow. `admin` and the id of an [`Identity`] name the administrator of the network.
/// `revoked` and hexadecimal digits are a [`RevocationList`] that the administrator has signed.
///
/// A comment of the form `# retired` and a [`Fingerprint`] names a secret that the network had before. Stores
/// that were last used with that secret, such as old backups, still count as stores of this network.
///
/// ```
/// use rs2p_base::NetworkKey;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let key = NetworkKey::generate()?;
/// let same: NetworkKey = key.to_text().parse()?;
/// assert_eq!(same.to_text(), key.to_text());
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct NetworkKey {
    first: Secret,
    others: Vec<Secret>,
    retired: Vec<Fingerprint>,
    admin: Option<NodeId>,
    revoked: Option<RevocationList>,
}

pub(crate) type Secret = [u8; 32];

impl NetworkKey {
    /// A new secret.
    ///
    /// # Errors
    /// The system gives no random numbers.
    pub fn generate() -> Result<Self, getrandom::Error> {
        let mut first = Secret::default();
        getrandom::fill(&mut first)?;
        Ok(Self { first, others: Vec::new(), retired: Vec::new(), admin: None, revoked: None })
    }

    /// The same key for a network with this administrator, who can [revoke](Self::revoke) nodes.
    #[must_use]
    pub fn with_admin(self, admin: NodeId) -> Self {
        Self { admin: Some(admin), revoked: None, ..self }
    }

    /// The administrator of the network.
    #[must_use]
    pub fn admin(&self) -> Option<NodeId> {
        self.admin
    }

    /// The fingerprints of its secrets, beginning with the one that a node connects with.
    #[must_use]
    pub fn fingerprints(&self) -> Vec<Fingerprint> {
        self.accepted().map(Fingerprint::of).collect()
    }

    /// Whether this key has one of these secrets, or has replaced one: then both belong to the same network.
    #[must_use]
    pub fn continues(&self, earlier: &[Fingerprint]) -> bool {
        self.fingerprints().iter().chain(&self.retired).any(|own| earlier.contains(own))
    }

    /// The nodes that have lost access.
    #[must_use]
    pub fn revoked(&self) -> Option<&RevocationList> {
        self.revoked.as_ref()
    }

    /// Adds nodes to those that have lost access. One node that starts with this key is enough: it tells all
    /// others. Whoever runs a revoked node still has the secret, and can return as another node: replace the
    /// secret as well.
    ///
    /// # Errors
    /// [`NetworkKeyError::Admin`].
    pub fn revoke(
        &mut self,
        admin: &Identity,
        nodes: impl IntoIterator<Item = NodeId>,
    ) -> Result<(), NetworkKeyError> {
        if self.admin != Some(admin.id()) {
            return Err(NetworkKeyError::Admin);
        }
        let before = self.revoked.iter().flat_map(RevocationList::nodes);
        let number = self.revoked.as_ref().map_or(0, RevocationList::number) + 1;
        self.revoked = Some(RevocationList::sign(admin, number, before.chain(nodes)));
        Ok(())
    }

    /// What to write into a file that only this user can read. [`str::parse`] reads it.
    #[must_use]
    pub fn to_text(&self) -> String {
        let secrets = self.accepted().map(|secret| hex::encode(secret) + "\n");
        let admin = self.admin.iter().map(|admin| format!("{ADMIN}{admin}\n"));
        let revoked =
            self.revoked.iter().map(|it| format!("{REVOKED}{}\n", hex::encode(it.to_bytes())));
        let retired = self.retired.iter().map(|it| format!("{RETIRED}{it}\n"));
        secrets.chain(admin).chain(revoked).chain(retired).collect()
    }

    pub(crate) fn current(&self) -> &Secret {
        &self.first
    }

    pub(crate) fn accepted(&self) -> impl Iterator<Item = &Secret> {
        std::iter::once(&self.first).chain(&self.others)
    }
}

impl FromStr for NetworkKey {
    type Err = NetworkKeyError;

    fn from_str(text: &str) -> Result<Self, NetworkKeyError> {
        let (mut secrets, mut admin, mut revoked) = (Vec::new(), None, None);
        let mut retired = Vec::new();
        for (index, line) in text.lines().map(str::trim).enumerate() {
            let wrong = NetworkKeyError::Line(index + 1);
            if line.is_empty() || line.starts_with('#') {
                retired.extend(line.strip_prefix(RETIRED).and_then(Fingerprint::from_text));
                continue;
            }
            if let Some(id) = line.strip_prefix(ADMIN) {
                admin = Some(id.parse::<NodeId>().map_err(|_| wrong)?);
            } else if let Some(list) = line.strip_prefix(REVOKED) {
                let list =
                    hex::decode(list).ok().and_then(|list| RevocationList::from_bytes(&list));
                let list = list.ok_or(wrong)?;
                if admin.is_none() || list.signer() != admin {
                    return Err(NetworkKeyError::Signature(index + 1));
                }
                revoked = Some(list);
            } else {
                let mut secret = Secret::default();
                hex::decode_to_slice(line, &mut secret).map_err(|_| wrong)?;
                secrets.push(secret);
            }
        }
        let mut secrets = secrets.into_iter();
        let first = secrets.next().ok_or(NetworkKeyError::Empty)?;
        Ok(Self { first, others: secrets.collect(), retired, admin, revoked })
    }
}

/// What the lines about the administrator begin with.
const ADMIN: &str = "admin ";
const REVOKED: &str = "revoked ";
/// A comment, so that all versions read the file.
const RETIRED: &str = "# retired ";

/// Hides the secret.
impl fmt::Debug for NetworkKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NetworkKey").finish_non_exhaustive()
    }
}

/// Why a text is no [`NetworkKey`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum NetworkKeyError {
    /// It has no line with a key.
    #[error("it contains no network key")]
    Empty,
    /// A line, counted from 1, is something else.
    #[error("line {0} is no network key, which has 64 hexadecimal digits")]
    Line(usize),
    /// The administrator has not signed the revocations in this line.
    #[error("line {0}: the administrator of the network has not signed these revocations")]
    Signature(usize),
    /// The identity is not that of the administrator.
    #[error("the network has no administrator, or another one")]
    Admin,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_are_ignored_and_errors_name_the_line() {
        let [one, two] = ["1", "2"].map(|digit| digit.repeat(64));
        let key: NetworkKey = format!("# old\n\n {one}\r\n#new\n{two}").parse().unwrap();
        assert_eq!(key.to_text(), format!("{one}\n{two}\n"));
        assert_eq!(key.current(), &[0x11; 32]);
        let error = |text: &str| text.parse::<NetworkKey>().unwrap_err();
        assert_eq!(error("# none\n"), NetworkKeyError::Empty);
        assert_eq!(error(&format!("{one}\n{one}1")), NetworkKeyError::Line(2));
        assert_eq!(error(&one.replace('1', "x")), NetworkKeyError::Line(1));
    }

    #[test]
    fn only_the_administrator_revokes_nodes() {
        let admin = Identity::from_secret([1; 32]);
        let (one, two) = (NodeId::from_bytes([1; 48]), NodeId::from_bytes([2; 48]));
        let key: NetworkKey = "1f".repeat(32).parse().unwrap();
        assert_eq!(key.clone().revoke(&admin, [one]), Err(NetworkKeyError::Admin));
        let mut key = key.with_admin(admin.id());
        let stranger = Identity::from_secret([2; 32]);
        assert_eq!(key.revoke(&stranger, [one]), Err(NetworkKeyError::Admin));
        key.revoke(&admin, [one]).unwrap();
        key.revoke(&admin, [two]).unwrap();
        let read: NetworkKey = key.to_text().parse().unwrap();
        let list = read.revoked().unwrap();
        assert_eq!((list.number(), list.nodes().collect::<Vec<_>>()), (2, vec![one, two]));
        let forged = key.to_text().replace(&hex::encode([2; 48]), &hex::encode([3; 48]));
        assert_eq!(forged.parse::<NetworkKey>().unwrap_err(), NetworkKeyError::Signature(3));
    }

    #[test]
    fn a_key_continues_the_secrets_that_it_has_or_has_retired() {
        let [one, two] = ["1", "2"].map(|digit| digit.repeat(64));
        let key = |text: &str| text.parse::<NetworkKey>().unwrap();
        let earlier = key(&one).fingerprints();
        assert!(key(&format!("{two}\n{one}")).continues(&earlier));
        assert!(!key(&two).continues(&earlier));
        let rotated = key(&format!("{two}\n# retired {}", earlier[0]));
        assert!(key(&rotated.to_text()).continues(&earlier));
        assert!(!key(&one).continues(&rotated.fingerprints()));
    }

    #[test]
    fn a_secret_is_not_printed() {
        let key: NetworkKey = "1f".repeat(32).parse().unwrap();
        assert_eq!(format!("{key:?}"), "NetworkKey { .. }");
    }
}
