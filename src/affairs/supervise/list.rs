//! Lists of alerts. The store searches, sorts, counts and cuts them: a page reads its own rows, however many alerts there are.

use std::{collections::BTreeMap, ops::Range};

use serde_json::{Value, json};

use super::work::{COLUMNS, Task};
use base::domain::division;
use store::{Arg, Error, Row, Store};

/// Alerts that a search finds at most.
pub const MOST_FOUND: usize = 1_000;

/// What a list of alerts has: those in a state, of a rule, and of a division or handed to it; empty for all.
#[derive(Debug, Clone, Default)]
pub struct Choice {
    pub state: String,
    pub rule: String,
    pub division: String,
}

/// Where a word was found: an alert fits that has one of these.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Found {
    pub rules: Vec<String>,
    pub severities: Vec<String>,
    /// Leading digits.
    pub divisions: Vec<String>,
    pub officers: Vec<String>,
    /// How the last day begins.
    pub due: String,
    /// Fen, from the first to before the second.
    pub amount: Option<(i64, i64)>,
}

/// A column by whose names a list is sorted: those who know the names say in which order they come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Column {
    Severity,
    Rule,
    Division,
    Officer,
}

impl Column {
    fn name(self) -> &'static str {
        match self {
            Self::Severity => "severity",
            Self::Rule => "rule",
            Self::Division => "division",
            Self::Officer => "officer",
        }
    }
}

/// By what a list is sorted.
#[derive(Debug, Clone, Copy)]
pub enum Order<'a> {
    LastDay,
    Amount,
    /// By a column: its values in their order, each with the number of its alerts.
    Names(Column, &'a [(String, i64)]),
}

/// How many alerts there are in a state, of a rule and a severity, and the money concerned in fen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sum {
    pub state: String,
    pub rule: String,
    pub severity: String,
    pub alerts: i64,
    pub amount: i64,
}

impl Choice {
    /// The alerts that are open in a division.
    pub fn open(division: &str) -> Self {
        Self { state: "open".to_owned(), division: division.to_owned(), ..Self::default() }
    }

    /// The condition, and the values of its parameters; `$1` is for rows. Who reads in the order of an index looks at each division as
    /// it comes; who counts goes to the division by an index of its own.
    fn condition(&self, counts: bool) -> (String, Vec<Arg>) {
        let mut args = vec![Arg::from("[]")];
        let mut add = |text: &str| {
            args.push(text.into());
            format!("${}", args.len())
        };
        let mut all = vec!["$1 <> ''".to_owned()];
        if !self.state.is_empty() {
            all.push(format!("alert.state = {}", add(&self.state)));
        }
        if !self.rule.is_empty() {
            all.push(format!("alert.rule = {}", add(&self.rule)));
        }
        let digits = &self.division;
        // What is handed to a township comes from its own county.
        if digits.len() > "220101".len() {
            let mark = add(digits);
            let is = |column: &str| format!("substr(alert.{column}, 1, length({mark})) = {mark}");
            all.push(format!("({} OR alert.handed <> '' AND {})", is("division"), is("handed")));
        } else if counts && !digits.is_empty() {
            let [first, last] = division::range(digits).map(|code| add(&code));
            all.push(format!("alert.division >= {first} AND alert.division <= {last}"));
        } else if !digits.is_empty() {
            let mark = add(digits);
            all.push(format!("substr(alert.division, 1, length({mark})) = {mark}"));
        }
        (all.join(" AND "), args)
    }

    /// Alerts and money by state, rule and severity.
    ///
    /// # Errors
    /// The store failed.
    pub async fn sums(&self, store: &Store) -> Result<Vec<Sum>, Error> {
        let (condition, args) = self.condition(true);
        let sql = format!(
            "SELECT state, rule, severity, COUNT(*), CAST(SUM(amount) AS BIGINT) FROM alert WHERE {condition} \
             GROUP BY state, rule, severity ORDER BY state, rule, severity"
        );
        let sum = |row: &Row| {
            let [state, rule, severity] = [0, 1, 2].map(|column| row.text(column));
            Sum { state, rule, severity, alerts: row.int(3), amount: row.int(4) }
        };
        Ok(store.read(&sql, &args).await?.iter().map(sum).collect())
    }

