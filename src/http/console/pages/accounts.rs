//! The account management page: users, their roles and their divisions.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    response::Response,
};
use sha2::{Digest, Sha256};

use super::super::{
    Console, FORBIDDEN, INVALID_CHOICE, WRONG_ACCOUNT,
    access::not_found,
    account::{self, Account, NewAccount},
    form::{SubmittedForm, foreign_form_error},
    i18n::{Lang, localized_term},
    repository::accounts::{self, Credentials},
    typed_input::normalize_input,
    view::{self, Cell, Form, Health, Input, Page, Part, division_name, format_timestamp, show},
    viewer::Viewer,
};
use qrcode::{Color, QrCode};

use auth::role::{Permission, Role};
use errors::Fault;
use model::clock;

/// Width of the QR code's quiet zone, in modules. Cameras need this margin to detect the code.
const QUIET_ZONE: usize = 4;

const PATH: &str = "/console/accounts";

/// Handles `GET /console/accounts`: lists the accounts, with the forms that create one.
pub(in super::super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    let page = async {
        viewer.need(Permission::Manage)?;
        Ok(accounts_page(&console, viewer.lang, &account::list(&console.hub.store).await?))
    };
    show(&viewer, page.await)
}

fn heads(lang: Lang) -> &'static str {
    lang.t(
        "用户名|姓名|角色|行政区划或单位|登录方式|状态|建立时间",
        "login|name|role|division or partner|login method|state|created",
    )
}

fn cells(console: &Console, lang: Lang, account: &Account) -> Vec<Cell> {
    let state = match account.state.as_str() {
        "active" if account.locked_until > clock::millis() => Cell::tag(lang.t("已锁定", "locked"), Health::Bad),
        state => Cell::tag(localized_term(lang, state), if state == "active" { Health::Healthy } else { Health::Idle }),
    };
    let scope = match account.division.as_str() {
        _ if account.role == Role::Partner => console.receiver(lang, &account.partner),
        "" => lang.t("全省", "the province").to_owned(),
        digits => division_name(digits),
    };
    vec![
        Cell::link(account.name.as_str(), format!("{PATH}/{}", account.name)),
        account.display_name.as_str().into(),
        localized_term(lang, account.role.as_str()).into(),
        scope.into(),
        lang.t(if account.login == "hub" { "本系统" } else { "统一身份认证" }, account.login).into(),
        state,
        format_timestamp(account.created_at).into(),
    ]
}

fn role_inputs(lang: Lang, role: Role, division: &str) -> [Input; 2] {
    let roles = Role::ALL.map(|role| (role.as_str().to_owned(), localized_term(lang, role.as_str())));
    let label = lang.t("行政区划代码（全省填 220000）", "Division code; 220000 for the whole province");
    [Input::choice("role", lang.t("角色", "Role"), roles, role.as_str()), Input::line("division", label, division)]
}

fn accounts_page(console: &Console, lang: Lang, accounts: &[Account]) -> Page {
    let form = |caption: &str, action: &'static str, scope: Vec<Input>| {
        let mut inputs = vec![
            Input::line("name", lang.t("用户名（小写字母、数字）", "Login: lower-case letters and digits"), ""),
            Input::line("display_name", lang.t("姓名", "Name"), ""),
        ];
        inputs.extend(scope);
        inputs.push(Input::secret(
            "password",
            lang.t("初始密码（至少 12 位）", "Initial password, at least twelve characters"),
            "new-password",
        ));
        Form::actions(caption, PATH.to_owned(), inputs, &[(action, caption)])
    };
    let partners =
        console.hub.agreements.partners().iter().map(|partner| (partner.slug.clone(), console.receiver(lang, &partner.slug)));
    let partners = std::iter::once((String::new(), lang.t("请选择", "choose").to_owned())).chain(partners);
    Page::new(lang.t("账号管理", "Accounts"))
        .list(lang.t("账号", "Accounts"), heads(lang), accounts.iter().map(|account| cells(console, lang, account)), "")
        .with(form(lang.t("新建账号", "Create an account"), "add", role_inputs(lang, Role::Viewer, "").into()))
        .width("half")
        .with(form(
            lang.t("开通对接单位门户", "Create a portal account"),
            "add-partner",
            vec![Input::choice("partner", lang.t("对接单位", "Partner"), partners, "")],
        ))
        .width("half")
}

/// Handles `GET /console/accounts/{name}`: shows an account with the forms that change it.
pub(in super::super) async fn one(State(console): State<Arc<Console>>, viewer: Viewer, Path(name): Path<String>) -> Response {
    let page = async {
        viewer.need(Permission::Manage)?;
        Ok(account_page(&console, viewer.lang, &load(&console, &name).await?))
    };
    show(&viewer, page.await)
}

async fn load(console: &Console, name: &str) -> Result<Credentials, Fault> {
    accounts::credentials(&console.hub.store, name).await.map_err(|error| error.fault())?.ok_or_else(not_found)
}

