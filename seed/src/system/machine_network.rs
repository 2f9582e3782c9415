//! What this machine needs to reach registries: its HTTP proxy and its own certificate authorities. Clusters need both to
//! pull images.

use std::{collections::BTreeMap, env, fs, path::Path};

use serde_json::{Value, json};

/// The directory for certificate authorities that an administrator adds to a Debian system.
const LOCAL_CA_DIR: &str = "/usr/local/share/ca-certificates";

/// Returns the proxy variables of the user's environment, in capital letters. A proxy with a password is left out, because
/// the variables are written to files and objects that others can read. One on the loopback interface is left out, because
/// nothing outside this machine reaches it.
pub(crate) fn proxy_variables() -> BTreeMap<String, String> {
    usable_proxy(proxy_variable)
}

/// Returns the value of a proxy variable, whose name can be in capital or small letters.
pub(crate) fn proxy_variable(name: &str) -> Option<String> {
    [name.to_owned(), name.to_lowercase()].into_iter().find_map(|name| env::var(name).ok())
}

fn usable_proxy(read: impl Fn(&str) -> Option<String>) -> BTreeMap<String, String> {
    let is_usable = |url: &String| {
        let host = url.split_once("://").map_or("", |(_, rest)| rest);
        let is_local = ["localhost", "127.", "[::1]"].iter().any(|local| host.starts_with(local));
        !host.is_empty() && !host.contains('@') && !is_local
    };
    let mut variables = BTreeMap::new();
    for name in ["HTTP_PROXY", "HTTPS_PROXY"] {
        variables.extend(read(name).filter(is_usable).map(|url| (name.to_owned(), url)));
    }
    if !variables.is_empty() {
        variables.extend(read("NO_PROXY").map(|hosts| ("NO_PROXY".to_owned(), hosts)));
    }
    variables
}

/// Returns the field `containerd.proxy` of a `HypervisorHost`, if this machine uses a proxy.
pub(crate) fn proxy() -> Option<Value> {
    let variables = proxy_variables();
    let no_proxy = variables.get("NO_PROXY").map(String::as_str).unwrap_or_default();
    let no_proxy: Vec<_> = no_proxy.split(',').map(str::trim).filter(|host| !host.is_empty()).collect();
    let mut proxy = json!({"noProxy": no_proxy});
    for (field, name) in [("http", "HTTP_PROXY"), ("https", "HTTPS_PROXY")] {
        if let Some(url) = variables.get(name) {
            proxy[field] = json!(url);
        }
    }
    (!variables.is_empty()).then_some(proxy)
}

/// Returns the field `containerd.trustedCAs` of a `HypervisorHost`: the authorities that were added to this machine.
pub(crate) fn trusted_cas() -> Vec<Value> {
    let mut authorities = BTreeMap::new();
    for entry in fs::read_dir(LOCAL_CA_DIR).into_iter().flatten().flatten() {
        let path = entry.path();
        let text = fs::read_to_string(&path).unwrap_or_default();
        if let (Some(name), Some(pem)) = (name_of(&path), certificates_in(&text)) {
            authorities.insert(name, pem.to_owned());
        }
    }
    authorities.into_iter().map(|(name, pem)| json!({"name": name, "pem": pem})).collect()
}

/// Returns a name that the API accepts. `update-ca-certificates` ignores files with another extension.
fn name_of(path: &Path) -> Option<String> {
    let stem = path.file_name()?.to_str()?.strip_suffix(".crt")?.to_lowercase();
    let name: String =
        stem.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).take(63).collect();
    let name = name.trim_matches('-');
    (!name.is_empty()).then(|| name.to_owned())
}

/// Returns the part of a PEM file with the certificates. Some files have comments around them.
fn certificates_in(text: &str) -> Option<&str> {
    const END: &str = "-----END CERTIFICATE-----";
    let start = text.find("-----BEGIN CERTIFICATE-----")?;
    let end = text.rfind(END)? + END.len();
    text.get(start..end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unusable_proxies_are_left_out() {
        let variables = |https: &str| {
            let https = https.to_owned();
            usable_proxy(move |name| match name {
                "HTTPS_PROXY" => Some(https.clone()),
                "NO_PROXY" => Some("corp.example".to_owned()),
                _ => None,
            })
        };
        let found = variables("http://proxy.example:3128");
        assert_eq!(found["HTTPS_PROXY"], "http://proxy.example:3128");
        assert_eq!(found["NO_PROXY"], "corp.example");
        for unusable in
            ["http://me:secret@proxy.example:3128", "http://127.0.0.1:3128", "http://localhost", ""]
        {
            assert!(variables(unusable).is_empty(), "{unusable}");
        }
    }

    #[test]
    fn authorities_are_read_from_files() {
        assert_eq!(name_of(Path::new("/x/Corp_Root CA.crt")).as_deref(), Some("corp-root-ca"));
        assert_eq!(name_of(Path::new("/x/readme.txt")), None);
        let pem = "-----BEGIN CERTIFICATE-----\nMA==\n-----END CERTIFICATE-----";
        assert_eq!(certificates_in(&format!("subject=x\n{pem}\n# end\n")), Some(pem));
        assert_eq!(certificates_in("-----END CERTIFICATE-----"), None);
    }
}
