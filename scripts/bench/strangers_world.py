"""The people of `strangers.py`, and how registers write them."""

import datetime
import random
from dataclasses import dataclass, field, replace

SURNAMES = "王李张刘陈杨黄赵吴周徐孙马朱胡郭何高林罗郑梁谢宋唐许韩冯邓曹彭曾肖田董袁潘于蒋蔡余杜叶程苏魏吕丁任沈姚卢姜崔钟谭陆汪范金石廖贾夏韦付方白邹孟熊秦邱江尹薛闫段雷侯龙史陶黎贺顾毛郝龚邵万钱严覃武戴莫孔向汤"
GIVEN = ("伟芳娜秀英敏静丽强磊军洋勇艳杰娟涛明超兰霞平刚桂文辉玲华红玉建国志鹏飞鑫波斌宇浩凯健俊帆婷雪琳晶慧颖倩岩松柏翠莲菊梅香"
         "德福贵财庆忠孝仁义礼智信春夏秋冬东西南北山河江海天地日月星辰子轩梓涵一诺雨桐欣怡思远沐宸若曦亦凡")
RARE = {"喆": "zhe", "堃": "kun", "燊": "shen", "犇": "ben", "淼": "miao", "焱": "yan", "垚": "yao", "赟": "yun", "彧": "yu", "翀": "chong",
        "旻": "min", "晟": "sheng", "昶": "chang", "祎": "yi", "玥": "yue", "珺": "jun", "璟": "jing", "䶮": "yan", "㛃": "jie", "𬍤": "xun",
        "𠅤": "xi", "琦": "qi", "瑄": "xuan", "祯": "zhen"}
# What code page 936 made of characters that it lacked.
PRIVATE = {"䶮": "\ue863"}
SOUNDS = ["伟炜玮纬", "芳方", "静靖婧", "丽莉俐", "军君钧均", "艳燕雁", "杰洁", "涛滔", "明鸣铭", "兰岚", "霞侠", "平萍", "文雯闻", "辉晖慧惠",
          "玲铃灵", "华桦", "红洪宏虹", "建健", "志智", "鑫欣新心馨", "宇雨羽", "子梓紫", "怡宜仪", "思斯", "英瑛", "晨辰宸", "俊峻"]
LOOKS = ["睛晴", "末未", "洁浩", "己已", "钧钓", "祥详", "琳淋", "晶品", "慧彗", "侯候", "刚钢", "纬伟", "杨扬", "莉茉"]
KOREAN = ["金朴崔李郑姜赵尹张林安全许", "成哲英美龙春京明顺光日永贤正东", "浩洙国花子姬淑日男善爱今赫福"]
LONG = ["阿拉坦", "巴雅尔", "其木格", "乌云毕力格", "孟和巴雅尔", "斯琴高娃", "阿布都热依木", "买买提", "古丽巴哈尔", "吐尔逊", "额尔德尼", "苏和巴特尔",
        "哈丽旦", "艾合买提", "萨仁图雅", "宝力道", "努尔古丽", "木拉提", "艾力", "艾尼", "阿依古丽", "热娜", "叶尔兰", "叶尔肯"]
PINYIN = {"王": "Wang", "李": "Li", "张": "Zhang", "刘": "Liu", "陈": "Chen", "金": "Jin", "崔": "Cui", "成": "Cheng", "哲": "Zhe", "英": "Ying",
          "美": "Mei", "龙": "Long", "春": "Chun", "京": "Jing", "明": "Ming", "浩": "Hao", "国": "Guo", "花": "Hua", "子": "Zi", "淑": "Shu",
          "男": "Nan", "善": "Shan", "爱": "Ai", "姜": "Jiang", "赵": "Zhao", "林": "Lin", "永": "Yong", "东": "Dong", "日": "Ri", "福": "Fu"}
