//! The table of all operations of the API.

use serde_json::{Value, json};

/// The description of one API operation, with English and Chinese summaries.
pub struct Operation {
    pub method: &'static str,
    pub path: &'static str,
    pub id: &'static str,
    pub en: &'static str,
    pub zh: &'static str,
    /// Whether requests must be signed.
    pub signed: bool,
    /// Query parameter names, as defined in [`super::parameter`].
    pub query: &'static [&'static str],
    /// Schema name of the request body, or empty if there is no body.
    pub body: &'static str,
    /// HTTP status on success. `answer` is the response's schema name, a media type if it is not JSON, or empty for no
    /// content.
    pub status: u16,
    pub answer: &'static str,
}

macro_rules! operations {
    ($($id:ident $method:ident $path:literal $signed:literal [$($query:literal),*] $body:literal $status:literal $answer:literal, $en:literal $zh:literal;)*) => {
        /// All API operations, in the order in which a partner typically starts to use them.
        pub const OPERATIONS: &[Operation] = &[$(Operation {
            method: stringify!($method), path: $path, id: stringify!($id), en: $en, zh: $zh, signed: $signed,
            query: &[$($query),*], body: $body, status: $status, answer: $answer,
        }),*];
    };
}

operations! {
    describe GET "/v1/openapi.json" false [] "" 200 "Description", "This description, OpenAPI 3.1" "本接口描述";
    read GET "/v1/docs" false [] "" 200 "text/html", "This description for people" "接口文档页面";
    list_errors GET "/v1/meta/errors" false [] "" 200 "ErrorList", "Every error with both messages, hint, and whether a retry helps" "错误码表";
    list_services GET "/v1/meta/services" true [] "" 200 "ServiceList", "Datasets and operations: which the caller may, and why not the others" "服务发现";
    list_allowed GET "/v1/meta/allowed" true [] "" 200 "AgreementList", "The caller's agreements, with every field and its form" "本机构协议";
    list_keys GET "/v1/keys" true [] "" 200 "KeyList", "The caller's public keys" "密钥列表";
    add_key POST "/v1/keys" true [] "NewKey" 201 "Key", "Add the next key; the old one stays good for seven days" "新增密钥";
    retire_key DELETE "/v1/keys/{serial}" true [] "" 204 "", "End a key now" "停用密钥";
    list_events GET "/v1/events" true ["number", "limit"] "" 200 "EventPage", "The mailbox, oldest first, after a cursor; may be repeated" "读取信箱";
    acknowledge_events POST "/v1/events/ack" true [] "Acknowledgement" 200 "Acknowledged", "Everything up to the cursor is safe with you" "确认已收";
    list_deliveries GET "/v1/deliveries" true ["after", "limit", "from", "to", "state"] "" 200 "DeliveryList", "What was delivered, with receipts; with `state` what was refused, is parked or waits" "交付记录";
    show_delivery GET "/v1/deliveries/{id}" true ["after", "limit"] "" 200 "Delivery", "One delivery and a page of its resends" "单笔交付";
    resend_delivery POST "/v1/deliveries/{id}/resend" true [] "" 202 "Resend", "Send one again, under the same delivery id; also one that was set aside, and a query that is open (by its number)" "重新发送";
    list_endpoints GET "/v1/endpoints" true [] "" 200 "EndpointList", "Where deliveries go" "接收地址";
    add_endpoint POST "/v1/endpoints" true [] "NewEndpoint" 201 "Endpoint", "Register an address inside the agreed networks" "登记接收地址";
    remove_endpoint DELETE "/v1/endpoints/{id}" true [] "" 204 "", "Give an address up: deliveries go to the mailbox" "注销接收地址";
    rotate_endpoint POST "/v1/endpoints/{id}/rotate" true [] "" 200 "Endpoint", "First call: a next signing key, both sign; second call: the old one ends" "轮换签名密钥";
    replay_endpoint POST "/v1/endpoints/{id}/replay" true [] "Range" 202 "Replay", "Send again what was delivered in a range of time" "按时间重新发送";
    add_authorisation POST "/v1/authorisations" true [] "Authorisation" 201 "AuthorisationTaken", "Hand in what a household has signed" "提交核对授权";
    revoke_authorisation DELETE "/v1/authorisations/{no}" true [] "" 204 "", "The household takes its authorisation back: what is not sent is not sent any more" "撤销核对授权";
    list_requests GET "/v1/requests" true ["after", "limit", "from", "to", "reported_from"] "" 200 "RequestList", "The caller's verification requests, the newest first" "核对请求列表";
    add_request POST "/v1/requests" true [] "VerificationRequest" 202 "RequestTaken", "Ask for the verification of a household under its authorisation" "提交核对请求";
    show_request GET "/v1/requests/{id}" true ["version"] "" 200 "RequestStatus", "State of a request, who did not answer yet, and its newest report" "核对请求状态";
    appeal_request POST "/v1/requests/{id}/appeals" true [] "Appeal" 202 "AppealTaken", "Ask for a second query to one bank; another person at the department decides" "对单家银行反馈提出异议复查";
    answer_query POST "/v1/answers" true [] "Answer" 200 "AnswerTaken", "Answer a query that was fetched from the mailbox" "反馈查询结果";
    list_open_queries GET "/v1/queries/open" true ["after", "limit"] "" 200 "OpenQueryList", "Queries that wait for the caller's answer, the most urgent first" "待反馈查询";
    ask_about POST "/v1/queries/{dataset}" true [] "Question" 200 "QuestionAnswer", "Ask about one person or one case, under an agreement for requests" "按人或按案件查询数据";
    list_batches GET "/v1/batches" true ["after", "limit", "from", "to"] "" 200 "BatchList", "The caller's batches, the newest first" "批次列表";
    add_batch POST "/v1/batches" true [] "Manifest" 201 "Batch", "Announce a file by its manifest" "登记批次";
    show_batch GET "/v1/batches/{id}" true [] "" 200 "Batch", "State and faults of a batch" "批次状态";
    upload_batch PUT "/v1/batches/{id}/file" true [] "BatchFile" 200 "Batch", "The file: one JSON record a line, at most 8 MiB" "上传批次文件";
    show_bill GET "/v1/bills/{date}" true ["open"] "" 200 "Bill", "The reconciliation file of a day: count, digests, short-lived link" "对账单";
    fetch_file GET "/v1/files/{token}" false [] "" 200 "text/csv", "The file behind a link" "下载对账文件";
    show_schema GET "/v1/schemas/{dataset}/{version}" false [] "" 200 "DatasetSchema", "The schema of a dataset, whatever the agreement" "数据标准";
    show_partner_schema GET "/v1/schemas/{token}/{dataset}/{version}" false [] "" 200 "DatasetSchema", "The schema of the `data` that one partner receives, as `dataschema` of its events names it" "本机构所收数据的结构";
    list_disclosures GET "/v1/disclosures" false ["division", "limit", "place"] "" 200 "Feed", "Notices to the public that stand today, as a JSON feed" "今日公开公示";
    list_disasters GET "/v1/disasters" true [] "" 200 "DisasterList", "Disasters that were reported, for partners with an agreement over disaster reports" "灾害过程列表";
    show_disaster GET "/v1/disasters/{event}" true ["division", "as_of"] "" 200 "DisasterView", "A disaster as a division looked at a time: sums, who is silent, late or asked, other agencies' figures" "灾情汇总";
    trigger POST "/v1/sandbox/trigger" true [] "Trigger" 202 "Triggered", "In a sandbox: make an event, a verification with a forced outcome, a later day or a failing bank happen" "沙箱：触发事件";
    list_disputes GET "/v1/disputes" true ["after", "limit", "from", "to"] "" 200 "DisputeList", "The caller's disputes" "更正申请列表";
    open_dispute POST "/v1/disputes" true [] "NewDispute" 201 "Dispute", "Dispute a field of something received; the same again is the same dispute" "提出更正申请";
    show_dispute GET "/v1/disputes/{id}" true [] "" 200 "Dispute", "State of a dispute, its answer, and how many receivers have the right value" "更正申请状态";
    check_eligibility POST "/v1/aid/eligibility" true [] "EligibilityQuestion" 200 "Eligibility", "Whether somebody is entitled on a day, and what is left of the caps" "查询救助资格";
    register_visit POST "/v1/aid/visits" true [] "Admission" 201 "Visit", "Register an admission; the category of that day holds" "入院登记";
    cancel_visit POST "/v1/aid/visits/{id}/cancel" true [] "OwnInstitution" 200 "CancelledVisit", "Cancel an admission that was not settled" "取消登记";
    presettle POST "/v1/aid/presettlements" true [] "VisitBill" 200 "Quote", "What would be paid; no money moves" "预结算";
    settle POST "/v1/aid/settlements" true [] "VisitBill" 201 "Settlement", "Settle; the same again gets the same answer" "结算";
    show_settlement GET "/v1/aid/settlements/{id}" true ["institution"] "" 200 "Settlement", "What became of a settlement, by its number or by institution-visit_no-seq" "查询结算结果";
    reverse_settlement POST "/v1/aid/settlements/{id}/reverse" true [] "Reversal" 201 "Settlement", "Take a whole settlement back" "冲正";
    upload_lines POST "/v1/aid/settlements/{id}/lines" true [] "ExpenseLines" 200 "LinesTaken", "The expense lines of a settlement, in one piece or several" "上传费用明细";
    show_day GET "/v1/aid/days/{date}" true ["institution"] "" 200 "Day", "All settlements and reversals of a day" "日结算明细";
    check_day POST "/v1/aid/days/{date}" true [] "OwnDay" 200 "DayReport", "Compare the institution's own day: five results" "日对账";
    dispute_difference POST "/v1/aid/disputes" true [] "DifferenceClaim" 200 "Difference", "Say why a difference of the comparison is none" "对账差异申诉";
    list_statements GET "/v1/aid/statements" true ["institution", "after", "limit"] "" 200 "StatementList", "Monthly statements by paying county, the newest first; 500 unless `limit` is given" "清算单列表";
    confirm_statement POST "/v1/aid/statements/{id}/confirm" true [] "OwnInstitution" 200 "Statement", "Agree with a statement" "确认清算单";
    show_till_list GET "/v1/aid/till" true ["institution"] "" 200 "TillList", "Who may buy, for a till without a line; signed, good for a day" "离线资格名单";
    take_till_sales POST "/v1/aid/till" true [] "TillSales" 200 "TillAnswer", "Sales that were made without a line" "上传离线销售";
    list_matters GET "/v1/matters" true ["after", "limit", "from", "to"] "" 200 "MatterList", "Matters of the caller's department, the oldest first" "本部门事项列表";
    show_matter GET "/v1/matters/{id}" true [] "" 200 "Matter", "One matter: its state, its clock, and the steps that are legal now" "事项状态";
    step_matter POST "/v1/matters/{id}/steps" true [] "Step" 200 "StepDone", "The department takes, suspends, resumes, completes, rejects or gives back; the same again changes nothing" "反馈办理环节";
    add_service_request POST "/v1/service-requests" true [] "ServiceRequest" 202 "ServiceRequestTaken", "A citizen asks on the caller's platform; the same request elsewhere is the same matter" "提交网上申请";
    show_service_request GET "/v1/service-requests/{id}" true [] "" 200 "ServiceRequestState", "How far a request of the caller's platform is, by its own number" "申请办理进度";
    evaluate_service_request POST "/v1/service-requests/{id}/evaluation" true [] "Evaluation" 200 "Evaluated", "The citizen judges the work, within 15 days of its end" "评价办理结果";
}

/// Returns whether the route pattern `path` supports `method`. HEAD is treated as GET.
pub fn supports_method(path: &str, method: &str) -> bool {
    let method = if method == "HEAD" { "GET" } else { method };
    OPERATIONS.iter().any(|operation| operation.path == path && operation.method == method)
}

/// Returns a summary of each signed operation, for `/v1/meta/services`.
pub fn operations() -> Vec<Value> {
    let signed = OPERATIONS.iter().filter(|operation| operation.signed);
    signed.map(|one| json!({ "method": one.method, "path": one.path, "en": one.en, "zh": one.zh })).collect()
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
