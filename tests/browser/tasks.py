"""Browser cases for the demo link, settlements, services, the catalogue, public notices and the partner portal.

They use only the console and the CLI, so they run on every database."""

import io
import json
import re
import time
from collections.abc import Callable
from typing import Any

import openpyxl
from playwright.sync_api import Page

CASES = [
    "the_demo_link_opens_the_console",
    "a_verification_report_is_read",
    "settlement_differences_are_resolved",
    "service_requests_are_listed_by_department",
    "many_alerts_are_closed_at_once",
    "a_field_is_found_in_the_catalogue",
    "a_citizen_reads_the_notices_of_a_village",
    "a_partner_uses_its_portal",
]


def eventually(what: str, condition: Callable[[], Any]) -> None:
    until = time.time() + 90
    while not condition():
        assert time.time() < until, what
        time.sleep(0.5)


def rows_of(page: Page, caption: str) -> Any:
    return page.get_by_role("region", name=caption).locator("tbody tr")


def flash(page: Page) -> str:
    return page.locator(".flash").inner_text()


def workbook(page: Page, link: Any) -> list[list[Any]]:
    body = page.request.get(link.evaluate("link => link.href")).body()
    return [list(row) for row in openpyxl.load_workbook(io.BytesIO(body)).active.iter_rows(values_only=True)]


