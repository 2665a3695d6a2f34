//! The account management page: users, their roles and their divisions.

use std::sync::Arc;

use axum::{
    extract::State,
    response::{IntoResponse, Redirect, Response},
};

use super::super::{
    Console, FORBIDDEN,
    account::{self, Account, NewAccount},
    form::{SubmittedForm, foreign_form_error},
    i18n::{Lang, localized_term},
    typed_input::normalize_input,
    view::{self, Cell, Form, Input, Page, Part, division_name, format_timestamp, show},
    viewer::Viewer,
};
use qrcode::{Color, QrCode};

use auth::role::{Permission, Role};
use errors::Fault;
use model::clock;

/// Width of the QR code's quiet zone, in modules. Cameras need this margin to detect the code.
const QUIET_ZONE: usize = 4;

/// Handles `GET /console/accounts`: lists the accounts with the forms to manage them.
pub(in super::super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    let page = async {
        viewer.need(Permission::Manage)?;
        Ok(accounts_page(viewer.lang, &account::list(&console.hub.store).await?))
    };
    show(&viewer, page.await)
}

fn accounts_page(lang: Lang, accounts: &[Account]) -> Page {
    let row = |account: &Account| {
        let locked = account.locked_until > clock::millis();
        let state = if locked { lang.t("已锁定", "locked").to_owned() } else { localized_term(lang, &account.state) };
        vec![
            account.name.as_str().into(),
            localized_term(lang, account.role.as_str()).into(),
            if account.division.is_empty() {
                lang.t("全省", "the province").into()
            } else {
                division_name(&account.division).into()
            },
            lang.t(if account.login == "hub" { "本系统" } else { "统一身份认证" }, account.login).into(),
            Cell::from(state).with_style(if locked { "bad" } else { "" }),
            format_timestamp(account.created_at).into(),
        ]
    };
    let heads = lang.t("用户名|角色|行政区划|登录方式|状态|建立时间", "name|role|division|login|state|made");
    let roles =
        Role::ALL.into_iter().map(|role| (role.as_str().to_owned(), localized_term(lang, role.as_str()), role == Role::Viewer));
    let secret = |label: &str| Input::secret("password", label, "new-password");
    let names = |action: &str| {
        let eligible = accounts.iter().filter(|account| account.login == "hub" || action != "reset");
        // Preselect nothing, or a stray click would disable the first account in the list.
        let none = (String::new(), lang.t("请选择", "choose").to_owned(), true);
        let options =
            std::iter::once(none).chain(eligible.map(|account| (account.name.clone(), account.name.clone(), false))).collect();
        Input::Choice { name: "name", label: lang.t("用户名", "Name").to_owned(), options }
    };
    let action_input = |action_input: &'static str| Input::hidden("deed", action_input);
    let form = |caption: &str, inputs: Vec<Input>| Form::post(caption, "/console/accounts".to_owned(), inputs, caption);
    Page::new(lang.t("账号管理", "Accounts"))
        .table(lang.t("账号", "Accounts"), &heads.split('|').collect::<Vec<_>>(), accounts.iter().map(row).collect())
        .with(form(
            lang.t("新建账号", "Create an account"),
            vec![
                action_input("add"),
                Input::line("name", lang.t("用户名（小写字母、数字）", "Name: lower-case letters and digits"), ""),
                Input::Choice { name: "role", label: lang.t("角色", "Role").to_owned(), options: roles.collect() },
                Input::line(
                    "division",
                    lang.t("行政区划代码（全省填 220000）", "Division code; 220000 for the whole province"),
                    "",
                ),
                secret(lang.t("初始密码（至少 12 位）", "Initial password, at least twelve characters")),
            ],
        ))
        .width("half")
        .with(form(
            lang.t("重置密码和验证器", "Reset password and second factor"),
            vec![
                action_input("reset"),
                names("reset"),
                secret(lang.t("新密码（至少 12 位）", "New password, at least twelve characters")),
            ],
        ))
        .width("half")
        .with(form(lang.t("停用账号", "Disable an account"), vec![action_input("disable"), names("disable")]))
        .width("half")
        .with(form(lang.t("启用账号", "Enable an account"), vec![action_input("enable"), names("enable")]))
        .width("half")
}

/// Handles `POST /console/accounts`: creates, resets, disables or enables an account.
pub(in super::super) async fn change(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    match apply_change(&console, &form).await {
        Ok(Some(secret)) => {
            show(&form.viewer, Ok(totp_secret_page(form.viewer.lang, &normalize_input(form.fields.get("name")), &secret)))
        }
        Ok(None) => Redirect::to("/console/accounts").into_response(),
        Err(fault) => view::fault(&form.viewer, &fault),
    }
}

/// Creates, resets, disables or enables a console account, as the form's `deed` field says. Returns the new TOTP secret after a
/// creation or reset. Users cannot disable their own account.
async fn apply_change(console: &Console, form: &SubmittedForm) -> Result<Option<String>, Fault> {
    form.viewer.need(Permission::Manage)?;
    let (store, keys, fields) = (&console.hub.store, &console.hub.keys, &form.fields);
    let (name, division) = (normalize_input(fields.get("name")), normalize_input(fields.get("division")));
    let (name, action) = (name.as_str(), fields.get("deed"));
    if name == form.viewer.name && action == "disable" {
        return Err(Fault::new(FORBIDDEN, "you cannot disable your own account"));
    }
    let (password, by) = (fields.get("password"), form.viewer.name.as_str());
    match action {
        "add" => {
            let role = Role::named(fields.get("role")).ok_or_else(foreign_form_error)?;
            account::add(store, keys, &NewAccount { name, role, division: &division, password }, by).await.map(Some)
        }
        "reset" => account::reset(store, keys, name, password, by).await.map(Some),
        "disable" => account::disable(store, keys, name, by).await.map(|()| None),
        "enable" => account::enable(store, keys, name, by).await.map(|()| None),
        _ => Err(foreign_form_error()),
    }
}

/// Builds the page that shows a new TOTP secret, which is displayed only this once.
fn totp_secret_page(lang: Lang, name: &str, secret: &str) -> Page {
    let groups: Vec<String> = secret.as_bytes().chunks(4).map(|part| String::from_utf8_lossy(part).into_owned()).collect();
    Page::new(lang.t("账号管理", "Accounts"))
        .note(
            "good",
            lang.t("请现在记下验证器密钥，本页关闭后不再显示。", "Save the second factor's secret now. It is shown only once."),
        )
        .pairs(
            lang.t("动态口令验证器", "Second factor"),
            [(lang.t("用户名", "Name"), name.into()), (lang.t("验证器密钥", "Secret"), Cell::code(groups.join(" ")))],
        )
        .with_some(qr_code(lang, name, secret))
        .with(Part::Link { text: lang.t("返回账号管理", "Back").to_owned(), href: "/console/accounts".to_owned() })
}

/// Builds the QR code with which an authenticator app imports the TOTP secret of the account `name`. Returns `None` if it
/// cannot be encoded.
fn qr_code(lang: Lang, name: &str, secret: &str) -> Option<Part> {
    let code = QrCode::new(account::authenticator(name, secret)).ok()?;
    let width = code.width();
    let dark = code.to_colors().into_iter().enumerate().filter(|(_, colour)| *colour == Color::Dark);
    let path = dark.map(|(at, _)| format!("M{} {}h1v1h-1z", at % width + QUIET_ZONE, at / width + QUIET_ZONE)).collect();
    let caption = lang.t("用验证器扫描", "Scan with an authenticator app").to_owned();
    Some(Part::Picture { caption, size: width + 2 * QUIET_ZONE, path })
}
