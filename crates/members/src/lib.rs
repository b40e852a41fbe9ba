//! Lists the nodes of an rs2p network, and answers `rs2p members`.
//!
//! This is an inspection for operators: it also finds links and legacy peers. To follow the nodes of
//! an application, with metadata and events, use `rs2p_mesh::Presence`.
//!
//! Add the protocol [`Survey`] to a node, and run [`answer`] beside it. [`list`] then finds the other nodes.
//!
//! ```
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use rs2p_members::{MemberInfo, Survey};
//!
//! let node = rs2p_mesh::MeshSocket::builder().protocol(Survey::default()).start().await?;
//! let mesh = node.clone();
//! tokio::spawn(async move { rs2p_members::answer(&mesh, || MemberInfo::of(&mesh)).await });
//!
//! let found = rs2p_members::list(&node, MemberInfo::of(&node)).await?;
//! assert!(found.members[0].is_self);
//! # Ok(())
//! # }
//! ```
//!
//! It is no part of `rs2p-mesh` because it needs `serde_json`, whose comparisons with numbers can break type inference in
//! every dependent crate.

mod members;
mod net;
mod placement;
mod ring;
mod survey;

pub use members::{AbsentMember, Member, MemberInfo, MemberRange, MemberRole, Members};
pub use net::{answer, list};
pub use survey::Survey;

// For the other crates of rs2p.
#[doc(hidden)]
pub use net::{forget_absent, introduce};
#[doc(hidden)]
pub use survey::SurveyEvent;
