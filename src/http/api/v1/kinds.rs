//! The catalog of partner API errors, with messages and hints in English and Chinese.

use axum::http::StatusCode;

use errors::Code;
use settlement::processing;

/// An error type of the partner API: its code, HTTP status, messages and hints.
pub struct ProblemKind {
    pub code: Code,
    pub status: StatusCode,
    pub en: &'static str,
    pub zh: &'static str,
    pub hint: &'static str,
    pub hint_zh: &'static str,
    /// Whether the same request may succeed later.
    pub retryable: bool,
}

macro_rules! kinds {
    ($($(#[doc = $doc:literal])* $name:ident = $code:expr, $status:ident $retryable:literal $en:literal $zh:literal $hint:literal $hint_zh:literal;)*) => {
        $($(#[doc = $doc])* pub const $name: &ProblemKind = &ProblemKind {
            code: $code,
            status: StatusCode::$status,
            en: $en,
            zh: $zh,
            hint: $hint,
            hint_zh: $hint_zh,
            retryable: $retryable,
        };)*

        /// All errors that the API can return, ordered by code.
        pub const KINDS: &[&ProblemKind] = &[$($name),*];
    };
}

kinds! {
    /// The request has no signature.
    UNSIGNED = Code::new(6610), UNAUTHORIZED false "the request is not signed" "请求未签名" "sign it as described in docs/partner-api.md, with the RFC 9421 headers signature-input and signature" "按 docs/partner-api.zh-CN.md 签名：RFC 9421 的 signature-input 和 signature";
    /// A signature header is not a valid structured field.
    UNREADABLE = Code::new(6611), UNAUTHORIZED false "the signature cannot be read" "签名头无法解析" "check signature-input, signature and content-digest against RFC 9421 and RFC 9530" "对照 RFC 9421 和 RFC 9530 检查 signature-input、signature 和 content-digest";
    /// The signature does not cover a required component.
    NOT_COVERED = Code::new(6612), UNAUTHORIZED false "the signature does not cover all required components" "签名未覆盖必需的内容" "cover @method, @target-uri and content-digest, and include created, nonce and keyid" "签名应覆盖 @method、@target-uri 和 content-digest，并给出 created、nonce 和 keyid";
    /// The signature's `created` time is outside the allowed window.
    CLOCK = Code::new(6613), UNAUTHORIZED false "the signature is too old or too new" "签名时间超出300秒窗口" "synchronise the clock with NTP, and sign each request again" "用 NTP 校准时钟，每次请求重新签名";
    /// The key is unknown or retired.
    KEY = Code::new(6614), UNAUTHORIZED false "the key is not known or no longer valid" "密钥不存在或已停用" "keyid is <partner>/<serial>, and GET /v1/keys lists your keys" "keyid 写作 <对接单位>/<序号>；GET /v1/keys 列出贵方密钥";
    /// The signature does not match the request.
    MISMATCH = Code::new(6615), UNAUTHORIZED false "the signature does not match the request" "签名与请求不符" "compare your signature base with the worked example in docs/partner-api.md. If the host, port or path in \
         `signature_base` differs from what you sent, a proxy has changed it" "将贵方的签名原文与 docs/partner-api.zh-CN.md 中的示例对照；`signature_base` 中的主机、端口或路径与所发送的不同时，是代理改写了它们";
    /// The body does not match `content-digest`.
    DIGEST = Code::new(6616), UNAUTHORIZED false "the body does not match content-digest" "请求体与摘要不符" "compute the digest over the bytes that are sent" "对实际发送的字节计算摘要";
    /// The nonce was used before.
    REPLAY = Code::new(6617), UNAUTHORIZED false "this nonce was used before" "随机数重复，疑似重放" "sign each request with a new nonce, and use Idempotency-Key to retry a request" "每次请求使用新的随机数；重复提交用 Idempotency-Key";
    /// Too many requests.
    RATE = Code::new(6620), TOO_MANY_REQUESTS true "too many requests" "请求过于频繁" "wait for the time given in Retry-After" "按 Retry-After 等待";
    /// The body is too long.
    TOO_LARGE = Code::new(6621), PAYLOAD_TOO_LARGE false "the body is too large" "请求体过大" "at most 1 MiB, files at most 8 MiB" "请求体不超过 1 MiB，文件不超过 8 MiB";
    /// The body is not JSON of the expected shape.
    BODY = Code::new(6622), BAD_REQUEST false "cannot parse the request body" "请求体无法解析" "send a JSON object as shown in the operation's documentation" "请求体应为 JSON 对象，格式见该操作的说明";
    /// A parameter is unknown or has a value that cannot be used.
    PARAMETER = Code::new(6623), BAD_REQUEST false "a parameter is invalid" "参数无效" "the documentation of the operation lists its parameters" "该操作的说明列出了可用参数";
    /// The body upload was interrupted or timed out.
    UNFINISHED = Code::new(6624), REQUEST_TIMEOUT true "the body is incomplete" "请求体未完整送达" "send it again within a total of 10 minutes, with no pause of 30 seconds" "请重发：中途停顿不超过 30 秒，10 分钟内发完";
    /// A POST without Idempotency-Key.
    NO_IDEMPOTENCY_KEY = Code::new(6630), BAD_REQUEST false "the header Idempotency-Key is missing or invalid" "缺少幂等键" "1 to 128 visible characters, and a new key for each operation" "1 至 128 个可见字符，每件事使用新的幂等键";
    /// The idempotency key was already used for a different request.
    OTHER_REQUEST = Code::new(6631), UNPROCESSABLE_ENTITY false "this Idempotency-Key belongs to another request" "幂等键已用于其他请求" "use a new key for a new request" "新请求使用新的幂等键";
    /// The first request with this idempotency key is still being processed.
    IN_FLIGHT = Code::new(6632), CONFLICT true "the first request with this Idempotency-Key is still being processed" "相同请求正在处理" "retry after Retry-After" "按 Retry-After 等待后再查询";
    /// No agreement permits the caller to do this.
    NOT_ALLOWED = Code::new(6640), FORBIDDEN false "no agreement allows this" "协议未授权" "GET /v1/meta/services lists what you may use, and why the rest is denied" "GET /v1/meta/services 说明贵方可用的服务及不可用的原因";
    /// The resource does not exist, or belongs to another partner.
    NOT_FOUND = Code::new(6641), NOT_FOUND false "the resource does not exist" "资源不存在" "only the caller's own resources are visible" "只显示属于调用方的内容";
    /// The path does not support the HTTP method.
    METHOD = Code::new(6642), METHOD_NOT_ALLOWED false "the path does not support this method" "不支持该方法" "the header Allow lists the methods" "响应头 Allow 列出可用方法";
    /// The resource's current state does not allow the operation.
    CONFLICT = Code::new(6643), CONFLICT false "the current state does not allow this" "当前状态不允许" "read the resource again" "重新读取该资源";
    /// A field of the body has a value that cannot be used.
    INVALID = Code::new(6644), UNPROCESSABLE_ENTITY false "a field of the body is invalid" "字段内容无效" "pointer names the field" "pointer 指明有误的字段";
    /// The database or the bus is unavailable.
    UNAVAILABLE = Code::new(6645), SERVICE_UNAVAILABLE true "the hub is temporarily unavailable" "服务暂不可用" "send the same request again after Retry-After" "按 Retry-After 等待后重发同一请求";
    /// The agreement has expired.
    ENDED = Code::new(6646), FORBIDDEN false "the agreement has expired" "协议已到期" "ask the department to renew the agreement" "请主管部门续签协议";
    /// An internal error occurred while the hub produced the response.
    BROKEN = server::cancel_safe::BROKEN, INTERNAL_SERVER_ERROR false "the hub had an internal error" "平台内部错误" "the request may have taken effect: read the resource before you retry with another Idempotency-Key, and notify \
         the department" "请求可能已执行：改用新的 Idempotency-Key 重发前请先读取该资源，并告知主管部门";
    /// A person lookup is incomplete or invalid.
    QUESTION = lookup::INVALID_REQUEST, UNPROCESSABLE_ENTITY false "the lookup request is invalid" "查询条件无效" "pointer names the field" "pointer 指明有误的字段";
    /// No agreement permits lookups in this dataset.
    NOT_ASKABLE = lookup::NO_AGREEMENT, FORBIDDEN false "no agreement in force permits lookups in this dataset" "没有可按需查询该数据集的有效协议" "GET /v1/meta/allowed lists your agreements: one with `when` = `requested` is needed" "GET /v1/meta/allowed 列出贵方协议；需要 when 为 requested 的协议";
    /// The daily lookup quota is used up.
    ASKED_OFTEN = lookup::TOO_MANY, TOO_MANY_REQUESTS false "you have used up the daily lookup quota of your agreement" "今日查询次数已达协议上限" "continue tomorrow, or ask the department for a higher quota" "明日继续，或向主管部门申请增加次数";
    /// A settlement call lacks a required field.
    AID_MISSING = settlement::MISSING, UNPROCESSABLE_ENTITY false "a required field is missing" "缺少必填项" "pointer names the field" "pointer 指明有误的字段";
    /// A settlement call whose fields cannot be understood.
    AID_CASE = settlement::BAD_CASE, UNPROCESSABLE_ENTITY false "a field is not understood" "字段无法识别" "pointer names the field" "pointer 指明有误的字段";
    /// An amount on the bill is invalid, or the amounts are inconsistent.
    AID_AMOUNT = settlement::BAD_AMOUNT, UNPROCESSABLE_ENTITY false "an amount is wrong, or the amounts are inconsistent" "金额有误" "use yuan with at most two decimals, and the payments must not add up to more than the bill" "单位为元，至多两位小数；各方支付合计不超过总费用";
    /// A coded value is not in its code list.
    AID_CODE = settlement::UNKNOWN_CODE, UNPROCESSABLE_ENTITY false "the code is not in its code list" "代码不在码表中" "service is inpatient, inpatient_major, outpatient_chronic or pharmacy" "service 为 inpatient、inpatient_major、outpatient_chronic 或 pharmacy";
    /// The policy grants no assistance for this person category and service.
    AID_NO_RULE = settlement::NO_RULE, UNPROCESSABLE_ENTITY false "the policy grants no assistance for this" "政策不支持该项救助" "the person's category gets no assistance for this service" "该人员类别不享受此项救助";
    /// The patient's home county is unknown.
    AID_DIVISION = settlement::BAD_DIVISION, UNPROCESSABLE_ENTITY false "the home county is not known" "行政区划有误" "ask the department to correct the patient's record" "请联系民政部门更正该人员的信息";
    /// A date is in the future, out of order or past the submission deadline.
    AID_DAY = settlement::BAD_DAY, UNPROCESSABLE_ENTITY false "the date is invalid" "日期有误" "use yyyy-mm-dd, with no future date, no discharge before the admission, and no bill after its deadline" "格式为 yyyy-mm-dd；不得晚于今天，出院不得早于入院，账单不得超过报送期限";
    /// The settlement key was already used for a different settlement.
    AID_KEY = processing::KEY_REUSED, CONFLICT false "the key was used for another settlement" "幂等键已用于其他结算" "query by the key. To settle the visit again, reverse it and use the next seq" "用该幂等键查询；再次结算须先冲正，并使用下一个 seq";
    /// The settlement differs from its pre-settlement.
    AID_PRESETTLED = processing::NOT_AS_PRESETTLED, CONFLICT false "the settlement differs from its pre-settlement" "与预结算不一致" "pre-settle again, inform the patient, then settle" "重新预结算并告知患者后再结算";
    /// The visit is already settled.
    AID_SETTLED = processing::ALREADY_SETTLED, CONFLICT false "the visit is already settled" "该就诊已结算" "query it by its key, and reverse it before settling the visit again" "用其幂等键查询；再次结算前须先冲正";
    /// The settlement does not exist.
    AID_NOT_FOUND = processing::NOT_FOUND, NOT_FOUND false "settlement not found" "结算记录不存在" "nothing was done under this key, so the same request may be sent again" "该幂等键下没有办理任何业务，可重发同一请求";
    /// The institution cannot reverse this settlement by itself.
    AID_NOT_REVERSIBLE = processing::NOT_REVERSIBLE, CONFLICT false "the settlement cannot be reversed by the institution" "不可冲正" "after reconciliation, the county must approve a reversal" "对账后须经县级民政部门批准";
    /// A field of a settlement call has the wrong format.
    AID_REQUEST = processing::BAD_REQUEST, UNPROCESSABLE_ENTITY false "a field has an invalid value" "字段格式有误" "pointer names the field" "pointer 指明有误的字段";
    /// This assistance is granted by application after discharge, not by one-stop settlement.
    AID_NOT_ONE_STOP = processing::NOT_ONE_STOP, UNPROCESSABLE_ENTITY false "this aid must be applied for after discharge" "该类救助需出院后申请" "the patient applies at the township" "患者到乡镇（街道）申请";
    /// The institution has no valid contract.
    AID_NO_CONTRACT = settlement::NO_CONTRACT, FORBIDDEN false "the institution is not under contract" "机构未签约或协议不在有效期" "contact the county's civil affairs bureau" "请联系县级民政部门";
    /// The patient is not eligible on the day of admission.
    AID_NOT_ELIGIBLE = settlement::NOT_ELIGIBLE, UNPROCESSABLE_ENTITY false "the person is not entitled on this day" "入院当日不符合救助条件" "eligibility is determined on the day of admission" "以入院当日的身份为准";
    /// The patient already has an open admission, or the visit number is in use.
    AID_ADMITTED = settlement::ADMITTED, CONFLICT false "the patient is already admitted, or the visit number is in use" "已登记入院或就诊号重复" "settle or cancel the open admission, and use a separate number for each stay" "未结的入院登记须先结算或取消；每次住院须用不同的就诊号（如住院号加住院次数），不要冲正之前的结算";
    /// The visit has not been registered.
    AID_NOT_REGISTERED = settlement::NOT_REGISTERED, CONFLICT false "the visit is not registered" "未登记入院" "register the admission first" "先办理入院登记";
    /// The expense lines do not add up to the settlement total.
    AID_LINES = settlement::LINES, UNPROCESSABLE_ENTITY false "the expense lines do not add up to the settlement" "费用明细与总额不符" "the amounts of all lines must add up to the total, to the fen" "全部明细金额之和须与总额一致，精确到分";
    /// The clearing statement does not exist, or is in the wrong state.
    AID_STATEMENT = processing::NO_STATEMENT, CONFLICT false "the statement does not exist, or is in the wrong state" "清算单不存在或状态不符" "GET /v1/aid/statements lists yours" "GET /v1/aid/statements 列出贵方的清算单";
    /// There is no open reconciliation difference for this key.
    AID_DIFFERENCE = processing::NO_DIFFERENCE, NOT_FOUND false "no open difference has this key" "无待处理的对账差异" "POST /v1/aid/days/{date} reconciles a day" "POST /v1/aid/days/{date} 核对某日";
    /// The daily limit on the number of persons queried is reached.
    AID_ASKED_OFTEN = settlement::TOO_MANY, TOO_MANY_REQUESTS false "you have reached today's limit of person lookups" "今日查询人数已达上限，符合条件的患者仍可直接登记和结算" "eligible patients can still be registered and settled. Ask the department for a higher limit" "如需提高上限，请联系民政部门";
    /// The operator has not supplied a policy of medical assistance.
    AID_NO_POLICY = settlement::NO_POLICY, SERVICE_UNAVAILABLE true "settlement is disabled until the department supplies its policy" "尚未配置医疗救助政策，暂不能结算" "nothing was done: keep the bill or the sales, notify the department, and send the same request later" "本次未办理任何业务：请保留账单或销售记录，联系民政部门，稍后重发同一请求";
    /// The opening balances of the year are not imported.
    AID_NO_OPENING_BALANCES = settlement::NO_OPENING_BALANCES, SERVICE_UNAVAILABLE true "settlement for this year is disabled until the department imports the opening balances" "尚未导入该年度的期初累计，暂不能结算" "nothing was paid: keep the bill or the sales, notify the department, and send the same request later" "本次未支付任何款项：请保留账单或销售记录，联系民政部门，稍后重发同一请求";
    /// The connection did not present the agreed TLS client certificate.
    CERTIFICATE = Code::new(6904), UNAUTHORIZED false "the connection did not present your client certificate" "连接未出示约定的客户端证书" "connect to the TLS endpoint with the client certificate whose fingerprint you gave the department" "用已向主管部门提供指纹的客户端证书连接 TLS 地址";
    /// The disputed record was not delivered to the caller.
    NOT_RECEIVED = disputes::NOT_RECEIVED, UNPROCESSABLE_ENTITY false "no such delivery was made to you" "该数据未推送给贵方" "GET /v1/deliveries lists your deliveries. If a delivery is too old for that list, name the record instead" "GET /v1/deliveries 列出已推送的数据；推送过早、已不在列表中的，改为指明记录";
    /// The stored copy of the disputed delivery has expired.
    NO_COPY = disputes::NO_COPY, UNPROCESSABLE_ENTITY false "the copy of this delivery has expired" "推送副本已不再保存" "identify the event instead, with id, source, dataschema and subject as you received them" "改用收到的事件属性：id、source、dataschema 和 subject";
    /// The disputed field was not received.
    NO_FIELD = disputes::NO_FIELD, UNPROCESSABLE_ENTITY false "the field was not received" "该字段未推送" "pointer is a JSON pointer into the delivered record, like /amount" "pointer 为所推送数据中的 JSON 指针，如 /amount";
    /// The dispute's description is missing or too long.
    NO_WORDS = disputes::INVALID_TEXT, UNPROCESSABLE_ENTITY false "the text is missing or too long" "文字缺失或过长" "1 to 1000 characters" "1 至 1000 个字符";
    /// The step is not allowed in the service request's current state. It may succeed after an earlier step.
    ILLEGAL_STEP = community::ILLEGAL_STEP, CONFLICT true "this step is not allowed in the service request's current state" "当前状态不能执行该环节" "detail lists the steps allowed now. After the missing step, the same request can be retried" "detail 列出当前可执行的环节；补上缺少的环节后可重发同一请求";
    /// A reason or decision is missing.
    NO_REASON = community::INVALID_TEXT, UNPROCESSABLE_ENTITY false "the text is missing or too long" "文字缺失或过长" "1 to 200 characters" "1 至 200 个字符";
    /// The step is older than a step that is already recorded.
    OVERTAKEN = community::STALE_STEP, CONFLICT false "a later step is already recorded" "已有更新的环节" "read the service request again" "重新读取该事项";
    /// The department cannot be assigned this service request.
    NO_DEPARTMENT = community::NO_DEPARTMENT, UNPROCESSABLE_ENTITY false "the service request cannot be assigned to this department" "部门无效" "01 to 11, or omit it to let an officer decide" "01 至 11；留空则由工作人员指定";
    /// The rating is not between 1 and 5.
    NO_SCORE = community::NO_SCORE, UNPROCESSABLE_ENTITY false "the score is invalid" "评分无效" "1 to 5" "1 至 5";
    /// The service request is already closed.
    OVER = community::MATTER_ENDED, CONFLICT false "the service request is closed" "事项已结束" "read the service request again" "重新读取该事项";
}
