//! The table of all operations of the API.

/// The description of one API operation, with English and Chinese summaries.
pub struct Operation {
    pub method: &'static str,
    pub path: &'static str,
    pub id: &'static str,
    pub en: &'static str,
    pub zh: &'static str,
    /// Whether requests must be signed.
    pub signed: bool,
    /// Query parameter names, as the OpenAPI module defines them.
    pub query: &'static [&'static str],
    /// HTTP status on success.
    pub status: u16,
}

macro_rules! operations {
    ($($id:ident $method:ident $path:literal $signed:literal [$($query:literal),*] $status:literal, $en:literal $zh:literal;)*) => {
        /// All API operations, in the order in which a partner typically starts to use them.
        pub const OPERATIONS: &[Operation] = &[$(Operation {
            method: stringify!($method), path: $path, id: stringify!($id), en: $en, zh: $zh, signed: $signed,
            query: &[$($query),*], status: $status,
        }),*];
    };
}

operations! {
    describe GET "/v1/openapi.json" false [] 200, "Get this OpenAPI 3.1 description" "本接口描述";
    read GET "/v1/docs" false [] 200, "Get the HTML API reference" "接口文档页面";
    list_errors GET "/v1/meta/errors" false [] 200, "List all errors with their messages and hints, and whether a retry helps" "错误码表";
    list_services GET "/v1/meta/services" true [] 200, "List datasets and operations, with the caller's access or the reason for its denial" "服务发现";
    list_allowed GET "/v1/meta/allowed" true [] 200, "List the caller's agreements, with every field and its masking" "本机构协议";
    list_keys GET "/v1/keys" true [] 200, "List the caller's public keys" "密钥列表";
    add_key POST "/v1/keys" true [] 201, "Add a new key. The old one stays valid for seven days" "新增密钥";
    retire_key DELETE "/v1/keys/{serial}" true [] 204, "Retire a key immediately" "停用密钥";
    list_events GET "/v1/events" true ["number", "limit"] 200, "Read the mailbox after a cursor, oldest first. Safe to repeat" "拉取事件";
    acknowledge_events POST "/v1/events/ack" true [] 200, "Acknowledge all events up to the cursor" "确认已收";
    list_deliveries GET "/v1/deliveries" true ["after", "limit", "from", "to", "state"] 200, "List deliveries with their receipts, or with `state` the refused, parked or waiting ones" "推送记录";
    show_delivery GET "/v1/deliveries/{id}" true ["after", "limit"] 200, "Get one delivery and a page of its resends" "单笔推送";
    resend_delivery POST "/v1/deliveries/{id}/resend" true [] 202, "Resend a delivery under the same id. Also works for a dead letter, and for an open query (by its number)" "重新发送";
    list_endpoints GET "/v1/endpoints" true [] 200, "List the delivery endpoints" "接收地址";
    add_endpoint POST "/v1/endpoints" true [] 201, "Register a webhook URL inside the agreed networks" "登记接收地址";
    remove_endpoint DELETE "/v1/endpoints/{id}" true [] 204, "Remove a webhook URL. Deliveries then go to the mailbox" "注销接收地址";
    rotate_endpoint POST "/v1/endpoints/{id}/rotate" true [] 200, "Rotate the signing key. The first call adds a new key and both sign. The second call retires the old key" "轮换签名密钥";
    replay_endpoint POST "/v1/endpoints/{id}/replay" true [] 202, "Resend the deliveries of a time range" "按时间重新发送";
    add_authorisation POST "/v1/authorisations" true [] 201, "Submit a household's signed authorisation" "提交核对授权";
    revoke_authorisation DELETE "/v1/authorisations/{no}" true [] 204, "Revoke a household's authorisation. Queries that have not been sent yet are not sent" "撤销核对授权";
    list_requests GET "/v1/requests" true ["after", "limit", "from", "to", "reported_from"] 200, "List the caller's verification requests, newest first" "核对请求列表";
    add_request POST "/v1/requests" true [] 202, "Request the verification of a household under its authorisation" "提交核对请求";
    show_request GET "/v1/requests/{id}" true ["version"] 200, "Get a request's state, the providers that have not answered, and its newest report" "核对请求状态";
    appeal_request POST "/v1/requests/{id}/appeals" true [] 202, "Request a second query to one bank. A different officer at the department decides" "对单家银行反馈提出异议复查";
    answer_query POST "/v1/answers" true [] 200, "Answer a query that was fetched from the mailbox" "反馈查询结果";
    list_open_queries GET "/v1/queries/open" true ["after", "limit"] 200, "List the queries that await the caller's answer, most urgent first" "待反馈查询";
    ask_about POST "/v1/queries/{dataset}" true [] 200, "Look up one person or one case, under an agreement that allows lookups" "按人或按业务编号查询数据";
    list_batches GET "/v1/batches" true ["after", "limit", "from", "to"] 200, "List the caller's batches, newest first" "批次列表";
    add_batch POST "/v1/batches" true [] 201, "Register a batch by its manifest" "登记批次";
    show_batch GET "/v1/batches/{id}" true [] 200, "Get the state and errors of a batch" "批次状态";
    upload_batch PUT "/v1/batches/{id}/file" true [] 200, "Upload the batch file: one JSON record per line, at most 8 MiB" "上传批次文件";
    show_bill GET "/v1/bills/{date}" true ["open"] 200, "Get a day's reconciliation file: count, digests and a short-lived link" "对账单";
    fetch_file GET "/v1/files/{token}" false [] 200, "Download the file of a link" "下载对账文件";
    show_schema GET "/v1/schemas/{dataset}/{version}" false [] 200, "Get the full schema of a dataset, independent of any agreement" "数据标准";
    show_partner_schema GET "/v1/schemas/{token}/{dataset}/{version}" false [] 200, "Get the schema of the `data` that one partner receives, which `dataschema` in its events refers to" "本机构所收数据的结构";
    list_disclosures GET "/v1/disclosures" false ["division", "limit", "place"] 200, "List today's public notices, as a JSON feed" "今日公开公示";
    list_disasters GET "/v1/disasters" true [] 200, "List reported disasters, for partners with an agreement on disaster reports" "灾害过程列表";
    show_disaster GET "/v1/disasters/{event}" true ["division", "as_of"] 200, "Get a disaster's state in a division at a given time: totals, missing, late or queried reports, and other \
         agencies' figures" "灾情汇总";
    trigger POST "/v1/sandbox/trigger" true [] 202, "In a sandbox, trigger an event, a verification with a forced outcome, a later day or a failing bank" "沙箱：触发事件";
    list_disputes GET "/v1/disputes" true ["after", "limit", "from", "to"] 200, "List the caller's disputes" "更正申请列表";
    open_dispute POST "/v1/disputes" true [] 201, "Dispute a field of a received record. Repeating the request returns the same dispute" "提出更正申请";
    show_dispute GET "/v1/disputes/{id}" true [] 200, "Get a dispute's state, its answer, and how many receivers have the correct value" "更正申请状态";
    check_eligibility POST "/v1/aid/eligibility" true [] 200, "Check whether a person is eligible on a day, and how much of the caps remains" "查询救助资格";
    register_visit POST "/v1/aid/visits" true [] 201, "Register an admission. The patient's category on that day applies" "入院登记";
    cancel_visit POST "/v1/aid/visits/{id}/cancel" true [] 200, "Cancel an admission that was not settled" "取消登记";
    presettle POST "/v1/aid/presettlements" true [] 200, "Calculate what would be paid, without paying" "预结算";
    settle POST "/v1/aid/settlements" true [] 201, "Settle a bill. Repeating the request returns the same result" "结算";
    show_settlement GET "/v1/aid/settlements/{id}" true ["institution"] 200, "Get a settlement, by its number or by institution-visit_no-seq" "查询结算结果";
    reverse_settlement POST "/v1/aid/settlements/{id}/reverse" true [] 201, "Reverse a whole settlement" "冲正";
    upload_lines POST "/v1/aid/settlements/{id}/lines" true [] 200, "Upload the expense lines of a settlement, in one or several parts" "上传费用明细";
    show_day GET "/v1/aid/days/{date}" true ["institution"] 200, "List all settlements and reversals of a day" "日结算明细";
    check_day POST "/v1/aid/days/{date}" true [] 200, "Reconcile the institution's own records of a day. There are five possible results" "日对账";
    dispute_difference POST "/v1/aid/disputes" true [] 200, "Dispute a reconciliation difference" "对账差异申诉";
    list_statements GET "/v1/aid/statements" true ["institution", "after", "limit"] 200, "List monthly statements by paying county, newest first. The default `limit` is 500" "清算单列表";
    confirm_statement POST "/v1/aid/statements/{id}/confirm" true [] 200, "Confirm a statement" "确认清算单";
    show_till_list GET "/v1/aid/till" true ["institution"] 200, "Get the signed list of eligible buyers for an offline till, valid for one day" "离线资格名单";
    take_till_sales POST "/v1/aid/till" true [] 200, "Upload sales that were made offline" "上传离线销售";
    list_matters GET "/v1/matters" true ["after", "limit", "from", "to"] 200, "List the service requests of the caller's department, oldest first" "本部门事项列表";
    show_matter GET "/v1/matters/{id}" true [] 200, "Get a service request's state, its deadline clock, and the steps allowed now" "事项状态";
    step_matter POST "/v1/matters/{id}/steps" true [] 200, "Report a step: accept, suspend, resume, complete, reject or return. Repeating it changes nothing" "反馈办理环节";
    add_service_request POST "/v1/service-requests" true [] 202, "Submit a citizen's request from the caller's platform. The same request on another platform belongs to the same matter" "提交网上申请";
    show_service_request GET "/v1/service-requests/{id}" true [] 200, "Get the progress of a request, by its number on the caller's platform" "申请办理进度";
    evaluate_service_request POST "/v1/service-requests/{id}/evaluation" true [] 200, "Submit the citizen's rating, within 15 days of completion" "评价办理结果";
}

/// Returns whether the route pattern `path` supports `method`. HEAD is treated as GET.
pub fn supports_method(path: &str, method: &str) -> bool {
    let method = if method == "HEAD" { "GET" } else { method };
    OPERATIONS.iter().any(|operation| operation.path == path && operation.method == method)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn operations_are_unique() {
        let mut seen = BTreeSet::new();
        for operation in OPERATIONS {
            assert!(seen.insert((operation.method, operation.path)) && seen.insert(("", operation.id)), "{}", operation.id);
        }
        assert!(
            supports_method("/v1/keys", "POST") && supports_method("/v1/keys", "HEAD") && !supports_method("/v1/keys", "PATCH")
        );
    }
}
