//! Enumerations of a status, which later versions can extend.

use std::fmt;

/// The length of the longest value in bytes.
pub(crate) const MAX_LENGTH: usize = 63;

/// A value that this version does not know. Its size is fixed, so that enumerations stay `Copy`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct UnknownValue([u8; MAX_LENGTH]);

impl UnknownValue {
    /// Keeps the value; none if it is too long.
    pub fn new(text: &str) -> Option<Self> {
        let mut bytes = [0; MAX_LENGTH];
        bytes.get_mut(..text.len())?.copy_from_slice(text.as_bytes());
        Some(Self(bytes))
    }

    /// Returns the value as it is stored.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default().trim_end_matches('\0')
    }
}

impl fmt::Display for UnknownValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for UnknownValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

/// Defines an enumeration of a status. A value that this version does not know is kept as `Other`, so that an older
/// client can read the status of a newer operator and write it back unchanged.
macro_rules! open_enum {
    ($(#[doc = $doc:literal])+ pub enum $type:ident { $($(#[doc = $meaning:literal])+ $name:ident,)+ }) => {
        $(#[doc = $doc])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, schemars::JsonSchema)]
        pub enum $type {
            $($(#[doc = $meaning])+ $name,)+
            /// A value of a later version.
            #[schemars(skip)]
            Other($crate::UnknownValue),
        }

        impl $type {
            /// All values that this version knows.
            pub const ALL: &[Self] = &[$(Self::$name,)+];

            /// Returns the value as it is stored.
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$name => stringify!($name),)+
                    Self::Other(value) => value.as_str(),
                }
            }
        }

        impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str())
            }
        }

        impl<'de> serde::Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = <String as serde::Deserialize>::deserialize(deserializer)?;
                let known = Self::ALL.iter().copied().find(|known| known.as_str() == text);
                known.or_else(|| $crate::UnknownValue::new(&text).map(Self::Other)).ok_or_else(|| {
                    let max = $crate::open_enum::MAX_LENGTH;
                    serde::de::Error::custom(format!("invalid value {text:?}: must be at most {max} bytes"))
                })
            }
        }
    };
}

pub(crate) use open_enum;

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json, to_value};

    use crate::{MachineAddressType, PowerState, UnknownValue};

    #[test]
    fn known_values_are_stored_by_their_name() {
        assert_eq!(to_value(MachineAddressType::InternalIP).unwrap(), json!("InternalIP"));
        for state in PowerState::ALL {
            assert_eq!(from_value::<PowerState>(json!(state.as_str())).unwrap(), *state);
        }
    }

    #[test]
    fn unknown_value_is_kept() {
        let value = json!("PMSuspended");
        let state: PowerState = from_value(value.clone()).unwrap();
        assert_eq!(state, PowerState::Other(UnknownValue::new("PMSuspended").unwrap()));
        assert_eq!(to_value(state).unwrap(), value);
    }

    #[test]
    fn unknown_value_has_at_most_63_bytes() {
        assert!(from_value::<PowerState>(json!("x".repeat(63))).is_ok());
        let error = from_value::<PowerState>(json!("x".repeat(64))).unwrap_err().to_string();
        assert!(error.contains("must be at most 63 bytes"), "{error}");
    }
}
