//! Generates a household's composition: each member's relation, sex and date of birth.

use time::{Date, Duration};

use super::random::Random;

/// A household member before a name and ID number are assigned.
pub(super) struct Role {
    pub(super) relation: &'static str,
    pub(super) man: bool,
    pub(super) birth: Date,
    pub(super) twin: bool,
}

/// Rate of twins per 10,000, rounded up from 1.2 % of births so that small demos have some.
const TWIN_RATE: u64 = 200;

/// Generates the members of one household: the head, and possibly a partner, children and a parent.
pub(super) fn roles(today: Date, random: &mut Random) -> Vec<Role> {
    let head_man = random.chance(5_800);
    let head_age = head_age(random);
    let head = birthday(today, head_age, random);
    let mut roles = vec![Role { relation: "02", man: head_man, birth: head, twin: false }];
    let partner = if head_age >= 80 { 4_500 } else { 6_200 };
    if head_age >= 24 && random.chance(partner) {
        let birth = birthday(today, (head_age + random.between(-4, 4)).clamp(20, 99), random);
        let relation = if head_man { "12" } else { "11" };
        roles.push(Role { relation, man: !head_man, birth, twin: false });
    }
    children(today, head_age, &mut roles, random);
    if (30..=60).contains(&head_age) && random.chance(800) {
        let man = random.chance(4_000);
        let birth = birthday(today, (head_age + random.between(22, 32)).min(98), random);
        roles.push(Role { relation: if man { "51" } else { "52" }, man, birth, twin: false });
    }
    roles
}

fn head_age(random: &mut Random) -> i64 {
    match random.below(100) {
        0..30 => random.between(22, 44),
        30..65 => random.between(45, 64),
        65..83 => random.between(65, 79),
        _ => random.between(80, 96),
    }
}

fn children(today: Date, head_age: i64, roles: &mut Vec<Role>, random: &mut Random) {
    let count = match random.below(10) {
        0..3 => 0,
        3..9 => 1,
        _ => 2,
    };
    let mut age = head_age - random.between(22, 32);
    for _ in 0..count {
        let stays = age < 25 || random.chance(2_500);
        if age < 0 || !stays {
            return;
        }
        let birth = birthday(today, age, random);
        roles.push(child(birth, false, random));
        if random.chance(TWIN_RATE) {
            roles.push(child(birth, true, random));
        }
        age -= random.between(2, 6);
    }
}

fn child(birth: Date, twin: bool, random: &mut Random) -> Role {
    let man = random.chance(5_100);
    Role { relation: if man { "20" } else { "30" }, man, birth, twin }
}

/// Picks a date of birth for a person who is `age` years old today.
fn birthday(today: Date, age: i64, random: &mut Random) -> Date {
    let days = age * 365 + age / 4 + random.between(1, 363);
    today.checked_sub(Duration::days(days)).unwrap_or(Date::MIN)
}
