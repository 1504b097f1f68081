//! Bug report: the archive of `dui doctor --report`.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::Path;

use dui::files::save::save;
use dui_client::{Client, Code, Diagnosis};
use dui_node::health::TOP;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::Serialize;

use crate::failure::Failure;
use crate::settings::{Loaded, for_report};
use crate::text::Text;
use crate::version::version;

/// The text of each file, by its path.
#[derive(Default)]
pub(crate) struct BugReport(BTreeMap<String, String>);

impl BugReport {
    /// Lets the node examine itself, and keeps all that it can tell.
    pub(crate) async fn gather(
        &mut self,
        client: &Client,
        join: &[String],
    ) -> Result<Diagnosis, Failure> {
        let mut health = client.health_report().await;
        for it in health.iter_mut().flat_map(|it| &mut it.conditions) {
            it.cause = without_clients(&it.cause).into();
        }
        self.add("verdict", health);
        self.add("members", client.members(&[]).await);
        self.add("managers", client.managers().await);
        let answer = match client.doctor_with_files(join).await {
            // An older node has no files.
            Err(error) if error.is(Code::BadParameter) => return Ok(client.doctor(join).await?),
            answer => answer?,
        };
        self.0
            .append(&mut serde_json::from_value(answer["files"].clone())?);
        Ok(serde_json::from_value(answer)?)
    }

    fn add(&mut self, name: &str, answer: Result<impl Serialize, impl ToString>) {
        let (end, text) = match answer {
            Ok(it) => (
                "json",
                serde_json::to_string_pretty(&it).unwrap_or_default(),
            ),
            Err(why) => ("missing.txt", why.to_string()),
        };
        self.0.insert(format!("{name}.{end}"), text + "\n");
    }

    pub(crate) fn note_no_node(&mut self, loaded: Option<&Loaded>) {
        self.0
            .insert("missing.txt".into(), "no node runs on this host\n".into());
        self.0
            .extend(loaded.map(|it| ("settings.toml".into(), for_report(it))));
    }

    pub(crate) fn write(
        mut self,
        found: &Result<Diagnosis, Failure>,
        path: &Path,
    ) -> Result<(), Failure> {
        let mut found = found
            .as_ref()
            .cloned()
            .map_err(|_| "the node has made no diagnosis");
        let findings = found.iter_mut().flat_map(|it| &mut it.findings);
        for it in findings.filter(|it| it.code == "configuration") {
            it.detail = "left out, because it can quote a secret".into();
        }
        self.add("doctor", found);
        self.0
            .insert("version.txt".into(), format!("{}\n", version()));
        let (written, path) = (
            self.archive().and_then(|bytes| save(path, &bytes)),
            path.display(),
        );
        written.map_err(|why| Failure::failed(format!("cannot write {path}: {why}")))?;
        let line = format!(
            "dui: wrote {path}. It has names and addresses, but no secret and no value of an entry"
        );
        _ = io::stderr().write_all(Text::line(line).as_str().as_bytes());
        Ok(())
    }

    fn archive(&self) -> io::Result<Vec<u8>> {
        let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
        for (path, text) in &self.0 {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o644);
            header.set_mtime(jiff::Timestamp::now().as_second().unsigned_abs());
            archive.append_data(&mut header, inside(path), text.as_bytes())?;
        }
        archive.into_inner()?.finish()
    }
}

pub(crate) fn without_clients(cause: &str) -> &str {
    cause.split(TOP).next().unwrap_or_default()
}

/// A path has the name of a node, which can be any text.
fn inside(path: &str) -> String {
    let plain = path.replace(|it: char| !it.is_alphanumeric() && !"/.-".contains(it), "_");
    format!("dui-report/{}", plain.replace("..", "__"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_name_leads_out_of_the_folder() {
        assert_eq!(super::inside("../é\n\\x/a.txt"), "dui-report/__/é__x/a.txt");
    }
}
