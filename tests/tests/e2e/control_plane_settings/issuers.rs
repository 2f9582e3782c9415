//! The mock OIDC issuers `a` and `b`, which the control plane node itself serves, and their tokens.

use std::fs;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::cluster::Cluster;
use crate::terminal::Terminal;

const ADDRESS: &str = "127.0.0.1:8443";

/// Returns the URL of an issuer or a file.
pub fn url(name: &str) -> String {
    format!("https://{ADDRESS}/{name}")
}

pub struct Issuers {
    /// A terminal in the directory with the files of the server. One key serves for TLS and signs the tokens.
    t: Terminal,
}

impl Issuers {
    pub fn start(t: &Terminal, dev: &Cluster<'_>) -> Self {
        let mut t = t.clone();
        fs::create_dir(t.here("issuers")).unwrap();
        t.cd("issuers");
        t.command("openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out crt")
            .words("-subj /CN=issuer -addext subjectAltName=IP:127.0.0.1")
            .text();
        let key =
            json!({"kty": "RSA", "alg": "RS256", "e": "AQAB", "n": URL_SAFE_NO_PAD.encode(modulus(&t))});
        t.write("keys", json!({"keys": [key]}).to_string());
        for name in ["a", "b"] {
            let discovery = json!({"issuer": url(name), "jwks_uri": url("keys")});
            t.write(format!("{name}/.well-known/openid-configuration"), discovery.to_string());
        }
        t.shell("tar --create -- * | kubectl seedbed node shell dev-cp-0 -- tar --extract --directory /srv")
            .run();
        dev.on_node("systemd-run --working-directory /srv")
            .words(&format!("openssl s_server -WWW -accept {ADDRESS} -cert crt -key key"))
            .run();
        Self { t }
    }

    /// Returns an entry of `spec.apiServer.oidc`.
    pub fn spec(&self, name: &str) -> Value {
        let certificate = fs::read_to_string(self.t.here("crt")).unwrap();
        json!({"issuerURL": url(name), "audiences": ["dev"], "certificateAuthority": certificate})
    }

    /// Returns the user name and the first group that the API server derives from a token for the subject `7` in the group `team`.
    pub fn user_of(&self, name: &str, dev: &Cluster<'_>) -> Result<String, String> {
        let review = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": self.token(name)?}});
        dev.kubectl("create --filename -")
            .field("{.status.user.username} {.status.user.groups[0]}")
            .input(review.to_string())
            .output()
    }

    fn token(&self, name: &str) -> Result<String, String> {
        let expiry = Timestamp::now().as_second() + 600;
        let claims = json!({"iss": url(name), "aud": "dev", "sub": "7", "groups": ["team"], "exp": expiry});
        let signed =
            [json!({"alg": "RS256"}), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        self.t.command("openssl dgst -sha256 -sign key -out signature").input(signed.as_str()).output()?;
        let signature = fs::read(self.t.here("signature")).unwrap();
        Ok(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }
}

fn modulus(t: &Terminal) -> Vec<u8> {
    let line = t.command("openssl rsa -in key -noout -modulus").text();
    let hex = line.trim_start_matches("Modulus=");
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}
