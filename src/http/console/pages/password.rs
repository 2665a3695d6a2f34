//! The page on which users change their own password.

use std::sync::Arc;

use axum::{extract::State, response::Response};

use super::super::{
    BAD_ACCOUNT, Console, account,
    form::SubmittedForm,
    i18n::Lang,
    password,
    view::{self, Form, Input, Page, show},
    viewer::Viewer,
};
use errors::Fault;
use model::china::text::compact_upper;

/// Handles `GET /console/password`: shows the password change form.
pub(in super::super) async fn page(viewer: Viewer) -> Response {
    let mut page = password_form(viewer.lang, viewer.base());
    if viewer.must_change_password() {
        let text = viewer.lang.t(
            "建立或重置账号的人也知道现在的密码，修改后才能使用其他页面。请等验证器显示下一个验证码。",
            "The person who created or reset this account knows its password. Change it to continue, using the next code \
             from your authenticator.",
        );
        page = page.note("", text);
    }
    show(&viewer, Ok(page))
}

fn password_form(lang: Lang, base: &str) -> Page {
    let inputs = vec![
        Input::secret("old", lang.t("原密码", "Old password"), "current-password"),
        Input::line("code", lang.t("验证码", "Code"), ""),
        Input::secret("new", lang.t("新密码（至少 12 位）", "New password, at least twelve characters"), "new-password"),
        Input::secret("again", lang.t("再次输入新密码", "Repeat the new password"), "new-password"),
    ];
    let title = lang.t("修改密码", "Change password");
    Page::new(title).with(Form::post(title, format!("{base}/password"), inputs, lang.t("修改", "Change it"))).width("half")
}

/// Handles `POST /console/password`: changes the user's own password after checking the old password and a TOTP code, and ends
/// their other sessions.
pub(in super::super) async fn change(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    let viewer = &form.viewer;
    let text =
        viewer.lang.t("密码已修改，其他地方的登录已退出。", "Your password is changed, and your other sessions have ended.");
    view::after_action(viewer, apply_change(&console, &form).await.map(|()| (viewer.base().to_owned(), text.to_owned())))
}

async fn apply_change(console: &Console, form: &SubmittedForm) -> Result<(), Fault> {
    console.admit_login(form.viewer.base())?;
    let (fields, viewer) = (&form.fields, &form.viewer);
    let (old, new) = (fields.get("old"), fields.get("new"));
    if new != fields.get("again") {
        return Err(Fault::new(BAD_ACCOUNT, "the two new passwords differ"));
    }
    let old = if old.chars().count() > password::MAX_LENGTH { "" } else { old };
    let _permit = console.password_permits.acquire().await;
    let code = compact_upper(fields.get("code"), 6);
    account::change_password(&console.hub.store, &console.hub.keys, &viewer.name, &viewer.session, old, &code, new).await
}
