//! ACLs as the commands read and print them.

pub mod syntax;
pub(crate) mod text;
