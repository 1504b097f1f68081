//! Follow: compares the settings file and `--consul-dir` with what a running node uses.
//!
//! SIGHUP applies the log level and the instances of services. All else needs a restart. Until
//! then, the difference is a condition.

use std::path::PathBuf;

use dui::Server;
use dui::reload::{Files, Outcome, User};
use dui::services::{Definition, Services};

use super::consul_dir;
use super::load::Loaded;
use super::print::for_report;
use super::table::Settings;
use super::value::LogLevel;

/// Lets the reloader of `server` follow the settings, which `load` reads.
pub(crate) fn follow(
    server: &mut Server,
    file: Option<PathBuf>,
    loaded: Loaded,
    load: impl Fn() -> Result<Loaded, String> + Send + Sync + 'static,
    set_level: impl Fn(LogLevel) + Send + 'static,
) {
    dui_api::tasks::note_settings(for_report(&loaded));
    let directory = loaded.settings.consul_dir.value.clone();
    let files = Files::new(file.into_iter().chain(directory).collect(), move || {
        Ok(load())
    });
    let in_use = InUse {
        names: files.names(),
        settings: loaded.settings,
        instances: loaded.instances,
        services: server.services().clone(),
        set_level: Box::new(set_level),
    };
    server
        .reloader()
        .follow(files.selecting(consul_dir::is_read), in_use);
}

struct InUse {
    names: String,
    settings: Settings,
    instances: Vec<Definition>,
    services: Services,
    set_level: Box<dyn Fn(LogLevel) + Send>,
}

impl User<Result<Loaded, String>> for InUse {
    async fn take(&mut self, read: Result<Loaded, String>, is_asked: bool) -> Outcome {
        let names = &self.names;
        // The reason can quote the file, which not every reader of conditions may see.
        let loaded = read.map_err(|reason| {
            if is_asked {
                tracing::error!(target: "dui", event = "reload_failed", reason);
            }
            format!("{names}: the settings cannot be read, and --print-config says why")
        })?;
        if is_asked {
            let level = loaded.settings.log_level.value;
            (self.set_level)(level);
            self.settings.log_level.value = level;
            self.instances.clone_from(&loaded.instances);
            self.services.configure(loaded.instances.clone());
            tracing::info!(target: "dui", event = "reloaded", log_level = %level);
        }
        match self.settings.differences(&loaded.settings).as_slice() {
            [] if loaded.instances == self.instances => Ok(()),
            [] | ["log-level"] => Err(format!(
                "{names}: a change waits for SIGHUP, or in a terminal for a restart"
            )),
            all => Err(format!(
                "{names}: a change of {} waits for a restart",
                all.join(", ")
            )),
        }
    }
}
