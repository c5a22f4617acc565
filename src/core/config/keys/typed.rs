//! Typed handles for the entries of the key table.

use std::fmt;
use std::marker::PhantomData;
use std::path::PathBuf;
use std::time::Duration;

use super::super::secret::Secret;
use super::{ConfigValueKind, Key};

/// A handle for a key whose value has the type `T`.
///
/// Handles are constants that the key table defines, such as [`TICK_TIME`](super::TICK_TIME). Each accessor
/// of `ParsedValues` accepts only handles of one type, so a misspelled key or a wrong type is a compile
/// error.
#[derive(Debug)]
pub struct TypedKey<T> {
    entry: &'static Key,
    value_type: PhantomData<T>,
}

impl<T: KeyType> TypedKey<T> {
    /// Creates a handle. This runs at compile time, so the build fails if `T` does not match the entry.
    pub(super) const fn new(entry: &'static Key) -> Self {
        assert!(value_type_of(entry) as u8 == T::VALUE_TYPE as u8, "the type does not match the key's kind");
        TypedKey { entry, value_type: PhantomData }
    }
}

impl<T> TypedKey<T> {
    /// Returns the key's entry in the table.
    pub const fn entry(self) -> &'static Key {
        self.entry
    }

    /// Returns the identifier of the key, which is also its name in findings. See [`Key::id`].
    pub const fn id(self) -> &'static str {
        self.entry.id()
    }
}

impl TypedKey<Family> {
    /// Returns the prefix that the keys of the family share, such as `server.`.
    pub(crate) fn prefix(self) -> &'static str {
        self.entry.family().expect("`new` has checked that the entry is a family")
    }
}

// Deriving these two traits would require `T: Copy`.
impl<T> Copy for TypedKey<T> {}

impl<T> Clone for TypedKey<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> fmt::Display for TypedKey<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.id())
    }
}

/// The type of a handle for a family of keys, such as `server.<id>`.
#[derive(Debug)]
pub enum Family {}

/// The types that a handle can have, in a form that can be compared at compile time.
#[derive(Debug, Clone, Copy)]
pub enum ValueType {
    Bool,
    Int,
    Float,
    Interval,
    Text,
    Path,
    List,
    Secret,
    Family,
}

/// A Rust type that a [`TypedKey`] can have.
pub trait KeyType {
    const VALUE_TYPE: ValueType;
}

impl KeyType for bool {
    const VALUE_TYPE: ValueType = ValueType::Bool;
}

impl KeyType for i64 {
    const VALUE_TYPE: ValueType = ValueType::Int;
}

impl KeyType for f64 {
    const VALUE_TYPE: ValueType = ValueType::Float;
}

impl KeyType for Duration {
    const VALUE_TYPE: ValueType = ValueType::Interval;
}

impl KeyType for String {
    const VALUE_TYPE: ValueType = ValueType::Text;
}

impl KeyType for PathBuf {
    const VALUE_TYPE: ValueType = ValueType::Path;
}

impl KeyType for Vec<String> {
    const VALUE_TYPE: ValueType = ValueType::List;
}

impl KeyType for Secret {
    const VALUE_TYPE: ValueType = ValueType::Secret;
}

impl KeyType for Family {
    const VALUE_TYPE: ValueType = ValueType::Family;
}

/// Returns the type that a handle for `entry` must have.
const fn value_type_of(entry: &Key) -> ValueType {
    if has_variable_part(entry.name) {
        return ValueType::Family;
    }
    match entry.kind {
        ConfigValueKind::Bool => ValueType::Bool,
        ConfigValueKind::Word { of: [yes, no], .. }
            if matches!(yes.as_bytes(), b"yes") && matches!(no.as_bytes(), b"no") =>
        {
            ValueType::Bool
        }
        ConfigValueKind::Int { .. } => ValueType::Int,
        ConfigValueKind::Float(..) => ValueType::Float,
        ConfigValueKind::Interval => ValueType::Interval,
        ConfigValueKind::Path => ValueType::Path,
        ConfigValueKind::List => ValueType::List,
        ConfigValueKind::Secret => ValueType::Secret,
        ConfigValueKind::Word { .. }
        | ConfigValueKind::Class { .. }
        | ConfigValueKind::Digest
        | ConfigValueKind::Text
        | ConfigValueKind::Host
        | ConfigValueKind::Member
        | ConfigValueKind::Environment => ValueType::Text,
    }
}

/// Returns whether `name` contains `<`. `str::contains` is not available at compile time.
const fn has_variable_part(name: &str) -> bool {
    let mut bytes = name.as_bytes();
    while let [first, rest @ ..] = bytes {
        if *first == b'<' {
            return true;
        }
        bytes = rest;
    }
    false
}

#[cfg(test)]
mod tests {
    use super::super::super::values::default_of;
    use super::super::{SERVER_LINES, TICK_TIME, all};
    use super::*;

    #[test]
    #[should_panic(expected = "the type does not match")]
    fn a_handle_of_the_wrong_type_is_rejected() {
        let _ = TypedKey::<bool>::new(TICK_TIME.entry());
    }

    #[test]
    #[should_panic(expected = "the type does not match")]
    fn a_family_cannot_be_read_as_a_single_value() {
        let _ = TypedKey::<String>::new(SERVER_LINES.entry());
    }

    /// `ParsedValues::flag` and `ParsedValues::float` rely on this.
    #[test]
    fn every_boolean_and_floating_point_key_has_a_default() {
        for key in all().filter(|key| matches!(value_type_of(key), ValueType::Bool | ValueType::Float)) {
            assert!(default_of(key).is_some(), "{}", key.id());
        }
    }
}