    /// The divisions, or the officers who have taken one, each with the number of alerts.
    ///
    /// # Errors
    /// The store failed.
    pub async fn names(&self, store: &Store, column: Column) -> Result<Vec<(String, i64)>, Error> {
        let ((condition, args), name) = (self.condition(true), column.name());
        let sql = format!("SELECT {name}, COUNT(*) FROM alert WHERE {condition} AND {name} <> '' GROUP BY {name}");
        Ok(store.read(&sql, &args).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
    }

    /// How many are due on a day or before it.
    ///
    /// # Errors
    /// The store failed.
    pub async fn due(&self, store: &Store, day: &str) -> Result<i64, Error> {
        let (condition, mut args) = self.condition(false);
        args.push(day.into());
        let sql = format!("SELECT COUNT(*) FROM alert WHERE {condition} AND due_on <= ${}", args.len());
        Ok(store.read(&sql, &args).await?.first().map_or(0, |row| row.int(0)))
    }

    /// Those in which a word was found, by their last day; at most [`MOST_FOUND`]. Each place where it may stand is looked up by an
    /// index of its own, and gives no more than that.
    ///
    /// # Errors
    /// The store failed.
    pub async fn found(&self, store: &Store, found: &Found) -> Result<Vec<Task>, Error> {
        let (condition, mut args) = self.condition(false);
        let places = found.places(&condition);
        if places.is_empty() {
            return Ok(Vec::new());
        }
        args[0] = Value::Array(found.rows()).to_string().into();
        let sql = format!(
            "SELECT {COLUMNS} FROM alert WHERE id IN ({}) ORDER BY due_on, at, id LIMIT {MOST_FOUND}",
            places.join(" UNION ")
        );
        Ok(store.read(&sql, &args).await?.iter().map(Task::of).collect())
    }

    /// Those at some places of the list.
    ///
    /// # Errors
    /// The store failed.
    pub async fn part(&self, store: &Store, order: Order<'_>, down: bool, places: Range<usize>) -> Result<Vec<Task>, Error> {
        match order {
            Order::LastDay => self.read(store, ["due_on", "at", "id"], down, places, None).await,
            Order::Amount => self.read(store, ["amount", "at", "id"], down, places, None).await,
            Order::Names(column, names) => self.by_names(store, (column, names), down, places).await,
        }
    }

    /// Rows in an order that an index has. `of` are the values that a column may have.
    async fn read(
        &self,
        store: &Store,
        by: [&str; 3],
        down: bool,
        places: Range<usize>,
        of: Option<(Column, &[&str])>,
    ) -> Result<Vec<Task>, Error> {
        let (mut condition, mut args) = self.condition(false);
        if let Some((column, names)) = of {
            let marks = names.iter().map(|name| {
                args.push((*name).into());
                format!("${}", args.len())
            });
            let marks: Vec<String> = marks.collect();
            // No plain column: the store would go by the name and sort all of its rows, where the order has an index of its own.
            let is = if let [mark] = marks.as_slice() { format!("= {mark}") } else { format!("IN ({})", marks.join(", ")) };
            condition.push_str(&format!(" AND alert.{} || '' {is}", column.name()));
        }
        let order = by.map(|name| format!("{name} {}", if down { "DESC" } else { "ASC" })).join(", ");
        let number = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
        let (many, from) = (number(places.len()), number(places.start));
        let sql = format!("SELECT {COLUMNS} FROM alert WHERE {condition} ORDER BY {order} LIMIT {many} OFFSET {from}");
        Ok(store.read(&sql, &args).await?.iter().map(Task::of).collect())
    }

    /// Names that are whole on the page are read together, the first and the last by themselves.
    async fn by_names(
        &self,
        store: &Store,
        (column, names): (Column, &[(String, i64)]),
        down: bool,
        places: Range<usize>,
    ) -> Result<Vec<Task>, Error> {
        let by = ["due_on", "at", "id"];
        let (mut tasks, mut whole, mut begins) = (Vec::new(), Vec::new(), 0);
        let mut order: Vec<&(String, i64)> = names.iter().collect();
        if down {
            order.reverse();
        }
        for (name, count) in &order {
            let ends = begins + usize::try_from(*count).unwrap_or_default();
            let (from, to) = (places.start.max(begins), places.end.min(ends));
            if from == begins && to == ends {
                whole.push(name.as_str());
            } else if from < to {
                let of = Some((column, &[name.as_str()][..]));
                tasks.extend(self.read(store, by, down, from - begins..to - begins, of).await?);
            }
            begins = ends;
        }
        for some in whole.chunks(MOST_NAMES) {
            tasks.extend(self.read(store, by, down, 0..places.len(), Some((column, some))).await?);
        }
        let place: BTreeMap<&str, usize> = order.iter().enumerate().map(|(place, (name, _))| (name.as_str(), place)).collect();
        let place = |task: &Task| place.get(value(task, column)).copied().unwrap_or_default();
        tasks.sort_by(|one, other| {
            let by = (&one.due_on, one.at, &one.id).cmp(&(&other.due_on, other.at, &other.id));
            place(one).cmp(&place(other)).then(if down { by.reverse() } else { by })
        });
        Ok(tasks)
    }
}

/// Values of one condition: a statement has a limited number of parameters.
const MOST_NAMES: usize = 500;

fn value(task: &Task, column: Column) -> &str {
    match column {
        Column::Severity => &task.severity,
        Column::Rule => &task.rule,
        Column::Division => &task.division,
        Column::Officer => &task.officer,
    }
}

impl Found {
    /// All values, each with what it is.
    fn rows(&self) -> Vec<Value> {
        let texts = [("rule", &self.rules), ("severity", &self.severities), ("officer", &self.officers)];
        let texts = texts.into_iter().flat_map(|(name, values)| values.iter().map(move |value| json!([name, value])));
        let places = self.divisions.iter().map(|digits| {
            let [first, last] = division::range(digits);
            json!(["division", first, last])
        });
        texts.chain(places).collect()
    }