class Tasks:
    """A mixin of `Suite`."""

    def the_demo_link_opens_the_console(self) -> None:
        self.hub.settled()
        page, link = self.fresh(), self.hub.link()
        assert page.goto(link[:-1] + "x").status == 404
        page.goto(link)
        assert page.locator("h1").inner_text() == "工作台" and "管理员" in page.locator(".me").inner_text()
        assert self.hub.log.read_text().split("messages on the bus")[-1].count("\n") < 20, "the output fits one screen"
        self.both(page, "home")

        def calls() -> int:
            return sum(line["received"] for line in self.hub.json("books")["rows"] if line["system"] == "hotline")

        before = calls()
        eventually("records keep flowing", lambda: calls() > before)
        # Later cases compare pages with exports, so the figures must stand still. The simulation ends without its folder.
        (self.hub.data / "live").rename(self.hub.data / "stopped")
        eventually("the simulation ends", lambda: "the simulation has stopped" in self.hub.log.read_text())

    def a_verification_report_is_read(self) -> None:
        self.hub.settled()
        page = self.login("rev")
        eventually("all banks answer", lambda: self.go(page, "/checks/HD-SANDBOX-1") and page.get_by_text("已出具报告").count())
        assert rows_of(page, "银行和其他单位").filter(has_text="已答复").count() == 17
        page.get_by_label("理由（记入审计日志）").fill("浏览器测试：出具报告")
        page.get_by_role("button", name="查看完整信息").click()
        page.get_by_text("本页显示完整信息").wait_for()
        report = self.hub.json("verify", "report", "HD-SANDBOX-1")
        amounts = set(re.findall(r"\d+\.\d\d", page.locator("main").inner_text().replace(",", "")))
        assert rows_of(page, "按银行").count() == 17 and len(amounts & set(re.findall(r"\d+\.\d\d", json.dumps(report)))) >= 17
        self.check(page, "verification report")
        self.both(page, "verification")

    def settlement_differences_are_resolved(self) -> None:
        self.hub.settled()
        self.hub.account("nanguan", "reviewer", "220102")
        self.hub.account("chaoyang", "reviewer", "220104")
        other = self.login("chaoyang")
        for path in ("/settlements", "/settlements/differences", "/settlements/statements"):
            self.go(other, path)
            assert "南关区人民医院" not in other.locator("main").inner_text(), path
        page = self.login("nanguan")
        self.go(page, "/settlements")
        assert re.search(r"2 笔(对账)?差异未处理", page.locator("main").inner_text())
        self.both(page, "settlements")
        page.get_by_role("link", name="南关区人民医院").click()
        rows_of(page, "结算明细").first.wait_for()
        self.both(page, "settlement-lines")
        page.get_by_role("link", name="对账差异").click()
        rows_of(page, "未处理的差异").filter(has_text="金额不一致").get_by_role("checkbox").check()
        page.get_by_label("办理意见").fill("浏览器测试：已与医院核对")
        page.get_by_role("button", name="提交").click()
        page.get_by_role("alert").wait_for()
        assert page.get_by_label("办理意见").input_value() == "浏览器测试：已与医院核对", "an error keeps the input"
        self.check(page, "differences")
        self.both(page, "settlement-differences")
        page.get_by_label("处理结论").select_option("hub")
        page.get_by_role("button", name="提交").click()
        assert "1" in flash(page)
        assert [one["result"] for one in json.loads(self.hub.run("settle", "difference", "list", "-o", "json", good=False))] == ["HUB_ONLY"]

        page, month = self.login("rev"), time.strftime("%Y-%m", time.gmtime(time.time() + 8 * 3600 - 32 * 86400))
        self.go(page, "/settlements/statements?month=" + month)
        page.get_by_role("button", name="出具清算单").click()
        assert "已出具" in flash(page)
        assert [one["state"] for one in self.hub.json("settle", "clearing", "--month", month)] == ["ISSUED"]
        self.both(page, "settlement-statements")

    def service_requests_are_listed_by_department(self) -> None:
        self.hub.settled()
        page = self.login("keys")
        self.go(page, "/services?state=overdue")
        overdue = self.hub.json("service", "list", "--overdue")
        assert overdue and f"共 {len(overdue)} 条" in page.locator(".pager").last.inner_text()
        rows_of(page, "服务事项").first.get_by_role("link").click()
        rows_of(page, "办理过程").first.wait_for()
        assert "已超期" in page.locator("dl").inner_text()
        self.both(page, "service-request")

    def many_alerts_are_closed_at_once(self) -> None:
        self.hub.settled()
        page = self.login("rev")
        self.go(page, "/alerts")
        page.get_by_role("combobox", name="类型").select_option(label="服务事项超期未办结")
        page.get_by_role("button", name="查看", exact=True).click()
        page.wait_for_url(re.compile("rule="))
        boxes = rows_of(page, "监管预警（按期限）").get_by_role("checkbox")
        eventually("two requests are escalated", lambda: page.reload() and boxes.count() >= 2)
        chosen = {boxes.nth(at).get_attribute("name").removeprefix("row.") for at in range(2)}
        for at in range(2):
            boxes.nth(at).check()
        page.get_by_role("combobox", name="操作").select_option(label="办结")
        page.get_by_label("办理意见").fill("浏览器测试：批量办结")
        self.shot(page, "alerts-selected")
        page.get_by_role("button", name="批量办理").click()
        assert "已办结 2 条" in flash(page)
        assert chosen <= {one["id"] for one in self.hub.json("supervise", "alerts", "--state", "closed")}
        self.go(page, "/alerts?state=closed")
        head, *lines = workbook(page, page.get_by_role("link", name="导出 Excel").first)
        assert {"预警编号", "状态", "发现时间", "办结时间", "办理意见", "转办至"} <= set(head), head
        assert sum(line[head.index("办理意见")] == "浏览器测试：批量办结" for line in lines) == 2

    def a_field_is_found_in_the_catalogue(self) -> None:
        page = self.login("keys")
        self.go(page, "/catalogue")
        page.get_by_label("字段名称").fill("户名")
        page.get_by_role("button", name="查找字段").click()
        row = rows_of(page, "信息项目录").filter(has_text="payee_name")
        assert "吉林银行（脱敏）" in row.inner_text()
        assert any("payee_name" in line for line in workbook(page, page.get_by_role("link", name="导出 Excel")))
        row.get_by_role("link", name="资金发放").click()
        assert "吉林银行" in page.get_by_role("region", name="使用方").inner_text()
        self.check(page, "dataset")
        self.both(page, "dataset")

    def a_citizen_reads_the_notices_of_a_village(self) -> None:
        self.hub.settled()
        notice = max(self.hub.json("disclosure", "list"), key=lambda one: (len(one["division"].rstrip("0")), len(one["items"])))
        page, code = self.fresh(viewport={"width": 390, "height": 844}), notice["division"]
        page.goto(self.hub.address + "/notices")
        for place in dict.fromkeys(code[:digits].ljust(12, "0") for digits in (6, 9, 12)):
            page.locator(f".places a[href$='={place}']").click()
        page.get_by_role("heading", name=notice["title"]).first.wait_for()
        assert not page.context.cookies()
        self.check(page, "notices")
        self.both(page, "notices")

    def portal(self, name: str, partner: str) -> Page:
        """Creates a partner's account and logs in."""
        self.hub.account(name, "partner", partner=partner)
        return self.login(name, base="/portal")

    def a_partner_uses_its_portal(self) -> None:
        self.hub.settled()
        page, other = self.portal("jlbank.it", "bank-jlbank"), self.portal("icbc.it", "bank-icbc")
        assert "/login" in page.request.get(self.hub.address + "/console/records").url or self.go(page, "/records").status == 403
        page.goto(self.hub.address + "/portal")
        page.get_by_role("button", name="发送测试事件").click()
        event = re.search(r"测试事件 (\S+)", flash(page))[1]
        received = self.hub.data / "bank" / "received.ndjson"
        eventually("the bank gets the test event", lambda: event in received.read_text())
        eventually("the page shows it", lambda: page.reload() and page.get_by_text("已发送").count())
        self.check(page, "portal")
        self.both(page, "portal")

        page.goto(self.hub.address + "/portal/deliveries?state=failed")
        failed = rows_of(page, "未成功的推送").filter(has_text="422").last
        delivery, field = failed.locator("td").first.inner_text().strip(), failed.get_by_role("checkbox").get_attribute("name")
        form = {"csrf": other.locator("input[name=csrf]").first.get_attribute("value"), "state": "failed", field: "1"}
        assert other.request.post(self.hub.address + "/portal/deliveries", form=form).status == 404, "not another partner's"
        self.both(page, "portal-failed")
        failed.get_by_role("checkbox").check()
        page.get_by_role("button", name="重发", exact=True).click()
        eventually("the bank gets the failed delivery", lambda: delivery in received.read_text())

        public = self.hub.run("partner", "keygen", "--out", str(self.hub.data.parent / "bank.key")).strip()
        page.goto(self.hub.address + "/portal/keys")
        page.get_by_label("公钥").fill(public)
        page.get_by_role("button", name="登记新公钥").click()
        assert "已登记" in flash(page)
        assert [len(self.hub.json("partner", "key", "list", bank)) for bank in ("bank-jlbank", "bank-icbc")] == [1, 0]

        for path in ("", "/deliveries", "/reconciliation", "/agreements", "/keys"):
            for one in (other, page):
                assert one.goto(self.hub.address + "/portal" + path).status == 200, path
            assert "吉林银行" not in other.content() and "资金发放" not in other.content(), path
            self.check(page, path)
            if path:
                self.both(page, "portal" + path.replace("/", "-"))
        schema = self.hub.address + "/portal/schemas/assistance-payment/v1"
        assert (page.request.get(schema).status, other.request.get(schema).status) == (200, 404)
        assert page.request.get(self.hub.address + "/v1/docs").status == 200
