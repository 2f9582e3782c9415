//! Rules for address ranges.

use kube::core::Rule;

/// Ranges in which no pod or Service can have an address.
pub(crate) const RESERVED: [&str; 4] = ["0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/3"];
/// Ranges in which no machine can have an address. Simulated machines use the rest of 127.0.0.0/8.
pub(crate) const RESERVED_FOR_MACHINES: [&str; 4] =
    ["0.0.0.0/8", "127.0.0.1/32", "169.254.0.0/16", "224.0.0.0/3"];

/// Returns the rule that a field is an IPv4 range. The field's `maxLength` must leave room for a dual-stack value: the API server does not
/// evaluate rules for a string that is too long.
pub(crate) fn is_ipv4(example: &str) -> Rule {
    let message = format!(
        "must be an IPv4 range in CIDR notation that starts at its network address, such as {example} (IPv4 only: IPv6 and dual-stack are not supported)"
    );
    Rule::new("isCIDR(self) && cidr(self).ip().family() == 4 && cidr(self) == cidr(self).masked()")
        .message(message.as_str())
}

/// Returns the rule that a field overlaps none of the reserved ranges.
pub(crate) fn is_outside(reserved: [&str; 4]) -> Rule {
    let apart = reserved
        .map(|range| format!("!cidr(self).containsCIDR('{range}') && !cidr('{range}').containsCIDR(self)"));
    let message = format!("must not overlap {}: these ranges are reserved", reserved.join(", "));
    Rule::new(format!("!isCIDR(self) || {}", apart.join(" && "))).message(message.as_str())
}
