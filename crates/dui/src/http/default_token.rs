//! Default token: follows the file of `--default-token-file`.
//!
//! The file may come later than the node, because only a running cluster makes a token.

use std::path::PathBuf;

use dui_api::App;

use crate::files::token::{self, Secret};
use crate::reload::{Files, Outcome, Reloader, User};

struct DefaultToken(App);

pub(super) async fn follow(path: PathBuf, app: &App, reloader: &mut Reloader) {
    let (paths, own) = (vec![path.clone()], app.clone());
    let read = move || {
        if !path
            .try_exists()
            .map_err(|why| format!("{}: {why}", path.display()))?
        {
            own.drop_default_token();
        }
        token::of_file(&path)
    };
    let (file, token) = Files::open(paths, read).await;
    let user = DefaultToken(app.clone());
    if let Ok(Err(reason)) = token.map(|it| app.use_default_token(&it)) {
        user.report(&reason);
    }
    reloader.follow(file, user);
}

impl User<Secret> for DefaultToken {
    async fn take(&mut self, token: Secret, _is_asked: bool) -> Outcome {
        self.0.use_default_token(&token)
    }

    fn report(&self, reason: &str) {
        let remedy = "correct the file of --default-token-file; its last token stays in use, unless the file is removed";
        tracing::error!(target: "dui", event = "tokens_not_read", reason, remedy);
    }
}