/// Returns a value that changes with each reset, so that reloading the page after a reset does not reset the account again.
fn reset_stamp(found: &Credentials) -> String {
    hex::encode(&Sha256::digest(&found.encrypted_totp)[..8])
}

fn account_page(console: &Console, lang: Lang, found: &Credentials) -> Page {
    let account = &found.account;
    let form = |page: Page, caption: &str, action: &'static str, mut inputs: Vec<Input>| {
        inputs.push(Input::hidden("name", account.name.as_str()));
        page.with(Form::actions(caption, PATH.to_owned(), inputs, &[(action, caption)])).width("half")
    };
    let rows = heads(lang).split('|').map(str::to_owned).zip(cells(console, lang, account)).skip(1).collect();
    let mut page = Page::new(&account.name).with(Part::Pairs { caption: lang.t("概要", "Summary").to_owned(), rows });
    page = form(
        page,
        lang.t("修改姓名", "Change the name"),
        "rename",
        vec![Input::line("display_name", lang.t("姓名", "Name"), &account.display_name)],
    );
    let (is_local, is_active) = (account.login == "hub", account.state == "active");
    if is_local && account.role != Role::Partner {
        let division = if account.division.is_empty() { "220000" } else { &account.division };
        page = form(
            page,
            lang.t("变更角色和区划", "Change role and division"),
            "assign",
            role_inputs(lang, account.role, division).into(),
        );
    }
    if is_local && is_active {
        let password =
            Input::secret("password", lang.t("新密码（至少 12 位）", "New password, at least twelve characters"), "new-password");
        page = form(
            page,
            lang.t("重置密码和验证器", "Reset password and second factor"),
            "reset",
            vec![password, Input::hidden("stamp", reset_stamp(found))],
        );
    }
    if !is_active || account.locked_until > clock::millis() {
        page = form(page, lang.t("启用账号", "Enable the account"), "enable", Vec::new());
    }
    if is_active { form(page, lang.t("停用账号", "Disable the account"), "disable", Vec::new()) } else { page }
}

/// Handles `POST /console/accounts`: creates or changes an account, as the field `deed` says.
pub(in super::super) async fn change(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    let (viewer, name) = (&form.viewer, normalize_input(form.fields.get("name")));
    match apply_change(&console, &form, &name).await {
        Ok(Some(secret)) => show(viewer, Ok(totp_secret_page(viewer.lang, &name, &secret))),
        result => view::after_action(
            viewer,
            result.map(|_| (format!("{PATH}/{name}"), viewer.lang.t("账号已更新。", "The account is updated.").to_owned())),
        ),
    }
}

/// Returns the new TOTP secret after a creation or a reset. Users cannot disable their own account or change its role.
async fn apply_change(
    console: &Console,
    SubmittedForm { viewer, fields }: &SubmittedForm,
    name: &str,
) -> Result<Option<String>, Fault> {
    viewer.need(Permission::Manage)?;
    let (store, keys, by) = (&console.hub.store, &console.hub.keys, viewer.name.as_str());
    let (password, display_name, division) =
        (fields.get("password"), fields.get("display_name"), normalize_input(fields.get("division")));
    let role = || Role::named(fields.get("role")).ok_or_else(foreign_form_error);
    account::check_display_name(display_name)?;
    let secret = match fields.get("deed") {
        "add" => account::add(store, keys, &NewAccount { name, role: role()?, division: &division, password }, by).await?,
        "add-partner" => {
            let partner = console
                .hub
                .agreements
                .partner(fields.get("partner"))
                .ok_or_else(|| Fault::new(INVALID_CHOICE, "no partner was chosen"))?;
            account::add_for_partner(store, keys, name, &partner.slug, password, by).await?
        }
        "reset" => {
            let found = load(console, name).await?;
            if found.account.state != "active" {
                return Err(Fault::new(WRONG_ACCOUNT, "the account is disabled").hint("enable it first"));
            }
            if reset_stamp(&found) != fields.get("stamp") {
                return Err(Fault::new(db::WRITE_CONFLICT, "the account was changed after this page was loaded"));
            }
            return account::reset(store, keys, name, password, by).await.map(Some);
        }
        "disable" if name == by => return Err(Fault::new(FORBIDDEN, "you cannot disable your own account")),
        "assign" if name == by => return Err(Fault::new(FORBIDDEN, "you cannot change your own role")),
        "assign" => return account::assign(store, keys, name, role()?, &division, by).await.map(|()| None),
        "rename" => return account::rename(store, keys, name, display_name, by).await.map(|()| None),
        "disable" => return account::disable(store, keys, name, by).await.map(|()| None),
        "enable" => return account::enable(store, keys, name, by).await.map(|()| None),
        _ => return Err(foreign_form_error()),
    };
    if !display_name.is_empty() {
        account::rename(store, keys, name, display_name, by).await?;
    }
    Ok(Some(secret))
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