    /// The first and the last day that begin so.
    fn days(&self) -> Option<[String; 2]> {
        let rest = |whole: &str| whole.get(self.due.len()..).map(|rest| format!("{}{rest}", self.due));
        (!self.due.is_empty()).then(|| Some([rest("0000-00-00")?, rest("9999-99-99")?])).flatten()
    }

    /// A statement for each place where the word may stand.
    fn places(&self, condition: &str) -> Vec<String> {
        let select = |from: &str, is: &str| {
            format!(
                "SELECT id FROM (SELECT alert.id AS id FROM {from}alert WHERE {condition} AND {is} LIMIT {MOST_FOUND}) AS found"
            )
        };
        let of = |name: &str| format!("alert.{name} IN (SELECT value ->> 1 FROM {{rows}} WHERE value ->> 0 = '{name}')");
        let mut places = Vec::new();
        for (name, values) in [("rule", &self.rules), ("severity", &self.severities)] {
            if !values.is_empty() {
                places.push(select("", &of(name)));
            }
        }
        if !self.officers.is_empty() {
            places.push(select("", &format!("alert.officer <> '' AND {}", of("officer"))));
        }
        if !self.divisions.is_empty() {
            let from = "(SELECT value ->> 1 AS first, value ->> 2 AS last FROM {rows} WHERE value ->> 0 = 'division') AS place CROSS JOIN ";
            places.push(select(from, "alert.division >= place.first AND alert.division <= place.last"));
        }
        places.extend(self.day_or_money().into_iter().map(|is| select("", &is)));
        places
    }

    /// Conditions with figures alone.
    fn day_or_money(&self) -> Vec<String> {
        // Of digits and hyphens: nothing else is taken for a day.
        let plain = |day: &String| day.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
        let days = self.days().filter(|days| days.iter().all(plain));
        let days = days.map(|[first, last]| format!("alert.due_on >= '{first}' AND alert.due_on <= '{last}'"));
        let money = self.amount.map(|(from, to)| format!("alert.amount >= {from} AND alert.amount < {to}"));
        days.into_iter().chain(money).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sixty alerts: their severities, rules, places and officers repeat, and every tenth has a day of its own.
    async fn sixty() -> (tempfile::TempDir, Store) {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", folder.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        for number in 0..60_i64 {
            let sql = "INSERT INTO alert (id, rule, severity, owner, state, person_key, dataset, system, subject, division, object_id, event_id, \
                       evidence, amount, at, changed_at, reason, officer, due_on) VALUES ($1, $2, $3, '', 'open', '', '', 's', '', $4, '', '', \
                       '[]', $5, $6, 0, '', $7, $8)";
            let place = usize::try_from(number).unwrap();
            let args = [
                format!("{:02}", number * 7 % 60).into(),
                ["R1", "R2", "R1", "R3"][place % 4].into(),
                ["high", "medium", "low"][place % 3].into(),
                format!("2201{:02}000000", number % 5).into(),
                (number % 5 * 100).into(),
                (1_500_000_000_000 + number / 2 * 40_000_000).into(),
                ["", "li.wei"][usize::from(number % 9 == 0)].into(),
                format!("2017-07-{:02}", 14 + number / 6).into(),
            ];
            store.write(sql, &args).await.unwrap();
        }
        (folder, store)
    }

