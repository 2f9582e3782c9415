//! Turns the patterns of schemas into rules with a message. To a value that does not match a pattern, the API server answers with the
//! regular expression.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{JSONSchemaProps, ValidationRule};

/// The beginning of each pattern, and what a value has to be. A pattern takes the first entry that it starts with.
const MESSAGES: [(&str, &str); 22] = [
    (r"^v1\.", "a Kubernetes version with a leading v and three numbers, such as v1.35.4"),
    (
        "^https?://(",
        "a URL that starts with http:// or https:// and has no user name or query, such as https://mirror.example:5000",
    ),
    (
        "^(oci|https?)://",
        "a URL that starts with oci://, https:// or http://, such as oci://registry.example/charts/web",
    ),
    (
        "^(file:///|",
        "a URL without spaces that starts with file:///, https:// or http://, such as file:///srv/disk.qcow2",
    ),
    (
        "^(qemu|lxc",
        "a URI of libvirt's driver qemu, lxc or test, such as qemu:///system or qemu+ssh://user@host/system",
    ),
    (
        "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$",
        "a name of lower-case letters, digits and hyphens that starts and ends with a letter or digit, such as web-1",
    ),
    (
        "^[a-z]([-a-z0-9]*",
        "a name of lower-case letters, digits and hyphens that starts with a letter, such as web-1",
    ),
    ("^[a-z0-9]([-a-z0-9]{0,61}", "a DNS name in lower case without a final dot, such as cluster.local"),
    (
        "^[A-Za-z0-9]([-A-Za-z0-9.]*",
        "a host with an optional port and without a scheme, such as localhost:5000",
    ),
    (
        "^([A-Za-z0-9]([-A-Za-z0-9.]*",
        "_default, or a host with an optional port and without a scheme, such as docker.io",
    ),
    ("^[-A-Za-z0-9.*:/", "one host, domain or IP range, such as .corp.example or 10.0.0.0/8"),
    ("^[A-Za-z0-9][-A-Za-z0-9.+]", "an exact chart version instead of a range, such as 1.2.3"),
    (
        crate::labels::KEY,
        "a name of at most 63 characters with an optional DNS domain, such as tier or example.com/tier",
    ),
    (
        crate::labels::VALUE,
        "empty, or letters, digits, -, _ and . that start and end with a letter or digit, such as web-1",
    ),
    ("^(/(", "an absolute path without empty parts, . and .., such as /etc/example/a.conf"),
    ("^/[!-~]", "a path that starts with a slash and has no spaces, such as /healthz"),
    ("^/", "an absolute path, such as /run/seedbed/simulator.sock"),
    ("^0?[0-7]", "three octal digits in quotes, such as \"0644\""),
    (r"^([^\n]+ )?(ssh-", "one line with a public key, such as ssh-ed25519 AAAAC3Nza… me@laptop"),
    ("^[0-9a-f]{64}", "64 hexadecimal digits in lower case, such as the first word that sha256sum prints"),
    ("^sha256:", "sha256: and 64 hexadecimal digits in lower case, such as sha256:2c26b46b…"),
    (r"^[^\x00-", "text without control characters, such as root=/dev/vda rw"),
];

/// The beginning of the pattern of certificates.
const CERTIFICATE: &str = "^-----BEGIN CERTIFICATE-----";

/// Replaces the pattern of a field by a rule that accepts the same values. A pattern without a message stays, and fails a test.
pub(crate) fn explain(field: &mut JSONSchemaProps) {
    let Some(pattern) = field.pattern.as_deref() else { return };
    let (rule, expected) = if pattern.starts_with(CERTIFICATE) {
        // For texts of this length, the API server refuses a regular expression as too costly.
        let rule = "self.startsWith('-----BEGIN CERTIFICATE-----') && self.trim().endsWith('-----END CERTIFICATE-----')";
        (
            rule.to_owned(),
            "a certificate in PEM format and nothing else, such as `openssl x509 -in ca.crt` prints",
        )
    } else if let Some((_, expected)) = MESSAGES.iter().find(|(start, _)| pattern.starts_with(start)) {
        (format!("self.matches(r'{pattern}')"), *expected)
    } else {
        return;
    };
    let rule =
        ValidationRule { rule, message: Some(format!("must be {expected}")), ..ValidationRule::default() };
    field.x_kubernetes_validations.get_or_insert_default().insert(0, rule);
    field.pattern = None;
}
