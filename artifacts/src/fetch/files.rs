//! Downloads files over HTTP, and checks them against their published checksums.

use std::{
    fs::{self, File},
    io::{Read as _, Write as _},
    path::Path,
};

use reqwest::{
    StatusCode, Url,
    header::{CONTENT_RANGE, RANGE},
};

use super::{
    client::{self, cause_of, send},
    retry::{Failure, persist},
};
use crate::{
    cache,
    error::{Error, Result},
    progress::{Progress, Task},
    session::Session,
};

/// A transfer that got this much further does not count as a failed attempt.
const REAL_PROGRESS: u64 = 1 << 20;
/// The longest file of checksums or versions.
const TEXT_LIMIT: u64 = 1 << 20;

/// A file on a server.
pub(crate) struct Remote<'a> {
    session: &'a Session<'a>,
    /// It can contain a password, so messages show only the parts below.
    url: Url,
    host: String,
    pub(crate) name: String,
}

impl<'a> Remote<'a> {
    pub(crate) fn new(session: &'a Session<'a>, url: &str) -> Result<Self> {
        let url = Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or_else(|| {
            Error::unexpected(
                "the address of a mirror or a packed release",
                "no valid URL",
                "one that starts with http:// or https://",
            )
        })?;
        let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
        let host = format!("{}{port}", url.host_str().unwrap_or_default());
        let name = url.path().rsplit('/').next().unwrap_or_default().to_owned();
        Ok(Self { session, url, host, name })
    }

    /// Returns an official file, on the user's mirror if there is one.
    pub(crate) fn official(session: &'a Session<'a>, url: &str) -> Result<Self> {
        Self::new(session, &session.settings.mirrored(url))
    }

    pub(crate) fn shown(&self) -> String {
        format!("{}://{}{}", self.url.scheme(), self.host, self.url.path())
    }

    /// Fails unless the server has the file.
    pub(crate) fn probe(&self) -> Result<()> {
        let (client, task) = (client::of(self.session)?, self.session.task(&self.name));
        task.show(Progress::Text(&format!("asking {}", self.host)));
        self.persist(|| send(client.head(self.url.clone())).map(drop))
    }

    pub(crate) fn text(&self) -> Result<String> {
        let client = client::of(self.session)?;
        self.persist(|| {
            let mut bytes = Vec::new();
            let read = send(client.get(self.url.clone()))?.take(TEXT_LIMIT).read_to_end(&mut bytes);
            read.map_err(|error| Failure::Busy(cause_of(&error), None))?;
            Ok(String::from_utf8_lossy(&bytes).into_owned())
        })
    }

    /// Returns the SHA-256 that a file of checksums has for this file.
    pub(crate) fn published_digest(&self, checksums: &Self) -> Result<String> {
        let missing = |cause| Error::NoChecksum { what: self.name.clone(), cause };
        let text = checksums.text().map_err(|error| match error {
            Error::Unavailable(cause) => missing(cause),
            other => other,
        })?;
        digest_in(&text, &self.name).ok_or_else(|| missing(format!("found none in {}", checksums.shown())))
    }

    /// Downloads the file, and fails unless it has this SHA-256. A download that breaks off continues where it ended, also in a later run.
    pub(crate) fn download(&self, expected: &str, to: &Path) -> Result<()> {
        let part = self.session.settings.cache.join("downloads").join(expected);
        if cache::digest_of(&part).ok().as_deref() != Some(expected) {
            self.transfer(&part, true)?;
            let found = cache::digest_of(&part)?;
            if found != expected {
                fs::remove_file(&part).map_err(Error::file("delete", &part))?;
                return Err(Error::WrongChecksum { url: self.shown(), found, expected: expected.to_owned() });
            }
        }
        fs::rename(&part, to).map_err(Error::file("move", &part))
    }

    /// Downloads a file that has no checksum. Its bytes can differ between requests, so each attempt starts at the beginning.
    pub(crate) fn download_unchecked(&self, to: &Path) -> Result<()> {
        self.transfer(to, false)
    }

    fn transfer(&self, path: &Path, resumes: bool) -> Result<()> {
        let task = self.session.task(&self.name);
        let size = || fs::metadata(path).map_or(0, |file| file.len());
        let mut furthest = size();
        self.persist(|| match self.receive(path, if resumes { size() } else { 0 }, &task) {
            Err(Failure::Busy(..)) if resumes && size() >= furthest + REAL_PROGRESS => {
                furthest = size();
                Err(Failure::Interrupted)
            }
            result => result,
        })
    }

    /// Writes the file from this byte on.
    fn receive(&self, path: &Path, start: u64, task: &Task<'_>) -> Result<(), Failure> {
        let request = client::of(self.session)?.get(self.url.clone());
        let mut response =
            send(if start > 0 { request.header(RANGE, format!("bytes={start}-")) } else { request })?;
        let range =
            response.headers().get(CONTENT_RANGE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let mut done = match response.status() {
            StatusCode::PARTIAL_CONTENT if range.starts_with(&format!("bytes {start}-")) => start,
            StatusCode::PARTIAL_CONTENT | StatusCode::RANGE_NOT_SATISFIABLE if start > 0 => {
                return self.receive(path, 0, task);
            }
            // A server that cannot continue sends the whole file.
            _ => 0,
        };
        let failed = Error::file("write", path);
        let mut file = File::options().create(true).append(true).open(path).map_err(&failed)?;
        file.set_len(done).map_err(&failed)?;
        let (total, mut buffer) =
            (response.content_length().map(|left| done.saturating_add(left)), vec![0; 1 << 16]);
        loop {
            self.session.go_on()?;
            task.show(Progress::Bytes { done, total });
            let broke_off =
                |error| Failure::Busy(format!("the download broke off ({})", cause_of(&error)), None);
            match response.read(&mut buffer).map_err(broke_off)? {
                0 => return Ok(()),
                count => {
                    file.write_all(&buffer[..count]).map_err(&failed)?;
                    done += count as u64;
                }
            }
        }
    }

    fn persist<T>(&self, attempt: impl FnMut() -> Result<T, Failure>) -> Result<T> {
        persist(self.session, &self.host, &self.name, attempt)
    }
}

/// Finds the digest of a file in the output of `sha256sum`, or in a text that is only a digest.
fn digest_in(checksums: &str, name: &str) -> Option<String> {
    let digest =
        checksums.lines().find_map(|line| match line.split_whitespace().collect::<Vec<_>>()[..] {
            [digest] => Some(digest),
            [digest, path] if path.rsplit(['*', '/']).next() == Some(name) => Some(digest),
            _ => None,
        })?;
    (digest.len() == 64 && digest.chars().all(|c| c.is_ascii_hexdigit())).then(|| digest.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_have_many_forms() {
        let (right, wrong) = ("a".repeat(64), "b".repeat(64));
        for text in [
            right.clone(),
            format!("{}\r\n", right.to_uppercase()),
            format!("{wrong}  x.tgz.sig\n{right}  x.tgz\n"),
            format!("{right} *x.tgz"),
            format!("{right}  ./release/x.tgz"),
        ] {
            assert_eq!(digest_in(&text, "x.tgz").as_ref(), Some(&right), "{text}");
        }
        for text in ["", "<html>\n", "../../etc/passwd", &format!("{wrong}  y.tgz")] {
            assert_eq!(digest_in(text, "x.tgz"), None, "{text}");
        }
    }
}
