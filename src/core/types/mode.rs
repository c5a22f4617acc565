//! Create modes, and the encodings of a znode's `ephemeralOwner` field (ZooKeeper's `CreateMode`,
//! `EphemeralType` and `EphemeralTypeEmulate353`).
//!
//! The field normally holds a session ID, but ZooKeeper also uses it to mark container and TTL nodes. As in
//! ZooKeeper, the container value is always recognized, and the TTL encodings only if extended types are
//! enabled.

/// The kind of znode to create, as given by the `flags` field of a create request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CreateMode {
    /// Flag value 0.
    Persistent,
    /// Flag value 1.
    Ephemeral,
    /// Flag value 2.
    PersistentSequential,
    /// Flag value 3.
    EphemeralSequential,
    /// Flag value 4.
    Container,
    /// Flag value 5.
    PersistentTtl,
    /// Flag value 6.
    PersistentSequentialTtl,
}

impl CreateMode {
    /// Decodes the `flags` field. Returns `None` for an unknown value, which the server answers with
    /// BADARGUMENTS.
    pub(crate) fn from_flags(flags: i32) -> Option<CreateMode> {
        Some(match flags {
            0 => CreateMode::Persistent,
            1 => CreateMode::Ephemeral,
            2 => CreateMode::PersistentSequential,
            3 => CreateMode::EphemeralSequential,
            4 => CreateMode::Container,
            5 => CreateMode::PersistentTtl,
            6 => CreateMode::PersistentSequentialTtl,
            _ => return None,
        })
    }

    /// Returns whether a sequence number is appended to the node's name.
    pub fn is_sequential(self) -> bool {
        use CreateMode::*;
        matches!(self, PersistentSequential | EphemeralSequential | PersistentSequentialTtl)
    }

    /// Returns whether the node is deleted when its session ends.
    pub(crate) fn is_ephemeral(self) -> bool {
        matches!(self, CreateMode::Ephemeral | CreateMode::EphemeralSequential)
    }

    /// Returns whether the node has a time to live.
    pub fn is_ttl(self) -> bool {
        matches!(self, CreateMode::PersistentTtl | CreateMode::PersistentSequentialTtl)
    }
}

/// The decoded `ephemeralOwner` field of a znode.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Owner {
    /// A persistent node. The field is 0.
    Persistent,
    /// An ephemeral node, with the ID of the session that owns it.
    Session(i64),
    /// A container node. The field is [`CONTAINER_OWNER`].
    Container,
    /// A TTL node, with its time to live in milliseconds.
    Ttl(i64),
}

/// The value of the `ephemeralOwner` field that marks a container node.
pub(crate) const CONTAINER_OWNER: i64 = i64::MIN;
/// The longest time to live, in milliseconds. The encoding has 40 bits for it.
pub const MAX_TTL: i64 = 0x00ff_ffff_ffff;
const EXTENDED_MASK: i64 = 0xff00_0000_0000_0000_u64 as i64;
const EXTENDED_BIT_TTL: i64 = 0;
const EXTENDED_FEATURE_SHIFT: u32 = 40;
const EXTENDED_FEATURE_MASK: i64 = 0x00ff_ff00_0000_0000;

impl Owner {
    /// Decodes an `ephemeralOwner` field.
    ///
    /// `extended` is the `extendedTypesEnabled` setting. `emulate353` is `emulate353TTLNodes`, which has an
    /// effect only together with `extended`. A value that names an extended feature other than TTL is decoded
    /// as a session ID, not as an error.
    pub fn decode(field: i64, extended: bool, emulate353: bool) -> Owner {
        if field == CONTAINER_OWNER {
            return Owner::Container;
        }
        if extended && emulate353 && field < 0 {
            // ZooKeeper takes the TTL from the low 40 bits in both encodings.
            return Owner::Ttl(field & MAX_TTL);
        }
        if extended && field & EXTENDED_MASK == EXTENDED_MASK {
            let feature = (field & EXTENDED_FEATURE_MASK) >> EXTENDED_FEATURE_SHIFT;
            if feature == EXTENDED_BIT_TTL {
                return Owner::Ttl(field & MAX_TTL);
            }
        }
        if field == 0 { Owner::Persistent } else { Owner::Session(field) }
    }

    /// Returns the `ephemeralOwner` value for a TTL of `ttl` milliseconds, which must be between 1 and
    /// [`MAX_TTL`].
    pub(crate) fn encode_ttl(ttl: i64) -> i64 {
        EXTENDED_MASK | (ttl & MAX_TTL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owner_encodings_are_javas() {
        assert_eq!(Owner::decode(0, true, false), Owner::Persistent);
        assert_eq!(Owner::decode(5, true, false), Owner::Session(5));
        assert_eq!(Owner::decode(i64::MIN, false, false), Owner::Container);
        let f = Owner::encode_ttl(5000);
        assert_eq!(f as u64, 0xff00_0000_0000_1388);
        assert_eq!(Owner::decode(f, true, false), Owner::Ttl(5000));
        assert_eq!(Owner::decode(f, false, false), Owner::Session(f));
        assert_eq!(Owner::decode(i64::MIN | 70, true, true), Owner::Ttl(70));
        assert_eq!(Owner::decode(f, true, true), Owner::Ttl(5000));
        assert_eq!(Owner::decode(i64::MIN | 70, false, true), Owner::Session(i64::MIN | 70));
    }
}