    fn ids(tasks: &[Task]) -> Vec<&str> {
        tasks.iter().map(|task| task.id.as_str()).collect()
    }

    #[tokio::test]
    async fn pages_make_up_the_whole_list_in_every_order() {
        let (_folder, store) = sixty().await;
        let choice = Choice::open("2201");
        let sums = choice.sums(&store).await.unwrap();
        assert_eq!(sums.iter().map(|sum| sum.alerts).sum::<i64>(), 60);
        for column in [None, Some(Column::Rule), Some(Column::Severity), Some(Column::Division), Some(Column::Officer)] {
            let mut names = BTreeMap::new();
            for task in choice.part(&store, Order::LastDay, false, 0..60).await.unwrap() {
                *names.entry(column.map_or(String::new(), |column| value(&task, column).to_owned())).or_default() += 1;
            }
            if let Some(column @ (Column::Division | Column::Officer)) = column {
                let told = choice.names(&store, column).await.unwrap();
                assert!(told.iter().all(|(name, count)| names[name] == *count), "{told:?}");
            }
            let names: Vec<(String, i64)> = names.into_iter().collect();
            let orders = column.map_or_else(|| vec![Order::LastDay, Order::Amount], |column| vec![Order::Names(column, &names)]);
            for order in orders {
                let all = choice.part(&store, order, false, 0..60).await.unwrap();
                assert_eq!(all.len(), 60, "{order:?}");
                for from in [0, 7, 20, 50] {
                    let to = (from + 20).min(60);
                    let page = choice.part(&store, order, false, from..to).await.unwrap();
                    assert_eq!(ids(&page), ids(&all[from..to]), "{order:?} {from}");
                    let mut back = choice.part(&store, order, true, 60 - to..60 - from).await.unwrap();
                    back.reverse();
                    assert_eq!(ids(&back), ids(&all[from..to]), "{order:?} from the end, {from}");
                }
                if let Some(column) = column {
                    let mut values: Vec<&str> = all.iter().map(|task| value(task, column)).collect();
                    values.dedup();
                    assert_eq!(values, names.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>(), "{column:?}");
                }
            }
        }
    }

    #[tokio::test]
    async fn a_word_is_found_where_it_stands() {
        let (_folder, store) = sixty().await;
        let count = async |found: Found| {
            let choice = Choice::open("22");
            let tasks = choice.found(&store, &found).await.unwrap();
            tasks.len()
        };
        let texts = |text: &str| vec![text.to_owned()];
        assert_eq!(count(Found::default()).await, 0, "found nowhere");
        assert_eq!(count(Found { rules: texts("R1"), ..Found::default() }).await, 30);
        assert_eq!(count(Found { rules: texts("R1"), severities: texts("high"), ..Found::default() }).await, 40);
        assert_eq!(count(Found { divisions: texts("220101"), ..Found::default() }).await, 12);
        assert_eq!(count(Found { officers: texts("li.wei"), ..Found::default() }).await, 7);
        assert_eq!(count(Found { due: "2017-07-14".to_owned(), ..Found::default() }).await, 6);
        assert_eq!(count(Found { amount: Some((400, 500)), ..Found::default() }).await, 12);
        assert_eq!(count(Found { due: "2017-07".to_owned(), officers: texts("li.wei"), ..Found::default() }).await, 60);
        assert!(Choice { rule: "R4".to_owned(), ..Choice::open("") }.sums(&store).await.unwrap().is_empty());
        assert_eq!(Choice::open("").due(&store, "2017-07-15").await.unwrap(), 12);
        let sums = Choice::open("220101").sums(&store).await.unwrap();
        assert_eq!(sums.iter().map(|sum| (sum.alerts, sum.amount)).fold((0, 0), |a, b| (a.0 + b.0, a.1 + b.1)), (12, 1_200));
    }
}
