//! A partner's request-signing keys, and their rotation.

use std::sync::Arc;

use axum::{extract::State, response::Response};

use super::partner_of;
use crate::{
    Console, INVALID_CHOICE,
    access::not_found,
    form::{SubmittedForm, foreign_form_error},
    pages::partners::detail::key_table,
    view::{self, Form, Input, Page, show},
    viewer::Viewer,
};
use api::v1::keys::{self, Key};
use crypto::signature::algorithm;
use errors::Fault;
use ledger::actor::Actor;
use model::clock;

const PATH: &str = "/portal/keys";

async fn load(console: &Console, viewer: &Viewer) -> Result<Vec<Key>, Fault> {
    keys::load_all(&console.hub.store, &partner_of(console, viewer)?.slug).await.map_err(|error| error.fault())
}

/// Handles `GET /portal/keys`.
pub(super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    let lang = viewer.lang;
    let page = load(&console, &viewer).await.map(|all| {
        let note = lang.t(
            "登记新公钥后，原密钥还可使用 7 天。私钥只保存在本单位，不要在此填写。",
            "After you add a public key, the earlier keys stay valid for seven days. Never enter a private key here.",
        );
        let (add, retire) = (lang.t("登记新公钥", "Add the key"), lang.t("立即停用", "Retire it now"));
        let page = key_table(lang, Page::new(lang.t("签名密钥", "Keys")).note("", note), &all);
        let page = page.with(Form::actions(
            add,
            PATH.to_owned(),
            vec![Input::line("public_key", lang.t("公钥", "Public key"), "")],
            &[("add", add)],
        ));
        let valid: Vec<_> =
            all.iter().filter(|key| key.is_valid(clock::millis())).map(|key| (key.serial.to_string(), key.id())).collect();
        let has_spare = valid.len() > 1;
        let inputs = vec![Input::choice("serial", lang.t("密钥", "Key"), valid, "")];
        page.with_some(
            has_spare.then(|| Form::actions(lang.t("停用密钥", "Retire a key"), PATH.to_owned(), inputs, &[("retire", retire)])),
        )
    });
    show(&viewer, page)
}

/// Handles `POST /portal/keys`: adds a public key or retires one.
pub(super) async fn change(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    view::after_action(&form.viewer, apply(&console, &form).await.map(|message| (PATH.to_owned(), message)))
}

async fn apply(console: &Console, SubmittedForm { viewer, fields }: &SubmittedForm) -> Result<String, Fault> {
    let (lang, store, partner) = (viewer.lang, &console.hub.store, partner_of(console, viewer)?);
    let (by, failed) = (Actor::new(&viewer.name, &console.hub.keys), |error: db::Error| error.fault());
    let valid = load(console, viewer).await?.iter().filter(|key| key.is_valid(clock::millis())).count();
    match fields.get("deed") {
        "add" if valid == 0 && partner.conformance.is_some() => {
            Err(Fault::new(INVALID_CHOICE, "the first key needs a conformance certificate"))
        }
        "add" => {
            let public = algorithm::public(fields.get("public_key"))
                .map_err(|_| Fault::new(INVALID_CHOICE, "the public key is invalid"))?;
            let added = keys::add(store, &partner.slug, public.as_ref(), by).await.map_err(failed)?;
            let id = added.ok_or_else(|| Fault::new(INVALID_CHOICE, "the key is retired, or four keys are valid"))?.id();
            Ok(lang.pick(format!("已登记，密钥编号为 {id}。"), format!("The key is registered as {id}.")))
        }
        "retire" if valid < 2 => Err(Fault::new(INVALID_CHOICE, "the last valid key cannot be retired")),
        "retire" => {
            let serial = fields.get("serial").parse().map_err(|_| not_found())?;
            let is_retired = keys::retire(store, &partner.slug, serial, by).await.map_err(failed)?;
            is_retired.then(|| lang.t("密钥已停用。", "The key is retired.").to_owned()).ok_or_else(not_found)
        }
        _ => Err(foreign_form_error()),
    }
}
