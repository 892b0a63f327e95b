//! Infers which program writes which table, from the words in its captured database traffic.

use std::collections::BTreeSet;

use sim_scenario::scenario::DatabaseKind;

const REDIS_WRITES: &str = "set setex setnx psetex mset hset hmset hsetnx sadd zadd lpush rpush xadd eval evalsha \
                            incr incrby incrbyfloat decr decrby hincrby hincrbyfloat zincrby append getset";

#[derive(Default, PartialEq, Eq, Debug)]
pub(super) struct Writes {
    pub inserters: BTreeSet<String>,
    pub updaters: BTreeSet<String>,
    /// The lowercase words in the `SET` clauses of updates. They include the changed columns.
    pub assigned: BTreeSet<String>,
}

/// The part of a `capture` log that starts at `second`.
pub(super) fn since(log: &str, second: f64) -> &str {
    let is_earlier = |line: &&str| line.split('s').next().and_then(|time| time.parse().ok()) < Some(second);
    &log[log.split_inclusive('\n').take_while(is_earlier).map(str::len).sum()..]
}

/// The requests in a server's `capture` log, as (sending program, words of the request).
pub(super) fn requests(log: &str) -> BTreeSet<(&str, Vec<String>)> {
    let requests = log.lines().filter_map(|line| {
        let (_, rest) = line.split_once(" #")?;
        let [_, client, "->", _, bytes] = Vec::from_iter(rest.splitn(5, ' '))[..] else {
            return None;
        };
        Some((client.split('/').next()?, words(bytes)))
    });
    requests.collect()
}

/// Splits bytes that were printed with Rust's escapes into lowercase words.
fn words(escaped: &str) -> Vec<String> {
    let mut chunks = escaped.split('\\');
    let first = chunks.next();
    let others = chunks.filter_map(|chunk| chunk.get(if chunk.starts_with('x') { 3 } else { 1 }..));
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"_-".contains(letter);
    let words = first
        .into_iter()
        .chain(others)
        .flat_map(|chunk| chunk.split(is_separator));
    words.filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

pub(super) fn of_table(kind: DatabaseKind, table: &str, requests: &BTreeSet<(&str, Vec<String>)>) -> Writes {
    let table = words(table);
    let mut writes = Writes::default();
    for (program, words) in requests {
        for (index, keyword) in words.iter().enumerate() {
            let rest = &words[index + 1..];
            // The table's name may follow a schema name. The keyword may have a stray prefix, since a byte of the
            // message length can look like a letter.
            let is_on_table = || rest.iter().take(2).any(|word| Some(word) == table.last());
            if kind == DatabaseKind::Redis {
                let has_key = || table.iter().all(|part| rest.iter().any(|word| word.starts_with(part)));
                if REDIS_WRITES.split(' ').any(|write| write == keyword) && has_key() {
                    writes.inserters.insert((*program).to_owned());
                }
            } else if ["into", "insert", "copy"].contains(&keyword.as_str()) && is_on_table() {
                writes.inserters.insert((*program).to_owned());
            } else if (keyword.ends_with("update") || keyword == "findandmodify") && is_on_table() {
                writes.updaters.insert((*program).to_owned());
                let assignments = rest.iter().skip_while(|word| *word != "set").skip(1);
                let is_end = |word: &String| ["where", "returning", "lsid"].contains(&word.as_str());
                writes
                    .assigned
                    .extend(assignments.take_while(|word| !is_end(word)).cloned());
            }
        }
    }
    writes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_is_cut_at_a_time() {
        assert_eq!(since("2.765489s #0 a\n10.000001s #0 b\n", 3.0), "10.000001s #0 b\n");
    }

    #[test]
    fn writers_are_told_from_readers() {
        let log = r#"1.5s #1 api/1 -> db/1 Q\x00\x00\x00AINSERT INTO public.\"orders\" VALUES (1)\x00
                     1.6s #2 worker/2 -> db/1 Q\x00\x00\x00AUPDATE orders\nSET status=$1 WHERE id=$2\x00
                     1.7s #3 viewer/1 -> db/1 SELECT * FROM orders FOR UPDATE
                     1.8s #3 viewer/1 <- db/1 INSERT INTO orders
                     1.9s #4 reader/1 -> db/1 \x02insert\x00\t\x00\x00\x00products\x00
                     2.0s #5 etl/1 -> db/1 *3\r\n$3\r\nSET\r\n$7\r\ncart:17\r\n"#;
        for (kind, table, expected) in [
            (DatabaseKind::Postgresql, "orders", ["api", "worker", "1 status"]),
            (DatabaseKind::Postgresql, "order", ["", "", ""]),
            (DatabaseKind::Mongodb, "shop.products", ["reader", "", ""]),
            (DatabaseKind::Redis, "cart:*", ["etl", "", ""]),
        ] {
            let writes = of_table(kind, table, &requests(log));
            let found = [writes.inserters, writes.updaters, writes.assigned];
            assert_eq!(found.map(|words| Vec::from_iter(words).join(" ")), expected);
        }
    }
}
