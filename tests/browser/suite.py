"""The console in a browser. Each case prints a line; the first that fails ends the suite with exit code 1.

Every page must ask nothing of any other host, break no rule of its own content policy, and show axe no serious fault.
Of what only repeats itself a sample is taken, unless `--all` is given."""

import argparse
import csv
import io
import json
import os
import re
import sys
import time
import traceback
from pathlib import Path

import openpyxl
from playwright.sync_api import sync_playwright

sys.path.insert(0, str(Path(__file__).parent))
from hub import PASSWORD, Hub, code  # noqa: E402
from provider import Provider  # noqa: E402
import sheets  # noqa: E402
import tasks  # noqa: E402

CHROMIUM = os.environ.get("CIVILHUB_CHROMIUM", "/usr/bin/chromium-headless-shell")
FLAGS = ["--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--lang=zh-CN", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage"]
PHONE = {"width": 390, "height": 844}
DESKTOP = {"width": 1440, "height": 900}
PAGES = ["", "/monitor", "/checks", "/disputes", "/changes", "/accounts", "/password", "/topology", "/map", "/records", "/failures", "/reviews", "/books", "/alerts", "/disasters", "/citizens", "/ledger",
         "/adapters", "/adapters/funeral", "/partners", "/partners/bank-icbc", "/partners/bigdata-platform", "/catalogue", "/settlements", "/services", "/doctor"]
# By their folders: `adapter list` would compile every program.
SYSTEMS = [file.parent.name for file in Path("adapters").glob("*/adapter.toml")]
TRICKS = ["alg none", "public key as a secret", "foreign key", "foreign key id", "another audience", "old nonce", "expired", "another issuer"]
# A rule has one impact, so those whose findings would be passed over are not run; and only findings leave the browser.
# Unless `all`, of the rows, tiles and options that differ in nothing but their words and figures axe is shown the first two.
VIOLATIONS = """async all => {
    const looks = /^(id|class|role|type|tabindex|style|fill|stroke|aria-hidden)$/;
    const shape = node => node.nodeType !== Node.ELEMENT_NODE ? Boolean(node.textContent.trim())
        : [node.tagName, [...node.attributes].map(one => [one.name, looks.test(one.name) ? one.value : Boolean(one.value.trim())]), [...node.childNodes].map(shape)];
    const repeated = [];
    for (const list of all ? [] : document.querySelectorAll('main :is(tbody, ul, ol, select, svg)')) {
        const seen = new Map();
        for (const item of list.querySelectorAll(':scope > :is(tr, li, option:not(:checked), g, a)')) {
            const key = JSON.stringify(shape(item));
            seen.set(key, (seen.get(key) ?? 0) + 1);
            if (seen.get(key) > 2) repeated.push([item, new Comment()]);
        }
    }
    const slight = axe._audit.rules.filter(rule => ['minor', 'moderate'].includes(rule.impact));
    const rules = Object.fromEntries(slight.map(rule => [rule.id, {enabled: false}]));
    repeated.forEach(([item, place]) => item.replaceWith(place));
    const found = await axe.run(document, {rules, resultTypes: ['violations']});
    repeated.forEach(([item, place]) => place.replaceWith(item));
    return found.violations;
}"""


def figure(text):
    """A number as a number: a workbook has 12.5 where a text has 12.50."""
    try:
        return float(text)
    except ValueError:
        return text


class Suite(tasks.Tasks):
    def __init__(self, hub, browser, axe, out, screenshots, whole):
        self.hub, self.browser, self.axe, self.out, self.screenshots, self.whole = hub, browser, axe, out, screenshots, whole
        self.entered, self.states, self.foreign, self.broken, self.slugs = {}, {}, [], [], []

    def fresh(self, **options):
        context = self.browser.new_context(**{"locale": "zh-CN", "viewport": DESKTOP, **options})
        context.set_default_timeout(60_000)
        page = context.new_page()
        own = (self.hub.address, self.hub.provider.address)
        page.on("request", lambda request: self.foreign.append(request.url) if not request.url.startswith(own) else None)
        page.on("console", lambda message: self.broken.append(message.text) if "Content Security Policy" in message.text else None)
        return page

    def login(self, name, base="/console", **options):
        """A page of this account. A code is good once, so the session is kept for further windows."""
        if name not in self.states:
            page = self.fresh(**options)
            page.goto(self.hub.address + base)
            assert page.url.endswith(base + "/login"), page.url
            page.get_by_label("用户名").fill("".join(chr(ord(letter) + 0xFEE0) for letter in name))  # in full width
            page.get_by_label("密码").fill(PASSWORD)
            self.entered[name] = int(time.time()) // 30
            page.get_by_label("验证码").fill(code(self.hub.secrets[name]))
            page.get_by_role("button", name="登录").click()
            page.wait_for_url(self.hub.address + base)
            self.states[name] = page.context.storage_state()
            return page
        return self.fresh(storage_state=self.states[name], **options)

    def go(self, page, path):
        return page.goto(self.hub.address + "/console" + path)

    def shot(self, page, name):
        if self.screenshots:
            page.screenshot(path=str(self.out / f"{name}.png"), full_page=True)

    def both(self, page, name):
        """The page on a desk and on a phone. The task goes on on the phone: what cannot be pressed there ends it."""
        if self.screenshots:
            page.set_viewport_size(DESKTOP)
            self.shot(page, name)
        page.set_viewport_size(PHONE)
        wide = page.evaluate("document.documentElement.scrollWidth")
        assert wide <= PHONE["width"] + 1, (name, wide)
        self.shot(page, "phone-" + name)

    def check(self, page, where):
        """No serious fault of accessibility."""
        page.evaluate(self.axe)
        found = page.evaluate(VIOLATIONS, self.whole)
        serious = [f"{one['id']}: {one['nodes'][0]['html'][:160]}" for one in found if one["impact"] in ("serious", "critical")]
        assert not serious, (where, serious)

    def is_chinese(self, page, where):
        """No name that only the command line uses, and no English sentence."""
        text = page.locator("main").inner_text()
        sentence = re.search(r"[A-Za-z]{2,}(?: [a-z]{2,}){2,}", text)
        assert not sentence, (where, sentence[0])
        raw = re.search(r"[a-z][\w.-]*#\d+|\b(?:family|member):\w+", text)
        assert not raw, (where, raw[0])
        if not self.slugs:
            self.slugs = SYSTEMS + [one["partner"] for one in self.hub.json("partner", "list")]
            self.slugs = [slug for slug in self.slugs if "-" in slug]
            assert len(self.slugs) > 30, "the names of the command line are not found any more"
        found = [slug for slug in self.slugs if re.search(rf"(?<![\w-]){re.escape(slug)}(?![\w-])", text)]
        assert not found, (where, found)

    # --- cases, in their order ---

    def nobody_gets_in(self):
        page = self.fresh()
        for path in PAGES:
            answer = page.request.get(self.hub.address + "/console" + path)
            assert "/console/login" in answer.url, (path, answer.url)
        self.go(page, PAGES[-1])
        self.check(page, "login")
        self.shot(page, "login")
        page.get_by_label("用户名").fill("ops")
        page.get_by_label("密码").fill("not the password at all")
        page.get_by_label("验证码").fill(code(self.hub.secrets["ops"]))
        page.get_by_role("button", name="登录").click()
        assert "不正确" in page.get_by_role("alert").inner_text()
        answer = page.request.post(self.hub.address + "/console/failures/replay", form={"reason": "none at all", "count": "1"})
        assert "/console/login?" in answer.url and "没有保存" in answer.text(), answer.url

    def by_the_provider(self, page, path):
        """Asks for a page and logs in with the department's account."""
        self.go(page, path)
        page.get_by_role("link", name="统一身份认证登录").click()

    def a_login_by_the_provider(self):
        provider, page = self.hub.provider, self.fresh()
        self.by_the_provider(page, "/failures?division=2201")
        assert page.url == self.hub.address + "/console/failures?division=2201", "back to the page that was asked for"
        assert "wang.fang · 运维员 · 全省" in page.locator(".me").inner_text()
        provider.person["groups"], provider.person["division"] = ["hub-audit"], "220104000000"
        other = self.fresh()
        self.by_the_provider(other, "/failures")
        assert "审计员" in other.locator(".me").inner_text() and "全省" not in other.locator(".me").inner_text()
        assert self.go(other, "/ledger").status == 403, "the audit log has the words of every county"
        self.go(page, "")
        assert "审计员" in page.locator(".me").inner_text(), "what the provider says last holds for all sessions"
        self.go(other, "")
        other.get_by_role("button", name="退出").click()
        other.wait_for_url(self.hub.address + "/console/login")
        assert provider.ended and provider.ended[0]["id_token_hint"].count(".") == 2, "the provider's session ends too"
        assert provider.end_everywhere(self.hub.address) == 200
        self.go(page, "")
        assert page.url.endswith("/console/login"), "and ours when the provider's does"
        time.sleep(5)
        provider.rotate()
        self.by_the_provider(page, "/failures")
        assert page.url.endswith("/console/failures"), "the provider has a new key"

    def what_no_provider_would_say(self):
        provider = self.hub.provider
        page = self.fresh()
        for trick in TRICKS:
            provider.trick = trick
            page.context.clear_cookies()
            time.sleep(0.6)
            self.by_the_provider(page, "/failures")
            assert "CH-8314" in page.locator("main").inner_text(), (trick, page.locator("main").inner_text())
            assert page.request.get(self.hub.address + "/console").url.endswith("/console/login"), trick
        provider.trick, page = None, self.fresh()
        answer = self.go(page, "/login/oidc/back?code=1&state=1")
        assert answer.status == 401 and "CH-8316" in page.locator("main").inner_text()
        self.go(page, "/login/oidc?page=https://example.org/")
        assert page.url == self.hub.address + "/console", page.url
        provider.person["groups"], page = ["staff"], self.fresh()
        self.by_the_provider(page, "/failures")
        assert "CH-8315" in page.locator("main").inner_text(), "no group has a role"
        self.check(page, "refused")
        return f"{len(TRICKS)} hostile tokens"

    def overview_under_load(self):
        page = self.login("ops")
        times = []
        for _ in range(10):
            began = time.perf_counter()
            answer = page.request.get(self.hub.address + "/console")
            times.append((time.perf_counter() - began) * 1000)
            assert answer.status == 200
            time.sleep(0.2)
        self.shot(page, "desk-under-load")
        self.go(page, "/monitor")
        cards = {name: page.get_by_role("list", name=name).get_by_role("listitem").count() for name in ("业务系统", "银行", "医疗救助网络")}
        assert cards == {"业务系统": 28, "银行": 17, "医疗救助网络": 3}, cards
        assert page.locator("svg.map g").count() >= 60
        self.shot(page, "overview-under-load")
        times.sort()
        # The machine is shared: the figure is printed, the bound is loose.
        assert times[5] < 2_000, times
        return f"median {times[5]:.0f} ms, worst {times[-1]:.0f} ms while records flow"

    def every_page_is_accessible(self):
        self.hub.settled()
        page = self.login("admin")
        self.go(page, "/doctor")
        for path in PAGES:
            answer = self.go(page, path)
            assert answer.status == 200, (path, answer.status)
            assert page.locator("h1").count() == 1 and page.locator("main").count() == 1, path
            self.check(page, path)
            if self.screenshots:
                self.both(page, "page" + (path or "/overview").replace("/", "-"))
                page.set_viewport_size(DESKTOP)
            wide = page.evaluate("document.documentElement.scrollWidth")
            assert wide <= DESKTOP["width"], (path, wide)
            self.is_chinese(page, path)
        self.go(page, "/failures")
        page.get_by_role("link", name="English").click()
        assert page.locator("html").get_attribute("lang") == "en" and page.url.endswith("/failures")
        assert page.locator("h1").inner_text() == "Failures"
        self.check(page, "english")
        self.shot(page, "english")
        page.get_by_role("link", name="中文").click()
        assert page.locator("h1").inner_text() == "交换异常"
        return f"{len(PAGES)} pages"

    def a_record_by_its_case_number(self):
        self.hub.settled()
        number, event = self.hub.case()
        page = self.login("ops")
        self.go(page, "/records")
        page.get_by_label("业务编号、申请编号").fill(number)
        page.get_by_role("button", name="查找").click()
        page.get_by_role("region", name="结果").locator(f"a[href*='{event}']").first.click()
        page.wait_for_url("**/console/records/" + event + "**")
        text = page.locator("ol.steps").inner_text()
        assert "已接收" in text and "对接单位" in text, text
        assert page.locator("h1").inner_text() == "数据记录详情"
        self.check(page, "record")
        self.both(page, "record")
        whole = page.locator("main th").all_inner_texts()
        self.go(page, "/records/" + event)
        assert page.locator("main th").all_inner_texts() == whole, "by its event alone it has what the source said too"
        self.go(page, "/records?q=" + number[:-1])
        assert page.locator(f"main a[href*='{event}']").count() == 0, "a part of a number finds nothing"
        answer = self.go(page, "/records?q=220171197001010053")
        assert answer.status == 422 and "CH-8309" in page.locator("main").inner_text()
        assert "2201" not in page.url.removeprefix(self.hub.address), "a number of a person leaves the address line"

    def a_failure_is_replayed(self):
        page = self.login("ops")
        self.go(page, "/failures")
        kinds = page.get_by_role("region", name="按种类").locator("tbody tr")
        for index in range(kinds.count()):
            self.go(page, "/failures")
            kinds.nth(index).get_by_role("link").first.click()
            button = page.get_by_role("button", name="重新推送这")
            if button.count() and page.locator("text=须由另一人批准").count() == 0:
                break
        else:
            raise AssertionError("there is nothing to replay")
        self.check(page, "kind of failure")
        self.both(page, "failure")
        count = int(page.locator("input[name=count]").get_attribute("value"))
        page.get_by_label("理由").fill("浏览器测试重放")
        button.click()
        page.wait_for_url(self.hub.address + "/console/failures")
        self.both(page, "replay")
        rows = [row for row in self.hub.ledger() if row["kind"] == "replayed" and "浏览器测试重放" in row["body"].get("reason", "")]
        assert len(rows) == count and rows[0]["body"]["reason"].startswith("ops: "), (count, rows[:1])
        return f"{count} letters"

    def a_review_is_decided(self):
        self.hub.settled()
        # Whether the province has a question of its own depends on the day.
        if not self.hub.json("identity", "review", "list", "--state", "open"):
            self.hub.namesakes(11, "邰桂英")
        page = self.login("rev")
        self.go(page, "/reviews")
        link = page.get_by_role("region", name="疑似重复人员").get_by_role("row").nth(1).get_by_role("link").first
        item = link.get_attribute("href").rsplit("/", 1)[1]
        link.click()
        assert "*" in page.locator(".sides").inner_text(), "values are masked"
        self.check(page, "review")
        self.both(page, "review")
        page.locator("button[value=reject]").click()
        assert page.url.endswith(item), "without a reason the browser does not send it"
        page.locator("form", has=page.get_by_role("button", name="暂缓处理")).get_by_label("理由").fill("浏览器测试：核对过档案")
        # Enter presses the first button. It must not make two citizens one.
        if page.get_by_role("button", name="同一人").count():
            page.locator("form", has=page.get_by_role("button", name="暂缓处理")).get_by_label("理由").press("Enter")
            page.get_by_role("button", name="确认合并为同一人").wait_for()
            self.both(page, "merge")
            assert any(one["id"] == item for one in self.hub.json("identity", "review", "list", "--state", "open")), "merged by Enter"
            self.go(page, "/reviews/" + item)
            page.locator("form", has=page.get_by_role("button", name="暂缓处理")).get_by_label("理由").fill("浏览器测试：核对过档案")
        page.locator("button[value=reject]").click()
        page.wait_for_url(self.hub.address + "/console/reviews")
        closed = [one for one in self.hub.json("identity", "review", "list", "--state", "closed") if one["id"] == item]
        assert closed and closed[0]["decision"] == "rejected" and closed[0]["note"].startswith("rev: "), closed

    def a_merge_is_taken_back(self):
        """From the question to the merge, and back: both are named before anything happens."""
        self.hub.settled()
        item = self.hub.namesakes(13, "郗凤琴")
        page = self.login("rev")
        self.go(page, "/reviews/" + item)
        page.locator("form", has=page.get_by_role("button", name="暂缓处理")).get_by_label("理由").fill("浏览器测试：误认为同一人")
        page.get_by_role("button", name="同一人", exact=True).click()
        page.get_by_role("button", name="确认合并为同一人").click()
        page.wait_for_url("**/console/changes/*")
        assert page.get_by_role("region", name="涉及的两人").locator("tbody tr").count() == 2
        self.check(page, "merged")
        self.both(page, "merged")
        page.get_by_label("理由").fill("浏览器测试：并非同一人")
        page.get_by_role("button", name="撤销合并").click()
        page.get_by_role("button", name="撤销拆分").wait_for()
        assert any(one["id"] == item for one in self.hub.json("identity", "review", "list", "--state", "open")), "asked again"
        self.hub.run("ledger", "verify")

    def a_number_is_corrected(self) -> None:
        self.hub.settled()
        self.hub.run("identity", "review", "correct", self.hub.renumbering(3, "000901"), "--reason", "saw the card")
        # Now somebody has the new number.
        item = self.hub.renumbering(5, "000902")
        page = self.login("rev")
        self.go(page, "/reviews/" + item)
        page.get_by_text("改用了人员甲的证件号").wait_for()
        assert "19350620" not in page.content(), "values are masked"
        self.check(page, "renumbered")
        page.locator("form", has=page.get_by_role("button", name="暂缓处理")).get_by_label("理由").fill("浏览器测试：核对过证件")
        page.get_by_role("button", name="原证件号有误").click()
        page.get_by_role("button", name="确认更正证件号").wait_for()
        assert page.locator("tbody td:first-child").all_inner_texts() == ["人员甲", "人员乙"]
        page.get_by_role("button", name="确认更正证件号").click()
        page.wait_for_url("**/console/changes/*")
        shown = self.hub.json("identity", "review", "show", item, "--plain")
        assert shown["review"]["decision"] == "corrected" and len(shown["person"]) == 2, shown

    def an_alert_is_worked_on(self):
        operator = self.login("ops")
        self.go(operator, "")
        assert not operator.locator("main tbody a[href^='/console/alerts/']").count(), "who cannot decide alerts has none to work on"
        page = self.login("rev")
        self.go(page, "")
        page.get_by_role("link", name="去处理").first.click()
        page.wait_for_url("**/console/alerts/*")
        assert page.locator("ol.steps li").count() >= 1, "it says why"
        self.check(page, "alert")
        self.both(page, "alert")
        page.get_by_label("转办说明").fill("浏览器测试：未选乡镇")
        page.get_by_role("button", name="转办", exact=True).click()
        assert "请先选择" in page.get_by_role("alert").inner_text()
        assert page.get_by_label("转办说明").input_value() == "浏览器测试：未选乡镇", "an error keeps the input"
        for deed, told in [("由我办理", "接办"), ("办结", "办结")]:
            page.get_by_label("办理意见").fill("浏览器测试：已核查")
            page.get_by_role("button", name=deed, exact=True).click()
            page.get_by_role("region", name="办理记录").get_by_text(told, exact=True).first.wait_for()
        assert "已办结" in page.locator("dl").first.inner_text()

    def a_township_works_on_what_it_was_handed(self) -> None:
        page = self.login("rev")
        self.go(page, "/alerts")
        for href in page.get_by_role("region", name="监管预警（按期限）").locator("tbody a").evaluate_all("all => all.map(one => one.href)"):
            page.goto(href)
            if page.locator("select[name=to] option").count() > 2:
                break
        town, other = (page.locator("select[name=to] option").nth(at).get_attribute("value") for at in (1, 2))
        page.locator("select[name=to]").select_option(town)
        page.get_by_label("转办说明").fill("浏览器测试：请入户核查")
        page.get_by_label("转办说明").press("Enter")
        page.get_by_text("请入户核查").wait_for()
        self.hub.account("town", "reviewer", town)
        page = self.login("town")
        assert page.goto(href).status == 200
        for link in page.locator("main a").evaluate_all("all => all.map(one => one.href)"):
            assert page.request.get(link).status == 200, link
        assert not page.get_by_role("button", name="转办", exact=True).count()
        form = {"csrf": page.locator("input[name=csrf]").first.get_attribute("value"), "deed": "handed", "to": other, "reason": "浏览器测试：再转办"}
        assert page.request.post(href, form=form).status == 404

    def a_table_is_taken_home(self):
        """Sorted, searched, and as a workbook and a text with the same rows."""
        page = self.login("rev")
        self.go(page, "/alerts")
        region = page.get_by_role("region", name="监管预警（按期限）")
        rows = region.locator("tbody tr").count()
        assert rows, "there are no alerts"
        for column, by in [("级别", 0), ("预警", 1), ("行政区划", 3), ("经办人", 6), ("涉及金额", 4)]:
            region.get_by_role("link", name=column).click()
            page.wait_for_load_state()
            assert f"by={by}" in page.url and region.locator("tbody tr").count() == rows, column
        place = region.locator("tbody tr").first.locator("td").nth(3).inner_text()
        search = page.locator(".tools form").first
        search.locator("input[name=find]").fill(place)
        search.get_by_role("button").click()
        page.wait_for_url(re.compile("find="))
        cells = region.locator("tbody td:nth-child(4)").all_inner_texts()
        assert cells and all(place in cell for cell in cells), (place, cells)
        self.go(page, "/alerts?t=0&by=4")
        href = page.get_by_role("link", name="导出 CSV").first.get_attribute("href")
        text = page.request.get(self.hub.address + href).body().decode("utf-8-sig")
        assert len(text.splitlines()) >= rows + 1 and "涉及金额" in text, text[:200]
        href = page.get_by_role("link", name="导出 Excel").first.get_attribute("href")
        book = openpyxl.load_workbook(io.BytesIO(page.request.get(self.hub.address + href).body()))
        cells = [["" if cell is None else str(cell) for cell in row] for row in book.active.iter_rows(values_only=True)]
        plain = [[cell.lstrip("'") for cell in row] for row in csv.reader(io.StringIO(text))]
        assert [[figure(cell) for cell in row] for row in cells] == [[figure(cell) for cell in row] for row in plain], (cells[:3], plain[:3])
        return f"{len(text.splitlines()) - 1} rows"

    def exports_open_in_libreoffice(self):
        """Every table of every page, as a workbook and as a text, and the report of a disaster: Calc shows what the page shows."""
        self.hub.settled()
        event, county = self.hub.disaster()
        page = self.login("rev")
        self.go(page, "/alerts")
        page.get_by_role("region", name="监管预警（按期限）").locator("tbody a").first.click()
        page.get_by_label("办理意见").fill("=1+1")
        page.get_by_role("button", name="由我办理").click()
        page.get_by_role("region", name="办理记录").get_by_text("=1+1").first.wait_for()
        page, folder, tables = self.login("admin"), self.out / "exports", []
        folder.mkdir(exist_ok=True)
        report = f"/disasters/{event}/sheet?division={county}000000"
        for path in [*PAGES, f"/disasters/{event}?division={county}000000", report]:
            self.go(page, path)
            found = page.evaluate("""() => [...document.querySelectorAll('section:has(.tools)')].map(one => ({
                links: [...one.querySelectorAll('.tools > a')].map(link => link.getAttribute('href')).filter(href => /[?&]as=/.test(href)),
                rows: [...one.querySelectorAll('tr')].map(row => [...row.children].map(cell => cell.textContent))}))""")
            for table in found:
                for href in table["links"]:
                    file = folder / f"{len(tables)}.{href.rsplit('as=', 1)[1]}"
                    file.write_bytes(page.request.get(self.hub.address + href).body())
                    tables.append((path, table["rows"], file))
                    time.sleep(0.1)
        assert len(tables) > 40, len(tables)
        self.go(page, report)
        book, lines = folder / "report.xlsx", page.locator("tr").evaluate_all("rows => rows.map(row => [...row.children].map(cell => cell.textContent))")
        book.write_bytes(page.request.get(self.hub.address + page.get_by_role("link", name="导出统计表").get_attribute("href")).body())
        shown, wrong = sheets.opened([file for *_, file in tables] + [book]), []
        for path, rows, file in tables:
            for row, cells in zip(rows, shown[file]):
                wrong += [(path, file.name, one, cell) for one, cell in zip(row, cells) if not sheets.same(one, cell, file.suffix)]
            assert len(shown[file]) >= len(rows), (path, file)
        assert not wrong, (len(wrong), wrong[:12])
        texts = [cell for rows in shown.values() for row in rows for cell in row]
        assert "=1+1" in texts and "'=1+1" in texts, "a reason that looks like a formula stays text"
        missing = [line for line in lines if not any(row[: len(line)] == line for row in shown[book])]
        assert not missing, missing[:3]
        return f"{len(tables)} files, {len(texts)} cells"

    def a_person_has_a_file(self):
        """By the number, and by the name with its last four characters; neither stands in an address."""
        name, number = self.hub.person()
        page = self.login("rev")
        for word in [number, name + number[-4:]]:
            self.go(page, "/citizens")
            page.get_by_label("身份证号").fill(word)
            page.get_by_label("理由").fill("浏览器测试：来信核实")
            page.get_by_role("button", name="查询", exact=True).last.click()
            page.get_by_role("heading", name="基本信息").wait_for()
            assert number not in page.url and name in page.locator("main").inner_text(), "who gave a reason sees it in plain"
        self.check(page, "file")
        assert not re.search(r"console#|family:|member:", page.locator("main").inner_text())
        self.both(page, "file")
        for tab in ("待遇", "数据共享记录", "查阅记录", "数据更正"):
            page.get_by_role("navigation", name="本页内容").get_by_role("link", name=tab, exact=True).click()
        seen = page.get_by_role("region", name="查阅记录").inner_text()
        assert "rev" in seen and "来信核实" in seen, seen
        key = next(row["event_id"] for row in reversed(self.hub.ledger()) if "来信核实" in str(row["body"].get("reason")))
        page = self.login("admin")
        for _ in range(2):
            self.go(page, "/citizens?key=" + key)
        assert page.get_by_role("region", name="查阅记录").get_by_role("row", name="脱敏").count() == 1, "a masked look is one row"

    def a_correction_is_followed(self):
        def answer(page, outcome):
            page.locator("select[name=answer]").select_option(outcome)
            page.get_by_role("button", name="提交答复").click()

        event = self.hub.delivered()
        page = self.login("rev")
        self.go(page, "/records/" + event)
        form = page.locator("form", has=page.get_by_role("button", name="提交"))
        form.locator("select").select_option("/amount")
        form.get_by_label("理由").fill("浏览器测试：与档案不一致")
        form.get_by_role("button", name="提交").click()
        page.wait_for_load_state()
        assert "/disputes/" in page.url, page.locator("main").inner_text()
        assert not page.get_by_role("button", name="提交答复").count(), "nobody answers their own dispute"
        asker, page, stale = page, self.login("admin"), self.login("admin")
        page.goto(asker.url)
        stale.goto(asker.url)
        self.check(page, "dispute")
        self.both(page, "dispute")
        assert "与档案不一致" not in page.locator("main").inner_text()
        page.get_by_label("理由（记入审计日志）").fill("浏览器测试：答复前查看")
        page.get_by_role("button", name="查看完整信息").click()
        page.get_by_text("与档案不一致").wait_for()
        page.get_by_label("答复理由").fill("浏览器测试：确有出入")
        page.get_by_label("答复理由").press("Enter")
        page.get_by_text("请先选择答复结论").wait_for()
        page.goto(stale.url)
        page.get_by_label("答复理由").fill("浏览器测试：确有出入")
        answer(page, "uphold")
        page.get_by_text("等待来源系统更正").wait_for()
        stale.get_by_label("答复理由").fill("浏览器测试：另一个窗口")
        answer(stale, "reject")
        assert "CH-8003" in stale.get_by_role("alert").inner_text(), "an answer that it has not seen is not overturned"
        page.get_by_label("答复理由").fill("浏览器测试：已与档案核对")
        answer(page, "reject")
        page.wait_for_load_state()
        assert not page.get_by_role("button", name="提交答复").count(), "it is answered"
        rejected, page = stale.url, asker
        self.go(page, "/records/" + event)
        assert "@office" not in page.locator("main").inner_text()
        form.locator("select").select_option("/amount")
        form.get_by_label("理由").fill("浏览器测试：再次申请")
        form.get_by_role("button", name="提交").click()
        page.wait_for_url("**/disputes/*")
        assert page.url != rejected and len(self.hub.json("dispute", "list", "--state", "all")) == 2, "it can be disputed again"
        auditor = self.login("aud")
        self.go(auditor, "/ledger")
        log = auditor.locator("main").inner_text()
        assert all(word in log for word in ("申请数据更正", "确有出入", "原值无误")), log
        assert "与档案不一致" not in log and "已与档案核对" not in log, "what is sealed is not in the ledger"

    def a_household_is_checked(self):
        """A row a household, a line a bank; who has not answered is reminded."""
        self.hub.verification()
        page = self.login("rev")
        self.go(page, "/checks")
        page.get_by_role("region", name="每户一行").locator("a[href$=HD-BROWSER]").first.click()
        page.wait_for_url("**/console/checks/*")
        assert page.url.rsplit("/", 1)[1] in page.locator("main").inner_text(), "the page names its request"
        tasks.eventually("all banks are asked", lambda: page.reload() and page.get_by_text("等待答复").count() == 17)
        self.check(page, "household")
        self.both(page, "household")
        self.hub.age_queries("HD-BROWSER")
        page.get_by_label("催办单位").select_option(label="中国工商银行")
        page.get_by_label("办理意见").fill("浏览器测试：催办")
        page.get_by_role("button", name="催办").click()
        page.wait_for_load_state()
        assert [row["body"]["providers"] for row in self.hub.ledger() if row["body"].get("decision") == "reminded"] == [["ICBC"]]

    def a_disaster_is_worked_on(self):
        """A county bureau: who is late, what is doubtful, one report returned, the others checked, and the table for paper."""
        self.hub.settled()
        event, county = self.hub.disaster()
        self.hub.account("relief", "reviewer", county)
        page = self.login("relief")
        self.go(page, "/disasters")
        page.get_by_role("region", name="已上报的灾情").get_by_role("row", name=event).get_by_role("link").click()
        page.get_by_role("region", name="未报乡镇（街道）").or_(page.get_by_text("没有应报未报的乡镇（街道）")).first.wait_for()
        heads = page.get_by_role("region", name="按行政区划").locator("thead").inner_text()
        assert "农作物受灾面积（公顷）" in heads and "直接经济损失（万元）" in heads, heads
        self.check(page, "disaster")
        self.is_chinese(page, "disaster")
        self.both(page, "disaster")
        # One goes back, with a reason, after a page that names it.
        waiting = page.get_by_role("region", name="待本单位审核的报告")
        before = waiting.locator("tbody tr").count()
        waiting.locator("tbody a").first.click()
        key = page.url.rsplit("/", 1)[1]
        self.check(page, "disaster report")
        self.is_chinese(page, "disaster report")
        self.both(page, "disaster-report")
        page.get_by_label("退回理由").fill("浏览器测试：单位有误")
        page.get_by_role("button", name="退回重报").click()
        button = page.get_by_role("button", name="确认退回")
        button.wait_for()
        state = lambda: next(one for one in self.hub.json("disaster", "reports", event) if one["report"] == key)
        assert state()["status"] == "ENTERED", "nothing happens before it is confirmed"
        self.check(page, "return")
        self.both(page, "disaster-return")
        button.click()
        page.get_by_text("灾情统计表（打印、导出）").wait_for()
        assert (state()["status"], state()["reason"]) == ("RETURNED", "浏览器测试：单位有误"), state()
        seen = [row for row in self.hub.ledger() if row["body"].get("decision") == "disaster-return"]
        assert [row["body"]["by"] for row in seen] == ["relief"], seen
        many = page.get_by_role("button", name="审核通过无疑问的")
        if many.count():
            many.click()
            page.get_by_role("button", name="确认审核通过").click()
            page.get_by_text("灾情统计表（打印、导出）").wait_for()
            assert any(one["status"] == "COUNTY_CHECKED" for one in self.hub.json("disaster", "reports", event))
        # Who only looks decides nothing.
        viewer = self.login("keys")
        self.go(viewer, f"/disasters/{event}/{key}")
        assert not viewer.get_by_role("button", name="退回重报").count()
        self.the_ministry_is_told(event, county)
        # On paper.
        page.get_by_role("link", name="灾情统计表（打印、导出）").click()
        assert page.locator("h1").inner_text().endswith("自然灾害损失情况统计表")
        assert "（盖章）" in page.locator(".signs").inner_text()
        self.check(page, "disaster sheet")
        self.is_chinese(page, "disaster sheet")
        self.shot(page, "disaster-sheet")
        if self.screenshots:
            (self.out / "disaster-sheet.pdf").write_bytes(page.pdf(format="A4"))
            page.emulate_media(media="print")
            page.set_viewport_size({"width": 690, "height": 980})
            self.shot(page, "disaster-paper")
            page.emulate_media(media="null")
        page.set_viewport_size(DESKTOP)
        told = page.get_by_role("region", name="损失情况").locator("tbody tr").all_inner_texts()
        href = page.get_by_role("link", name="导出统计表").get_attribute("href")
        book = openpyxl.load_workbook(io.BytesIO(page.request.get(self.hub.address + href).body())).active
        cells = [[cell for cell in row if cell is not None] for row in book.iter_rows(values_only=True)]
        assert cells[0] == [page.locator("h1").inner_text()], cells[0]
        for line in told:
            name, unit, number = (part.strip() for part in line.split("\t"))
            assert any(row[:2] == [name, unit] and figure(str(row[2])) == figure(number.replace(",", "")) for row in cells if len(row) > 2), line
        return f"{before} reports waited, {len(told)} indicators on paper"

    def the_ministry_is_told(self, event, county):
        """The province checks what came up, sees what would be sent, and sends it; what is entered again stands ready once more."""
        checked = [one["report"] for one in self.hub.json("disaster", "reports", event) if one["status"] == "COUNTY_CHECKED"]
        self.hub.run("disaster", "check", *checked, "--by", county[:4])
        page = self.login("rev")
        self.go(page, f"/disasters/{event}")
        page.get_by_role("button", name="审核通过").click()
        page.get_by_role("button", name="确认审核通过").click()
        page.get_by_text("灾情统计表（打印、导出）").wait_for()
        path = f"/disasters/{event}/ministry"
        viewer = self.login("keys")
        self.go(viewer, path)
        assert viewer.get_by_role("region", name="报送数据").count() and not viewer.get_by_role("button", name="报送民政部").count()
        page.get_by_role("link", name="报送民政部").click()
        page.wait_for_url("**" + path)
        assert "未计入" in page.locator("main").inner_text()
        self.check(page, "ministry")
        self.is_chinese(page, "ministry")
        self.both(page, "ministry")
        page.get_by_label("说明").fill("浏览器测试：首次报送")
        page.get_by_role("button", name="报送民政部").click()
        button = page.get_by_role("button", name="确认并登记")
        button.wait_for()
        states = lambda: {one["status"] for one in self.hub.json("disaster", "reports", event) if one["report"] in checked}
        assert states() == {"PROV_CHECKED"}, "nothing happens before it is confirmed"
        self.check(page, "ministry confirmed")
        self.both(page, "ministry-confirm")
        button.click()
        page.get_by_role("region", name="报送记录").get_by_text("浏览器测试：首次报送").wait_for()
        assert states() == {"REPORTED"}, states()
        self.both(page, "ministry-sent")
        seen = [row["body"]["by"] for row in self.hub.ledger() if row["body"].get("decision") == "disaster-report"]
        assert seen == ["rev"] * len(checked), seen

    def an_account_is_made(self):
        page = self.login("admin")
        self.go(page, "/accounts")
        form = page.locator("form", has=page.get_by_role("button", name="新建账号"))
        form.get_by_label("用户名").fill("zhao.lei")
        form.get_by_label("姓名").fill("赵磊")
        form.get_by_label("角色").select_option("security")
        form.get_by_label("行政区划代码").fill("220000")
        form.get_by_label("初始密码").fill(PASSWORD)
        form.get_by_role("button", name="新建账号").click()
        page.get_by_role("img", name="用验证器扫描").wait_for()
        self.check(page, "account")
        self.both(page, "account")
        self.hub.secrets["zhao.lei"] = page.locator("dd.code").inner_text().replace(" ", "")
        own = self.login("zhao.lei")
        tasks.eventually("the name is shown", lambda: own.reload() and "赵磊 · 安全管理员" in own.locator(".me").inner_text())
        assert not own.locator("#pages").get_by_role("link", name="审计日志").count(), "accounts and nothing else"
        self.go(own, "/accounts")
        assert own.locator("h1").inner_text() == "账号管理"
        self.hub.account("leaver", "viewer")
        self.go(own, "/accounts/leaver")
        own.get_by_label("新密码").fill(PASSWORD)
        own.get_by_role("button", name="重置密码和验证器").click()
        own.get_by_role("img", name="用验证器扫描").wait_for()
        own.reload()
        assert not own.get_by_role("img", name="用验证器扫描").count(), "a reload does not replace the secret"
        self.go(own, "/accounts/leaver")
        own.get_by_role("button", name="停用账号").click()
        own.get_by_role("button", name="启用账号").wait_for()
        assert not own.get_by_role("button", name="重置密码和验证器").count(), "a reset must not enable it"
        self.both(own, "account-disabled")
        assert [one["state"] for one in self.hub.json("console", "user", "list") if one["name"] == "leaver"] == ["disabled"]
        self.go(page, "/ledger")
        assert "新建账号：zhao.lei，安全管理员，全省" in page.locator("main").inner_text(), "the audit log says whose account it is"
        assert "登录成功" in page.get_by_role("region", name="登录记录").get_by_role("row", name=re.compile("zhao.lei|赵磊")).inner_text()
        assert "新增" in page.get_by_role("region", name="共享协议的变更").first.inner_text()

    def a_password_is_changed(self):
        """By the account that was made before: the code of its login is good no more."""
        own = self.login("zhao.lei", viewport=PHONE)
        self.go(own, "/password")
        while int(time.time()) // 30 <= self.entered["zhao.lei"]:
            time.sleep(0.5)
        for label, text in [("原密码", PASSWORD), ("验证码", code(self.hub.secrets["zhao.lei"])), ("新密码（至少", PASSWORD + "!"), ("再次输入", PASSWORD + "!")]:
            own.get_by_label(label).fill(text)
        own.get_by_role("button", name="修改", exact=True).click()
        own.get_by_role("status").wait_for()
        self.shot(own, "phone-password")

    def tables_are_printed(self):
        """On A4, as many sheets as the rows need, with the heads of their columns and nothing to press."""
        page, told = self.login("admin"), []
        for path in ("/alerts", "/failures", "/books", "/partners", "/checks", "/disputes") if self.whole else ("/alerts", "/failures"):
            self.go(page, path)
            rows = page.locator("tbody tr").count()
            pdf = page.pdf(format="A4")
            (self.out / f"print{path.replace('/', '-')}.pdf").write_bytes(pdf)
            sheets = len(re.findall(rb"/Type\s*/Page\b", pdf))
            assert 1 <= sheets <= 2 + rows // 15, (path, rows, sheets)
            page.emulate_media(media="print")
            assert not page.locator("#pages").is_visible() and not page.locator("form").first.is_visible(), path
            assert page.locator("thead").first.is_visible() or not rows, path
            page.emulate_media(media="null")
            told.append(f"{path} {rows} rows, {sheets} sheets")
        return "; ".join(told)

    def plain_values_need_a_reason(self):
        # Before the look: midnight may come between it and the search.
        today = time.strftime("%Y-%m-%d", time.gmtime(time.time() + 8 * 3600))
        letter = next(one for one in self.hub.json("dead", "list", "--limit", "1000") if one["stage"] == "route")
        path = "/records/" + letter["event_id"]
        page = self.login("ops")
        self.go(page, path)
        assert page.get_by_role("button", name="查看完整信息").count() == 0, "an operator may not"
        page = self.login("aud")
        self.go(page, path)
        masked = page.get_by_role("region", name="字段对照").inner_text().count("***")
        assert masked
        page.locator("summary").first.click()
        assert "***" in page.locator("pre").first.inner_text()
        page.get_by_label("理由").fill("浏览器测试：信访核查")
        page.get_by_role("button", name="查看完整信息").click()
        # What a receiver is given masked stays so.
        assert page.get_by_role("region", name="字段对照").inner_text().count("***") < masked
        page.locator("summary").first.click()
        plain = page.locator("pre").first.inner_text()
        assert "***" not in plain and json.loads(plain)["data"]["record"], plain[:200]
        self.go(page, path)
        assert "查看" in page.locator("ol.steps").inner_text()
        self.go(page, "/ledger")
        for by, found in [("aud", True), ("rev", False)]:
            page.get_by_label("开始日期").fill(today)
            page.get_by_label("操作人").fill(by)
            page.locator("form[method=get]").get_by_role("button", name="查询").click()
            page.wait_for_url(re.compile(f"officer={by}"))
            assert ("浏览器测试：信访核查" in page.locator("main").inner_text()) == found, by
        self.go(page, "/ledger?officer=aud")
        page.get_by_role("region", name="查阅记录").get_by_role("link", name="时间").click()
        assert "officer=aud" in page.url and "浏览器测试：信访核查" in page.locator("main").inner_text(), "sorting keeps the officer"
        self.go(page, "/ledger?to=2017-01-01")
        assert "浏览器测试：信访核查" not in page.locator("main").inner_text(), "nothing was looked at then"
        seen = [row for row in self.hub.ledger() if row["kind"] == "seen" and row["event_id"] == letter["event_id"]]
        assert [row["body"]["by"] for row in seen] == ["aud"], seen
        self.hub.run("ledger", "verify")
        return "one row in the ledger, its chain verified"

    def a_form_from_elsewhere_is_refused(self):
        page = self.login("ops")
        answer = page.request.post(self.hub.address + "/console/failures/stop", form={"csrf": "0" * 64})
        assert answer.status == 403 and "CH-8303" in answer.text(), answer.status
        answer = page.request.get(self.hub.address + "/console/ledger")
        assert answer.status == 403 and "CH-8302" in answer.text(), answer.status

    def the_desk_and_agreements_tell_the_truth(self) -> None:
        page = self.login("ops")
        self.go(page, "/partners/bank-icbc")
        assert "证件号码（原文）" in page.get_by_role("region", name="共享协议").inner_text()
        self.go(page, "")
        assert page.locator("main a[href='/console/reviews']").count() == 0, "an operator may not go there"
        flows = page.get_by_role("region", name="数据接收与共享")
        unwell = flows.locator("a[href^='/console/adapters/']").count()
        assert int(re.search(r"(\d+) 个业务系统", flows.inner_text())[1]) + unwell <= 28

    def a_county_sees_its_county(self):
        page = self.login("county")
        inside, outside = self.hub.inside, self.hub.outside
        assert self.go(page, "/records/" + inside).status == 200
        assert self.go(page, "/records/" + outside).status == 404
        assert self.go(page, "/nothing").status == 404 and page.locator("h1").inner_text() == "没有这个页面"
        assert self.go(page, "/failures?division=" + self.hub.elsewhere).status == 404
        assert self.go(page, "/alerts?division=" + self.hub.elsewhere).status == 404
        self.go(page, "/map")
        assert page.locator("svg.map g").count() == 1
        self.go(page, "/failures")
        letters = sum(int(cell.replace(",", "")) for cell in page.get_by_role("region", name="按种类").locator("tbody tr td:nth-child(6)").all_inner_texts())
        all_letters = len(self.hub.json("dead", "list", "--limit", "100000"))
        assert letters < all_letters, (letters, all_letters)
        self.shot(page, "county")
        assert "全省" not in page.locator(".me").inner_text()
        return f"{letters} of {all_letters} letters are its own"

    def a_county_finds_its_work_behind_that_of_others(self) -> None:
        """Its own was looked for among the first questions and disputes of the province."""
        self.hub.choose_county("county-rev", "reviewer")
        self.hub.work_behind(10_000)
        page, until = self.login("county-rev"), time.time() + 60
        for path, kinds in [("/reviews", ["reviews"]), ("/disputes", ["disputes"]), ("", ["reviews", "disputes"])]:
            while self.go(page, path) and not all(page.locator(f"a[href='/console/{kind}/behind-own']").count() for kind in kinds):
                assert time.time() < until, path
                time.sleep(1)
            assert page.locator("a[href*='/behind-']:not([href$='-own'])").count() == 0, path

    def by_keyboard_alone(self):
        page = self.fresh()
        page.goto(self.hub.address + "/console/login")
        def tab_to(what):
            for _ in range(60):
                page.keyboard.press("Tab")
                here = page.evaluate("(document.activeElement.name || document.activeElement.innerText || '').trim()")
                if here == what:
                    style = page.evaluate("getComputedStyle(document.activeElement).outlineStyle")
                    assert style != "none", f"{what} does not show that it is chosen"
                    return
            raise AssertionError(f"{what} is not reached")
        tab_to("name")
        page.keyboard.type("keys")
        tab_to("password")
        page.keyboard.type(PASSWORD)
        tab_to("code")
        # A code is good once, and an earlier case has logged in with this account.
        while int(time.time()) // 30 <= self.entered.get("keys", 0):
            time.sleep(0.5)
        page.keyboard.type(code(self.hub.secrets["keys"]))
        page.keyboard.press("Enter")
        page.wait_for_url(self.hub.address + "/console")
        page.keyboard.press("Tab")
        assert page.evaluate("document.activeElement.className") == "skip", "the first stop leads to the content"
        tab_to("数据记录")
        page.keyboard.press("Enter")
        page.wait_for_url("**/console/records")
        tab_to("q")
        number, event = self.hub.case()
        page.keyboard.type(number)
        page.keyboard.press("Enter")
        page.get_by_role("region", name="结果").get_by_role("link", name="查看").first.wait_for()
        assert number not in page.url.removeprefix(self.hub.address), "what is looked for stands in no address"
        tab_to("查看")
        page.keyboard.press("Enter")
        page.wait_for_url("**/console/records/*")

    def on_a_phone(self):
        page = self.login("admin", viewport=PHONE, is_mobile=True, has_touch=True)
        # The sample: tiles, a form, a drawing and wide tables. The pages of the flows are narrowed by `both`.
        for path in PAGES if self.whole else ["", "/monitor", "/accounts", "/topology", "/alerts", "/ledger"]:
            self.go(page, path)
            wide = page.evaluate("document.documentElement.scrollWidth")
            assert wide <= PHONE["width"] + 1, (path, wide)
        self.go(page, "")
        self.check(page, "phone")
        self.shot(page, "phone")
        self.go(page, "/failures")
        self.shot(page, "phone-failures")
        page.get_by_role("link", name="菜单").click()
        self.shot(page, "phone-menu")
        page.get_by_role("link", name="数据对账").click()
        page.wait_for_url("**/console/books")
        assert not page.locator("#pages").get_by_role("link", name="对接单位", exact=True).is_visible(), "the menu is closed again"

    def what_flows_is_seen(self):
        page = self.login("ops")
        self.go(page, "/topology")
        assert page.locator("svg.flow a").count() >= len(SYSTEMS) + 36, page.locator("svg.flow a").count()
        page.get_by_role("link", name="自动刷新").click()
        first = page.locator(".live time").inner_text()
        page.wait_for_function("before => (document.querySelector('.live time')?.innerText ?? before) !== before", arg=first, timeout=20_000)
        page.get_by_role("link", name="停止").click()
        assert page.url.endswith("/console/topology")
        self.go(page, "/adapters")
        pages = page.locator("main a[href^='/console/adapters/']").evaluate_all("all => all.map(one => one.href)")
        self.go(page, "/books")
        links = page.locator("main a[href^='/console/adapters/']").evaluate_all("all => all.map(one => one.href)")
        assert set(links) <= set(pages), "the books also count parts of the hub, which have no page"

    def a_second_person_approves(self):
        """A replay above the size that one person may start."""
        page = self.login("ops")
        self.go(page, "/failures")
        page.get_by_role("row", name="CH-9999").get_by_role("link").first.click()
        page.get_by_label("理由").fill("四眼测试")
        page.get_by_role("button", name="重新推送这").click()
        page.wait_for_url(self.hub.address + "/console/failures")
        assert "待批准" in page.locator("main").inner_text()
        assert not page.get_by_role("button", name="批准").count(), "not by the one who asked"
        self.hub.many(1, "d")
        second = self.login("ops2")
        assert self.go(second, "") and "待批准" in second.locator("main").inner_text()
        self.go(second, "/failures")
        self.check(second, "approval")
        self.both(second, "approval")
        second.get_by_role("button", name="批准").click()
        second.wait_for_url(self.hub.address + "/console/failures")
        assert "待批准" not in second.locator("main").inner_text()
        reasons = {row["body"]["reason"] for row in self.hub.ledger() if row["kind"] == "replayed" and "四眼测试" in row["body"].get("reason", "")}
        assert reasons == {"ops: 四眼测试; approved by ops2"}, reasons
        assert [one["id"][0] for one in self.hub.json("dead", "list", "--code", "CH-9999", "--state", "rejected")].count("d") == 1, "not the later one"

    def many_persons_need_two(self):
        """Values of many persons in plain: one asks, another approves, each record has its row in the ledger."""
        self.hub.many()
        page, second = self.login("aud"), self.login("admin")
        self.go(page, "/failures")
        page.get_by_role("row", name="CH-9999").first.get_by_role("link").first.click()
        page.get_by_text("共 150 条，第 1 / 3 页").wait_for()
        form = page.locator("form[action='/console/sights']")
        form.get_by_label("理由").fill("多人明文测试")
        form.get_by_role("button", name="查看完整信息").click()
        page.wait_for_url(self.hub.address + "/console/failures")
        assert not page.get_by_role("button", name="批准").count(), "not by the one who asked"
        operator = self.login("ops")
        self.go(operator, "/failures")
        assert operator.get_by_role("button", name="批准").count() == 0, "nor by one who may not see them"
        self.go(second, "/failures")
        second.get_by_role("button", name="批准").click()
        self.go(page, "/failures")
        self.check(page, "approved sight")
        page.get_by_role("button", name="查看完整信息").click()
        # A click ends when the next page begins to come, and counting waits for nothing.
        rows = page.get_by_role("region", name="同类异常数据的完整信息").locator("tbody tr")
        rows.first.wait_for()
        page.wait_for_load_state()
        assert rows.count() == 150, rows.count()
        seen = [row for row in self.hub.ledger() if row["kind"] == "seen" and "多人明文测试" in row["body"]["reason"]]
        assert len(seen) == 150 and seen[0]["body"]["reason"].endswith("approved by admin"), (len(seen), seen[:1])
        return "150 rows in the ledger"

    def out_again(self):
        page = self.login("ops2")
        self.go(page, "")
        page.get_by_role("button", name="退出").click()
        assert page.url.endswith("/console/login")
        again = self.fresh(storage_state=self.states["ops2"])
        self.go(again, "/failures")
        assert "/console/login?" in again.url, "the old cookie is worth nothing"

    def pages_over_millions_of_events(self):
        """What shows the whole: the status page, metrics, the console's first page, and the books of the command line."""
        millions = int(os.environ.get("CIVILHUB_MILLION", "1"))
        self.hub.settled()
        self.hub.grow(millions * 1_000_000)
        lists = ["/console" + path for path in ("", "/books", "/records", "/failures", "/monitor", "/partners", "/settlements",
                                                "/settlements/differences", "/settlements/statements", "/services")]
        return self.timed(f"{millions} million events", ["/", "/metrics", "civilhub books", *lists, "/portal/deliveries", "/portal/reconciliation"])

    def pages_over_five_years(self) -> str:
        """The same pages when 28 systems have had records on every day."""
        self.hub.age(5 * 365, 28)
        time.sleep(70)  # the hub reads all of its books once a minute
        return self.timed("five years", ["/", "/metrics", "/console", "/console/books"])

    def timed(self, behind: str, paths: list[str]) -> str:
        page, told, slow = self.login("ops"), [behind], []
        page.goto(self.hub.link().replace("/console/", "/portal/") + "&partner=bank-jlbank")
        for path in paths:
            times = []
            for _ in range(20):
                began = time.perf_counter()
                if path.startswith("/"):
                    assert page.request.get(self.hub.address + path).status == 200, path
                else:
                    self.hub.run("books")
                times.append((time.perf_counter() - began) * 1000)
                time.sleep(0.3)
            times.sort()
            told.append(f"{path} {times[10]:.0f}/{times[-1]:.0f} ms")
            slow += [path] if times[18] > 200 else []  # the 95th percentile
        assert not slow, (slow, told)
        return "median/worst: " + ", ".join(told)

    def pages_over_many_rows(self):
        """Persons, alerts and the audit log, with as many rows as a province has."""
        self.hub.settled()
        name, number = self.hub.person()
        page, told, slow = self.login("admin"), [], []

        def ask(path, **form):
            if not form:
                return page.request.get(self.hub.address + "/console" + path)
            return page.request.post(self.hub.address + "/console" + path, form={"csrf": token, "reason": "浏览器测试：来信核实", **form})

        self.go(page, "/citizens")
        token = page.locator("input[name=csrf]").first.get_attribute("value")
        assert ask("/citizens", who=name + number[-4:]).status == 200
        by_column = [(f"alerts by {name}", f"/alerts?t=0&by={by}", {}) for name, by in [("gravity", 0), ("rule", 1), ("place", 3), ("amount", 4), ("officer", 6)]]
        self.hub.crowd(100_000, 10_000, 100_000)
        pages = [("desk", "", {}), ("person by name", "/citizens", {"who": name + number[-4:]}), ("person by number", "/citizens", {"who": number}),
                                 ("alerts", "/alerts", {}), *by_column, ("alerts of a word", "/filter", {"page": "/console/alerts", "t": "0", "find": "高"}), ("audit log", "/ledger", {})]
        for what, path, form in [*pages, ("", "", {}), *(page for page in pages if "alerts" in page[0])]:
            if not what:
                self.hub.crowd(0, 190_000, 0, "more")
                told.append("with 200,000 alerts")
                time.sleep(20)  # they are counted behind the pages
                continue
            times = []
            for _ in range(40):
                began = time.perf_counter()
                answer = ask(path, **form)
                times.append((time.perf_counter() - began) * 1000)
                assert answer.status == 200, (what, answer.status)
                time.sleep(0.1)
            times.sort()
            told.append(f"{what} {times[20]:.0f}/{times[37]:.0f} ms")
            slow += [what] if times[37] > 200 else []
        assert not slow, (slow, told)
        return "median/95th: " + ", ".join(told)


CASES = ["nobody_gets_in", "overview_under_load", "a_login_by_the_provider", "what_no_provider_would_say", "every_page_is_accessible", *tasks.CASES, "a_record_by_its_case_number", "a_failure_is_replayed",
         "a_review_is_decided", "a_merge_is_taken_back", "a_number_is_corrected", "an_alert_is_worked_on", "a_township_works_on_what_it_was_handed", "a_person_has_a_file", "a_correction_is_followed", "a_household_is_checked", "a_disaster_is_worked_on",
         "an_account_is_made", "tables_are_printed", "a_table_is_taken_home", "exports_open_in_libreoffice", "plain_values_need_a_reason", "a_form_from_elsewhere_is_refused", "a_county_sees_its_county",
         "by_keyboard_alone", "on_a_phone", "what_flows_is_seen", "many_persons_need_two", "the_desk_and_agreements_tell_the_truth", "a_second_person_approves", "a_password_is_changed",
         "a_county_finds_its_work_behind_that_of_others", "out_again"]


def main():
    arguments = argparse.ArgumentParser()
    arguments.add_argument("--axe", required=True)
    arguments.add_argument("--out", required=True)
    arguments.add_argument("--screenshots", action="store_true", help="pictures of the pages, for people to look at")
    arguments.add_argument("--all", action="store_true", help="no samples: axe over every row, every page on a phone, every list on paper")
    arguments.add_argument("--servers", action="store_true", help="use the database and broker of the CIVILHUB__ variables, and a second process")
    arguments.add_argument("case", nargs="*", help="only these")
    given = arguments.parse_args()
    cases = given.case or CASES + (["pages_over_many_rows", "pages_over_millions_of_events", "pages_over_five_years"] if os.environ.get("CIVILHUB_MILLION") else [])
    if given.servers:
        cases = given.case or [*tasks.CASES[1:], "an_alert_is_worked_on", "a_failure_is_replayed"]
    failed = []
    provider = Provider()
    hub = Hub(provider)
    try:
        hub.start()
        for name, role in [("ops", "operator"), ("ops2", "operator"), ("rev", "reviewer"), ("aud", "auditor"),
                           ("admin", "administrator"), ("keys", "viewer")]:
            hub.account(name, role)
        if given.servers:
            hub.add_api_process()
        with sync_playwright() as play:
            browser = play.chromium.launch(executable_path=CHROMIUM, args=FLAGS)
            suite = Suite(hub, browser, Path(given.axe).read_text(), Path(given.out), given.screenshots, given.all)
            for case in cases:
                began = time.time()
                if case == "a_county_sees_its_county":
                    hub.choose_county()
                # One fault does not hide the others.
                try:
                    told = getattr(suite, case)() or ""
                except Exception:
                    failed.append(case)
                    print(f"FAILED {case}\n{traceback.format_exc()[-1500:]}", flush=True)
                    continue
                finally:
                    # A page that renews itself would go on doing so beside all later cases.
                    for context in browser.contexts:
                        context.close()
                print(f"ok {case} ({time.time() - began:.1f} s) {told}", flush=True)
            browser.close()
        assert not failed, failed
        assert not suite.foreign, suite.foreign[:3]
        assert not suite.broken, suite.broken[:3]
        print(f"ok nothing from elsewhere, no broken policy; files in {given.out}")
    except BaseException:
        print(hub.tail() if hub.process else "", file=sys.stderr)
        raise
    finally:
        hub.stop()
        provider.stop()


if __name__ == "__main__":
    main()
