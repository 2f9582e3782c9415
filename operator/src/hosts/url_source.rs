//! A URL as the source of an upload: `http://`, `https://`, or `file://` for files on the operator's machine.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use seedbed_hypervisor::ByteSource;
use ureq::Agent;

/// Timeout of the connection to a server, and of its first response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum pause between two parts of a file.
const READ_TIMEOUT: Duration = Duration::from_mins(1);

/// The operator cannot read files from a URL.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid url {url}: {found}; set the url in the KubernetesRelease to file:///path, http://… or https://…"
)]
pub struct UnsupportedUrl {
    url: String,
    found: String,
}

/// Returns the source at a URL, without opening it.
pub fn from_url(url: &str) -> Result<Arc<dyn ByteSource>, UnsupportedUrl> {
    let unsupported = |found: &str| UnsupportedUrl { url: redact(url), found: found.to_owned() };
    match url.split_once("://") {
        Some(("file", rest)) if rest.starts_with('/') => {
            let path =
                decode(rest).ok_or_else(|| unsupported("a % is not followed by two hexadecimal digits"))?;
            Ok(Arc::new(LocalFile { url: url.to_owned(), path }))
        }
        Some(("file", _)) => Err(unsupported("it refers to a file on another computer")),
        Some(("http" | "https", _)) => Ok(Arc::new(Download::new(url))),
        Some((scheme, _)) => Err(unsupported(&format!("the scheme {scheme} is not supported"))),
        None => Err(unsupported("it has no scheme")),
    }
}

/// Returns the URL for logs and messages, without its user name and password.
pub fn redact(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else {
        return url.to_owned();
    };
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    match authority.rsplit_once('@') {
        Some((_, host)) => format!("{scheme}://…@{host}{path}"),
        None => url.to_owned(),
    }
}

#[derive(Debug)]
struct LocalFile {
    url: String,
    path: PathBuf,
}

impl ByteSource for LocalFile {
    fn open(&self) -> io::Result<(Box<dyn Read + Send>, u64)> {
        let with_url = |error: io::Error| {
            let message = format!(
                "{}: {error}; the file must exist and be readable on the computer or in the container where the operator runs",
                self.url
            );
            io::Error::new(error.kind(), message)
        };
        let file = File::open(&self.path).map_err(with_url)?;
        let metadata = file.metadata().map_err(with_url)?;
        if !metadata.is_file() {
            return Err(with_url(io::Error::new(io::ErrorKind::InvalidInput, "not a regular file")));
        }
        Ok((Box::new(file), metadata.len()))
    }

    fn describe(&self) -> String {
        self.url.clone()
    }
}

/// A file on an HTTP server.
#[derive(Debug)]
struct Download {
    url: String,
    agent: Agent,
}

impl Download {
    fn new(url: &str) -> Self {
        let config = Agent::config_builder()
            .timeout_connect(Some(RESPONSE_TIMEOUT))
            .timeout_recv_response(Some(RESPONSE_TIMEOUT))
            .timeout_per_read(Some(READ_TIMEOUT))
            .http_status_as_error(false)
            .user_agent(concat!("seedbed-operator/", env!("CARGO_PKG_VERSION")))
            .build();
        Self { url: url.to_owned(), agent: config.new_agent() }
    }
}

impl ByteSource for Download {
    fn open(&self) -> io::Result<(Box<dyn Read + Send>, u64)> {
        let response = self.agent.get(&self.url).call().map_err(|error| {
            io::Error::other(format!(
                "{}: {error}; check that the operator can reach the server",
                redact(&self.url)
            ))
        })?;
        let status = response.status();
        if status.as_u16() != 200 {
            return Err(io::Error::other(format!(
                "{}: the server responded with {status} instead of 200 OK; check that the file exists, or change the url",
                redact(&self.url)
            )));
        }
        let body = response.into_body();
        let length = body.content_length().ok_or_else(|| {
            io::Error::other(format!(
                "{}: the response has no Content-Length, which the host needs; serve the file as a static file",
                redact(&self.url)
            ))
        })?;
        Ok((Box::new(body.into_reader()), length))
    }

    fn describe(&self) -> String {
        redact(&self.url)
    }
}

/// Decodes a percent-encoded path. Returns none if a `%` is not followed by two hexadecimal digits.
fn decode(path: &str) -> Option<PathBuf> {
    let has_digits =
        |rest: &str| rest.as_bytes().get(..2).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit));
    // The library keeps a `%` without digits.
    let is_valid = path.split('%').skip(1).all(has_digits);
    is_valid.then(|| PathBuf::from(OsString::from_vec(percent_decode_str(path).collect())))
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::TcpListener;

    use super::*;

    /// Starts a server that sends this response to the first request, and returns its URL.
    fn serve(response: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = [0; 1024];
            let _ = stream.read(&mut request).unwrap();
            stream.write_all(response.as_bytes()).unwrap();
        });
        format!("http://{address}/guest.qcow2")
    }

    fn open_error(url: &str) -> String {
        from_url(url).unwrap().open().err().unwrap().to_string()
    }

    #[test]
    fn path_of_a_local_file_is_decoded() {
        let directory = tempfile::TempDir::with_prefix("seedbed source ").unwrap();
        let folder = directory.path();
        std::fs::write(folder.join("a b"), b"bytes").unwrap();
        let url = format!("file://{}/a%20b", folder.display().to_string().replace(' ', "%20"));
        let (mut reader, length) = from_url(&url).unwrap().open().unwrap();
        let mut text = String::new();
        reader.read_to_string(&mut text).unwrap();
        assert_eq!((text.as_str(), length), ("bytes", 5));
    }

    #[test]
    fn missing_file_is_reported_with_a_remedy() {
        let message = open_error("file:///nowhere/guest.qcow2");
        assert!(
            message.contains("file:///nowhere/guest.qcow2") && message.contains("must exist"),
            "{message}"
        );
    }

    #[test]
    fn download_has_the_length_of_the_response() {
        let url = serve("HTTP/1.1 200 OK\r\nContent-Length: 5\r\nConnection: close\r\n\r\nbytes");
        let (mut reader, length) = from_url(&url).unwrap().open().unwrap();
        let mut text = String::new();
        reader.read_to_string(&mut text).unwrap();
        assert_eq!((text.as_str(), length), ("bytes", 5));
    }

    #[test]
    fn missing_download_is_reported_with_a_remedy() {
        let url = serve("HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
        let message = open_error(&url);
        assert!(
            message.contains(&url) && message.contains("404") && message.contains("change the url"),
            "{message}"
        );
    }

    #[test]
    fn download_without_length_is_rejected() {
        let url = serve("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nbytes");
        assert!(open_error(&url).contains("Content-Length"));
    }

    #[test]
    fn password_in_a_url_is_redacted() {
        assert_eq!(redact("https://me:secret@host/a@b"), "https://…@host/a@b");
        assert_eq!(redact("https://host/a@b"), "https://host/a@b");
        assert!(!from_url("ftp://me:secret@host/file").unwrap_err().to_string().contains("secret"));
    }

    #[test]
    fn unsupported_urls_are_rejected_before_opening() {
        for (url, found) in [
            ("ftp://host/file", "scheme ftp"),
            ("file://host/file", "another computer"),
            ("/file", "no scheme"),
            ("file:///a%2", "not followed by two hexadecimal digits"),
        ] {
            let message = from_url(url).unwrap_err().to_string();
            assert!(message.contains(url) && message.contains(found), "{message}");
        }
    }
}