# Surname and given names of foreigners: letters, and how a clerk writes them in characters.
FOREIGN = [([("KIM", "金"), ("PARK", "朴"), ("CHOI", "崔"), ("LEE", "李"), ("JUNG", "郑")],
            [("MINJUN", "民俊"), ("SEOYEON", "瑞妍"), ("JIHOON", "志勋"), ("HYEJIN", "惠珍"), ("DONGHYUN", "东贤"), ("YUNA", "允儿")]),
           ([("IVANOV", "伊万诺夫"), ("PETROVA", "彼得罗娃"), ("SMITH", "史密斯"), ("NGUYEN", "阮")],
            [("SERGEI", "谢尔盖"), ("ANNA", "安娜"), ("JOHN", "约翰"), ("MARIA", "玛丽亚"), ("VAN ANH", "文英")])]
CHILDREN = [["之女", "之女", "女儿", "之女婴", "(之女)"], ["之子", "之子", "儿子", "之男婴", "（之子）"]]
FOUNDLINGS = ["弃婴", "女弃婴", "弃婴1", "无名氏", "无名男婴", "不详"]
COUNTIES = [("220102", "长春市", "南关区"), ("220104", "长春市", "朝阳区"), ("220122", "长春市", "农安县"), ("220182", "长春市", "榆树市"),
            ("220202", "吉林市", "昌邑区"), ("220281", "吉林市", "蛟河市"), ("220322", "四平市", "梨树县"), ("220523", "通化市", "辉南县"),
            ("220722", "松原市", "长岭县"), ("220821", "白城市", "镇赉县"), ("222401", "延边朝鲜族自治州", "延吉市"), ("222405", "延边州", "龙井市"),
            ("222426", "延边州", "安图县"), ("210102", "沈阳市", "和平区"), ("230102", "哈尔滨市", "道里区")]
TOWNS = ["太平", "兴隆", "长山", "万顺", "福安", "三道", "杨树", "新立", "靠山", "双庙", "大岗", "永安"]
VILLAGES = ["东升", "前进", "小城子", "腰屯", "王家", "李家窝堡", "红星", "合心", "八家子", "柳条沟", "新民", "北崴子", "榆树林", "石头河"]
ROADS = ["重庆路", "同志街", "自由大路", "桂林路", "景阳大路", "解放大路", "北京大街", "参花街", "光明街", "河南街", "吉林大路", "珲春街"]
ESTATES = ["万科花园", "阳光家园", "中海水岸", "富苑小区", "南湖新村", "安居小区"]


@dataclass(frozen=True)
class Register:
    """Shares of faults. The last ones are of persons, all others of records or households."""

    no_number: float
    old: float
    sheet: float
    slips: float
    village: float
    other: float
    namesakes: float
    one_phone: float
    newcomers: float = 0.02
    births: float = 0.02
    shifted: float = 0
    renamed: float = 0.005
    two_numbers: float = 0.002


REGISTERS = {
    "mixed": Register(.30, .08, .02, 1.0, .5, .12, .01, .04),
    "spreadsheet": Register(.10, .03, .25, 1.0, .3, .05, .002, .01),
    "village": Register(.45, .12, 0, 1.4, 1, .05, .03, .35),
    "frontier": Register(.30, .05, 0, 1.0, .5, .85, .003, .03),
    "numberless": Register(1, 0, 0, .7, .4, .08, .003, .02),
    "name-and-number": Register(.03, .10, .01, 1.0, .4, .1, .002, 0, births=0),
    "name-birth-phone": Register(1, 0, 0, .7, .4, .1, .002, .02),
    "newcomers": Register(.10, .02, 0, 1.0, .2, .1, .002, .02, newcomers=.5, births=.25),
    "shifted": Register(.30, .08, .02, 1.0, .5, .12, .01, .04, shifted=.01),
}
ONLY = {"name-and-number": ["name", "id_number"], "name-birth-phone": ["name", "birth_date", "phone"]}


@dataclass
class Home:
    city: str
    county: str
    parts: list[str]
    door: str


@dataclass
class Person:
    name: str
    birth: datetime.date
    man: bool
    number: str
    home: Home
    phone: str
    family: str
    group: str = ""
    moved: Home | None = None
    # Other names that registers know: the one in characters, the former one.
    names: list[str] = field(default_factory=list)
    # A second valid number.
    second: str = ""


