//! The certificate authority that signs the certificates of all ingresses of an instance.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use base64::{Engine, engine::general_purpose::STANDARD};

use crate::{
    command,
    error::{Error, Result},
    files,
    instance::{Instance, Settings},
    kubectl::Kubectl,
    manifests::SYSTEM_NAMESPACE,
};

/// The Secret that the operator creates for the first cluster with add-ons.
const SECRET: &str = "seedbed-ingress-ca";

/// Files with the certificates that a system trusts: of Debian and Arch, Fedora, openSUSE.
const SYSTEM_BUNDLES: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem"];

/// The variables with which programs find the certificates that they trust: OpenSSL and Go, curl, git, Node.js and Python.
const BUNDLE_VARIABLES: [&str; 5] =
    ["SSL_CERT_FILE", "CURL_CA_BUNDLE", "GIT_SSL_CAINFO", "NODE_EXTRA_CA_CERTS", "REQUESTS_CA_BUNDLE"];

impl Instance {
    /// The directory with the certificate, while this machine trusts it.
    fn trusted_dir(&self) -> PathBuf {
        self.path("trusted-ca")
    }

    /// Returns the certificate in PEM format, or `None` if no cluster has an ingress yet.
    pub fn ingress_ca(&self, settings: &Settings) -> Result<Option<String>> {
        let purpose = "read the certificate authority for ingresses";
        let arguments = ["get", "secret", SECRET, "--namespace", SYSTEM_NAMESPACE, "--ignore-not-found"];
        let output = ["-o", r"jsonpath={.data.tls\.crt}"];
        let encoded = Kubectl::new(self, settings).run(purpose, &[&arguments[..], &output].concat())?;
        let pem = STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        Ok(pem.filter(|pem| !pem.is_empty()))
    }

    /// Returns environment variables with which programs trust [`Self::ingress_ca`] in addition to what the system trusts.
    /// They are empty as long as there is no such authority.
    pub fn ca_environment(&self, settings: &Settings) -> Result<Vec<(&'static str, PathBuf)>> {
        let Some(certificate) = self.ingress_ca(settings)? else { return Ok(Vec::new()) };
        let bundle = self.path("ca-certificates.pem");
        let users = env::var_os(BUNDLE_VARIABLES[0]).map(PathBuf::from).filter(|path| *path != bundle);
        let mut candidates = users.into_iter().chain(SYSTEM_BUNDLES.map(PathBuf::from));
        let trusted = candidates.find_map(|path| fs::read_to_string(path).ok()).unwrap_or_default();
        files::write(&bundle, format!("{trusted}\n{certificate}").as_bytes(), files::PUBLIC)?;
        Ok(BUNDLE_VARIABLES.map(|name| (name, bundle.clone())).to_vec())
    }

    /// Makes this machine and its browsers trust the authority. Returns false if they do already. Fails if there is none.
    pub fn trust_ingress_ca(&self, settings: &Settings) -> Result<bool> {
        let Some(certificate) = self.ingress_ca(settings)? else {
            return Err(Error::unexpected(
                format!("the instance {self}"),
                "no certificate authority for ingresses",
                "one: add `- name: traefik` to spec.addons of a DevCluster",
            ));
        };
        let dir = self.trusted_dir();
        let file = dir.join("rootCA.pem");
        if fs::read_to_string(&file).is_ok_and(|trusted| trusted == certificate) {
            return Ok(false);
        }
        self.distrust_ingress_ca()?;
        files::create_dir(&dir)?;
        files::write(&file, certificate.as_bytes(), files::PUBLIC)?;
        match mkcert(&dir, "-install") {
            Ok(()) => Ok(true),
            Err(error) => {
                files::remove(&file)?;
                Err(error)
            }
        }
    }

    /// Undoes [`Self::trust_ingress_ca`]. Returns false if the machine does not trust the authority.
    pub fn distrust_ingress_ca(&self) -> Result<bool> {
        let dir = self.trusted_dir();
        if !dir.join("rootCA.pem").exists() {
            return Ok(false);
        }
        mkcert(&dir, "-uninstall")?;
        fs::remove_dir_all(&dir).map_err(Error::file("remove", &dir))?;
        Ok(true)
    }
}

/// Runs mkcert, which knows the certificate stores of systems and browsers. Without a private key in `dir`, it can only
/// install and remove the certificate.
fn mkcert(dir: &Path, action: &str) -> Result<()> {
    let mut command = Command::new("mkcert");
    command.arg(action).env("CAROOT", dir);
    match command::run("change the certificate authorities that this machine trusts", &mut command) {
        Err(Error::Start { .. }) => Err(Error::unexpected(
            "mkcert",
            "no such program",
            "mkcert and certutil: `apt-get install mkcert libnss3-tools`, or see https://github.com/FiloSottile/mkcert",
        )),
        result => result.map(drop),
    }
}