def check_digit(digits: str) -> str:
    weights = [7, 9, 10, 5, 8, 4, 2, 1, 6, 3, 7, 9, 10, 5, 8, 4, 2]
    return "10X98765432"[sum(int(digit) * weight for digit, weight in zip(digits, weights, strict=True)) % 11]


class World:
    """People and what registers of one kind say of them."""

    def __init__(self, kind: str, seed: int, persons: int) -> None:
        self.kind, self.has, self.random = kind, REGISTERS[kind], random.Random(f"{kind}-{seed}")
        self.people: list[Person] = []
        self.records: list[tuple[int, dict[str, object]]] = []
        self.old_names: list[tuple[str, datetime.date]] = []
        while len(self.people) < persons:
            self.household()
        for number, person in enumerate(self.people):
            often = [1, 1, 2, 2, 3] if person.group in ("newborn", "foundling") else [1, 1, 2, 2, 3, 3, 4, 6, 9]
            # Nobody knows a foundling again.
            for system in range(1 if person.group == "foundling" else self.random.choice(often)):
                record = self.record(person, system % 5)
                if self.has.shifted and self.chance(self.has.shifted):
                    record |= {"id_number": self.people[number - 1].number, "birth_date": None}
                self.records.append((number, record))
        self.random.shuffle(self.records)

    def groups(self) -> list[str]:
        """By person: kind of name, and whether any record has a number."""
        numbered = {person for person, record in self.records if any(c.isdigit() and c != "0" for c in str(record.get("id_number") or ""))}
        return [person.group + ("" if place in numbered else " numberless") for place, person in enumerate(self.people)]

    def parts(self) -> list[int]:
        """By record: the first one of its person that it hangs together with by more than a name, a sex and a county."""
        first = list(range(len(self.records)))

        def root(place: int) -> int:
            return place if first[place] == place else root(first[place])

        known: dict[tuple[int, str], int] = {}
        for place, (person, record) in enumerate(self.records):
            for what in self.tells(self.people[person], record):
                one, other = sorted([root(known.setdefault((person, what), place)), root(place)])
                first[other] = one
        return [root(place) for place in range(len(first))]

    @staticmethod
    def tells(one: Person, record: dict[str, object]) -> list[str]:
        """What a record says of its person, rightly or with a slip."""
        number, birth, address, phone = (str(record.get(name) or "") for name in ("id_number", "birth_date", "address", "phone"))
        dialled = "".join(c for c in phone if c.isdigit())
        has_number = any(c in "123456789" for c in number) and "E+" not in number
        told = {"number": has_number,
                "birth": birth not in ("", "0000-00-00", "1900-01-01", "1970-01-01") or (has_number and len(one.number) == 18),
                "home": one.home.parts[-1] in address, "moved": one.moved is not None and one.moved.parts[-1] in address,
                "phone": one.phone.lstrip("0") in dialled, "family": one.family.lstrip("0") in dialled}
        return [what for what, is_told in told.items() if is_told]

    def chance(self, share: float) -> bool:
        return self.random.random() < share

    def number(self, area: str, birth: datetime.date, man: bool) -> str:
        digits = f"{area}{birth:%Y%m%d}{self.random.randint(0, 499) * 2 + man:03}"
        return digits + check_digit(digits)

    def mobile(self, starts: list[str]) -> str:
        return "1" + self.random.choice(starts) + f"{self.random.randint(0, 99999999):08}"

    def name(self, surname: str | None, people: str, father: str | None) -> str:
        pick = self.random.choice
        if people == "korean":
            return (surname or pick(KOREAN[0])) + pick(KOREAN[1]) + pick(KOREAN[2])
        if people == "long":
            own = pick(LONG)
            return f"{own}·{father or pick(LONG)}" if father or self.chance(.6) else own
        last = pick(list(RARE)) if self.chance(.03) else pick(GIVEN)
        return (surname or pick(SURNAMES[:60 if self.chance(.9) else None])) + (pick(GIVEN) if self.chance(.8) else "") + last

    def new_home(self) -> tuple[str, Home]:
        r, pick = self.random, self.random.choice
        code, city, county = pick(COUNTIES)
        if self.chance(self.has.village):
            return code, Home(city, county, [pick(TOWNS) + pick(["镇", "乡"]), pick(VILLAGES) + pick(["村", "屯"])], str(r.randint(1, 9)) + "组")
        parts = [pick(ROADS) + str(r.randint(1, 3999)) + "号"] if self.chance(.6) else [pick(ESTATES)]
        return code, Home(city, county, parts, f"{r.randint(1, 60)}-{r.randint(1, 6)}-{r.randint(1, 33)}0{r.randint(1, 4)}")

    def household(self) -> None:
        r, pick = self.random, self.random.choice
        code, home = self.new_home()
        people = ("korean" if self.chance(.7) else "long") if self.chance(self.has.other) else "han"
        phone = self.mobile(["39", "59", "50", "86", "33"])
        if self.chance(self.has.one_phone):
            phone = "0431" + f"{int.from_bytes((home.county + home.parts[0]).encode(), 'big') % 9999999 + 80000000:08}"
        if self.chance(self.has.newcomers):
            return self.newcomer(home, phone)
        first, surname, father = r.randint(1925, 2000), None, pick(LONG) if self.chance(.6) else None
        twin: Person | None = None
        names: list[str] = []
        for place in range(pick([1, 1, 2, 2, 3, 3, 4, 5])):
            year = first + (r.randint(-6, 6) if place < 2 else r.randint(21, 34))
            birth = datetime.date(min(year, 2016), 1, 1) + datetime.timedelta(r.randint(0, 364))
            man = self.chance(.5)
            name = self.name(surname if place > 1 else None, people, father if place > 1 else None)
            while name in names:  # nobody calls two children alike
                name = self.name(surname if place > 1 else None, people, father if place > 1 else None)
            if twin and self.chance(.06):  # born together: one character is different, or the own name
                birth, man = twin.birth, twin.man
                if people != "long":
                    name = twin.name[:-1] + pick([c for c in GIVEN if c != twin.name[-1]])
            elif self.old_names and self.chance(self.has.namesakes):
                name, known = pick(self.old_names)
                birth = known if self.chance(.5) else birth
            area = code if self.chance(.9) else pick(COUNTIES)[0]
            person = Person(name, birth, man, self.number(area, birth, man), home, self.mobile(["38", "51", "77", "99"]), phone)
            person.group = "long" if "·" in name or len(name) > 4 else {2: "two-characters", 3: "three-characters"}.get(len(name), "other-names")
            if self.chance(.06):
                person.moved = self.new_home()[1]
            if self.chance(self.has.renamed) and people == "han":
                person.names.append(name[0] + pick(GIVEN) + pick(["", pick(GIVEN)]))
            if self.chance(self.has.two_numbers):
                person.second = self.number(pick(COUNTIES)[0], birth, man)
            names.append(name)
            surname = surname or name[0]
            twin = person if place > 1 else None
            self.people.append(person)
            if r.random() < .2:
                self.old_names.append((name, birth))
            if not man and 1980 < birth.year < 1999 and self.chance(self.has.births * 4):
                self.births(person)

    def births(self, mother: Person) -> None:
        """Babies without names of their own, under the mother's; sometimes two at once."""
        birth = datetime.date(2017, 1, 1) + datetime.timedelta(self.random.randint(0, 200))
        one = replace(mother, birth=birth, group="newborn", moved=None, names=[], second="")
        if self.chance(.1):
            self.people += [replace(one, man=True, name=mother.name + "之长子"), replace(one, man=True, name=mother.name + "之次子")]
            return
        man = self.chance(.5)
        self.people.append(replace(one, man=man, name=mother.name + self.random.choice(CHILDREN[man])))

    def newcomer(self, home: Home, phone: str) -> None:
        """Somebody without a resident number, or a few foundlings of one institution."""
        r, pick = self.random, self.random.choice
        birth = datetime.date(1950, 1, 1) + datetime.timedelta(r.randint(0, 20_000))
        if self.chance(.1):
            day = datetime.date(2016, 1, 1) + datetime.timedelta(r.randint(0, 300))
            for _ in range(r.randint(2, 6)):
                self.people.append(Person(pick(FOUNDLINGS), day if self.chance(.5) else day + datetime.timedelta(1), self.chance(.5), "", home, phone, phone, "foundling"))
            return
        man = self.chance(.5)
        person = Person("", birth, man, "", home, self.mobile(["38", "51"]), phone, "foreign")
        if self.chance(.4):  # Hong Kong, Macao, Taiwan
            person.name = self.name(None, "han", None)
            person.number = pick([f"{pick('HM')}{r.randint(0, 99999999):08}", f"{r.randint(10000000, 18999999)}", self.number(pick(["810000", "820000", "830000"]), birth, man)])
        else:
            surnames, given = pick(FOREIGN)
            one, other = pick(surnames), pick(given)
            person.name = f"{one[0]} {other[0]}"
            person.names = [one[1] + ("" if len(one[1]) == 1 else "·") + other[1]]
            person.number = pick([f"{pick('MEGPR')}{r.randint(0, 99999999):08}", f"{pick('ABC')}{pick('NRT')}{r.randint(0, 9999999):07}",
                                  self.number("922" + pick(["410", "643", "840"]), birth, man)])
        self.people.append(person)

    def slip(self, share: float) -> bool:
        return self.chance(share * self.has.slips)

    def write_rare(self, name: str) -> str:
        """A character that a system lacks: a sign, its sound, nothing, or a place of the private area."""
        way = self.random.choice(["sign", "sign", "sound", "nothing", "private"])
        sign = self.random.choice(["?", "？", "□", "*"])
        out = ""
        for c in name:
            if c not in RARE:
                out += c
            elif way == "private":
                out += PRIVATE.get(c, sign)
            else:
                out += {"sign": sign, "sound": RARE[c], "nothing": ""}[way]
        return out

    def write_name(self, person: Person) -> str:
        pick, name = self.random.choice, person.name
        if person.group == "foundling":
            return name
        if person.names and self.chance(.4):
            return pick(person.names)
        if person.group == "foreign" and name.isascii():
            surname, given = name.split(" ", 1)
            return pick([name, name, name.title(), f"{given} {surname}", f"{surname}, {given}", name.replace(" ", "")])
        chars = list(name)
        for table, share in [(SOUNDS, .02), (LOOKS, .015)]:
            groups = [(at, group) for at, c in enumerate(chars) if at for group in table if c in group]
            if groups and person.group != "newborn" and self.slip(share * 2):
                at, group = pick(groups)
                chars[at] = pick([c for c in group if c != chars[at]])
                return "".join(chars)
        if any(c in RARE for c in chars) and self.chance(.4):
            return self.write_rare(name)
        if person.group != "newborn":
            if self.slip(.006) and len(chars) > 2:
                del chars[self.random.randrange(1, len(chars))]
            elif self.slip(.006):
                chars[self.random.randrange(1, len(chars))] = pick(GIVEN)
            elif all(c in PINYIN for c in chars) and self.chance(.15):
                return pick([" ".join(PINYIN[c] for c in chars), (PINYIN[chars[0]] + " " + "".join(PINYIN[c] for c in chars[1:]).capitalize()).upper(),
                             "".join(PINYIN[c] for c in chars[1:]) + ", " + PINYIN[chars[0]]])
        text = "".join(chars)
        if "·" in text:
            text = pick([text, text, text.replace("·", "."), text.replace("·", ""), text.replace("·", "•"), text.replace("·", " "), text.split("·")[0]])
        return pick([text] * 12 + [" ".join(text), text + "(户主)", text + "　", text[0] + " " + text[1:]])

    def write_number(self, person: Person) -> object:
        r, number = self.random, person.second if person.second and self.chance(.5) else person.number
        if not number or self.chance(self.has.no_number):
            return r.choice(["", None, "无", "不详", "000000000000000000", None, None])
        if len(number) != 18:
            return r.choice([number] * 5 + [number.lower(), f"{number[:1]} {number[1:]}"])
        if self.chance(self.has.sheet):  # fifteen digits are all that a spreadsheet keeps
            return r.choice([number[:15] + "000", int(number[:15] + "000"), f"{int(number[:17] + '0'):.5E}"])
        if person.birth.year < 1990 and number[0] == "2" and self.chance(self.has.old):
            return number[:6] + number[8:17]
        at = r.randrange(17)
        if self.slip(.01):
            number = number[:at] + str(r.randint(0, 9)) + number[at + 1:]
        elif self.slip(.006):
            number = number[:at] + number[at + 1] + number[at] + number[at + 2:]
        elif self.slip(.004):
            number = number[:at] + number[at + 1:]
        elif self.slip(.003):
            number = number + str(r.randint(0, 9))
        elif self.chance(.03):
            number = number[:6] + "********" + number[14:]
        elif self.chance(.01):
            number = r.choice(self.people).number if self.chance(.2) else number.replace("0", "O")
        elif self.chance(.02) and number.isdigit():
            return int(number)
        return r.choice([number] * 9 + [number.lower(), "'" + number, number[:6] + " " + number[6:14] + " " + number[14:]])

    def write_birth(self, birth: datetime.date) -> object:
        r, pick = self.random, self.random.choice
        if self.chance(.08):
            return pick(["", None, "0000-00-00", "1900-01-01", "1970-01-01"]) if self.chance(.4) else None
        if self.slip(.01) and birth.day <= 12:
            birth = datetime.date(birth.year, birth.day, birth.month)
        elif self.slip(.01):
            birth += datetime.timedelta(pick([-10, -1, 1, 10, 365]))
        elif birth.year < 1970 and self.slip(.03):
            birth -= datetime.timedelta(r.randint(19, 50))
        if self.chance(.25):
            return pick([int(f"{birth:%Y%m%d}"), f"{birth:%Y%m%d}", f"{birth:%Y.%m.%d}", f"{birth.year}/{birth.month}/{birth.day}", f"{birth.year}年{birth.month}月{birth.day}日",
                         f"{birth:%Y-%m-%d} 00:00:00", f"{birth:%Y-%m-%d}T00:00:00Z", f"{birth.year}-{birth.month}-{birth.day}", f"{birth:%Y-%m}"])
        return f"{birth:%Y-%m-%d}"

    def write_address(self, person: Person) -> object:
        pick = self.random.choice
        home = person.moved if person.moved and self.chance(.5) else person.home
        if self.chance(.12):
            return pick(["", None, None, "不详", home.county])
        if home.city in ("沈阳市", "哈尔滨市"):
            text = home.city + home.county
        else:
            text = pick(["", home.city, home.city, "吉林省" + home.city]) + home.county
            if home.city[-1] == "市" and self.chance(.05):  # as people say it
                text = home.city[:-1] + home.county[:-1]
        text += "".join(home.parts[self.chance(.1):] if len(home.parts) > 1 else home.parts)
        door = home.door if self.chance(.8 if "-" in home.door else .5) else ""
        if "-" in door and self.chance(.4):
            one, two, three = door.split("-")
            door = pick([f"{one}栋{two}单元{three}室", f"{one}号楼{two}单元{three}", f"{one}幢{three}", f"{one}#{two}-{three}"])
        return text + door

    def record(self, person: Person, system: int) -> dict[str, object]:
        phone = person.family if self.chance(.5) else person.phone
        if self.chance(.06):
            phone = "1" + f"{self.random.randint(3000000000, 9999999999)}"
        written = self.random.choice([phone] * 6 + ["+86" + phone, phone[:3] + "-" + phone[3:7] + "-" + phone[7:], int(phone), phone + "/" + person.phone])
        sex = ("男", "女") if system % 2 else ("1", "2")
        fields = {"system": f"s{system}", "name": self.write_name(person), "id_number": self.write_number(person), "birth_date": self.write_birth(person.birth),
                  "sex": None if self.chance(.1) else sex[self.chance(.004) ^ (not person.man)], "address": self.write_address(person),
                  "phone": None if self.chance(.25) else written}
        wanted = ONLY.get(self.kind)
        return {name: value for name, value in fields.items() if name == "system" or not wanted or name in wanted}
