//! Tests for the supported row formats, and for output that must not be mistaken for rows.

use super::*;

const QUERY: &str = "mysql -e 'SELECT b.order_id FROM booked b'";

fn read(output: &str) -> Result<String, String> {
    let ids = super::read(QUERY, output, &[&Match::Json(vec!["order".to_owned()])])?.concat();
    Ok(Vec::from_iter(ids.iter().map(|id| String::from_utf8_lossy(id))).join(" "))
}

#[test]
fn every_format_gives_its_ids() {
    for output in [
        "7\n8\n",
        "\u{feff} 7 \r\n\r\n8",
        "order\n7\n8",
        "amount,ORDER\r\n\"1,5\",7\r\n\"two\nlines\",\"8\"\r\n",
        "order;amount\n7;1\n8;2",
        "order\tamount\n7\t1\n8\t2",
        "order|amount\n7|1\n8|2",
        "{\"order\": 7}\n\n{\"order\": \"8\"}\n",
        "[{\"order\": 7},\n {\"order\": 8}]",
        "[7, \"8\"]",
    ] {
        assert_eq!(read(output).as_deref(), Ok("7 8"), "{output}");
    }
    assert_eq!(read(" \n").as_deref(), Ok(""));
}

#[test]
fn the_columns_of_an_aggregate_are_found_by_name_or_position() {
    let read = |output| {
        super::read(
            "redis-cli HGETALL totals",
            output,
            &[&Match::Key, &Match::Json(vec!["total".to_owned()])],
        )
    };
    for output in [
        "a|7",
        "a\n7",
        " customer | sum\n----------+-----\n a        |   7\n(1 row)",
        "customer,total\na,7",
        "total,other,key\n7,0,a",
        r#"{"key": "a", "total": 7}"#,
    ] {
        assert_eq!(
            read(output),
            Ok(vec![vec![Id::from(*b"a"), Id::from(*b"7")]]),
            "{output}"
        );
    }
    for output in ["a", "a|0|7", "total,customer\n7,a", r#"{"key": "a"}"#, "[7]"] {
        assert!(read(output).is_err(), "{output}");
    }
}

#[test]
fn an_unreadable_line_is_named() {
    for (output, expected) in [
        ("7|100\n8|200", "printed `7|100` in line 1, which is no header"),
        ("order,amount\r\n7,1\r\n8", "printed `8` in line 3, which has no id"),
        ("order,amount\n,1", "printed `,1` in line 2, which has no id"),
        (
            " order\n-------\n 7\n \n(2 rows)",
            "printed `(2 rows)` in line 5, but 1 could be read",
        ),
        ("7\n7\n(1 row)", "printed `(1 row)` in line 3, but 2 could be read"),
        (
            "order|note\n7|\"a\n7|b",
            "printed `7|\"a` in line 2, which has an unclosed quote",
        ),
        (
            "[ { order: 7 } ]\nType \"it\" for more",
            "printed `Type \"it\" for more` in line 2, so rows are missing",
        ),
        (
            "┌────┐\n│ id │\n├────┤\n│ 7  │\n└────┘\n 50 rows\n (40 shown)",
            "printed `(40 shown)` in line 7, so rows",
        ),
        (
            "┌────┐\n│ id │\n├────┤\n│ 7… │\n└────┘",
            "printed `│ 7… │` in line 4, which is abbreviated",
        ),
        (
            "+---+\n| n |\n+---+\n| 7 |\n+---+\nlocked",
            "printed `locked` in line 6, which has no id",
        ),
        (
            "order = 7\nlocked",
            "printed `locked` in line 2, which is not the next column",
        ),
        (
            "{\"order\": 7}\nError: locked",
            "printed `Error: locked` in line 2, which is not JSON",
        ),
        (
            "{\"order\": 7}\n{\"id\": 8}",
            "printed `{\"id\":8}` in line 2, which has no `order`",
        ),
    ] {
        let error = read(output).unwrap_err();
        assert!(error.starts_with(expected), "{error}");
    }
}

/// Sample output of each shell: the text before the rows, for each row, and after them. `@` is the id, and `#` the
/// number of rows.
const SHELLS: &[(&str, &str, &str)] = &[
    // psql
    (" id \n----\n", "  @\n", "(# rows)\n\n"),
    (
        "Timing is on.\nBEGIN\nid\n",
        "@\n",
        "(# Zeilen)\nTime: 0,412 ms\nCOMMIT\n",
    ),
    (" note | order \n------+-------\n", " a|b  |     @\n", "(# rows)\n"),
    (" note │ order \n──────┼───────\n", " 注文 │     @\n", "(# rows)\n"),
    ("", "-[ RECORD 1 ]\nnote  | a|b\norder | @\n", ""),
    (" payload\n---------\n", " {\"a\": 1, \"order\": @}\n", "(# rows)\n"),
    // MySQL and MariaDB
    ("order_id\n", "@\n", ""),
    ("+---+\n", "| @ |\n", "+---+\n"),
    ("+----+\n| id |\n+----+\n", "|  @ |\n", "+----+\n"),
    (
        "--------------\nTABLE t\n--------------\n\nid\n",
        "@\n",
        "# rows in set (0.00 sec)\n\nBye\n",
    ),
    (
        "",
        "*************************** 1. row ***************************\n note: a:b\norder: @\n",
        "",
    ),
    // SQLite
    (
        "note  order\n----  -----\n",
        "a b   @    \n",
        "Run Time: real 0.000 user 0.000075 sys 0.000000\n",
    ),
    ("| note | order |\n|------|------:|\n", "| -    | @     |\n", ""),
    ("┌─────┐\n│ id  │\n├─────┤\n", "│ '@' │\n", "└─────┘\n"),
    ("", " note = a\norder = @\n\n", ""),
    ("'note','order'\n", "'a,b','@'\n", ""),
    ("\"note\" \"order\"\n", "\"a b\" \"@\"\n", ""),
    ("note\x1forder\x1e", "a\x1f@\x1e", ""),
    ("", "INSERT INTO \"table\"(note,\"order\") VALUES('a,b',@);\n", ""),
    ("<TR><TH>id</TH>\n</TR>\n", "<TR><TD>@</TD>\n</TR>\n", ""),
    // DuckDB
    (
        "┌───────┐\n│  id   │\n│ int64 │\n├───────┤\n",
        "│     @ │\n",
        "└───────┘\n  # rows\n",
    ),
    (
        "┌────────┐\n│   id   │\n│ int64  │\n├────────┤\n",
        "│      @ │\n",
        "├────────┤\n│ # rows │\n└────────┘\n",
    ),
    // ClickHouse
    (
        "   ┌─note─┬─\x1b[1morder\x1b[0m─┐\n",
        "1. │ a    │     @ │\n",
        "   └──────┴───────┘\n",
    ),
    ("", "Row 1:\n──────\nid: @\n\n", "# rows in set. Elapsed: 0.002 sec.\n"),
    ("", "{\"meta\": [], \"data\": [{\"order\": \"@\"}], \"rows\": 1}\n", ""),
    // cqlsh, with a page for each row
    ("", "\n id\n----\n  @\n", "\n(# rows)\n"),
    // sqlcmd
    (
        "Changed database context to 'shop'.\r\nnote order\r\n---- -----\r\n",
        "a b      @\r\n",
        "\r\n(# rows affected)\r\n",
    ),
    ("note,order\n----,-----\n", "a,@\n", "\n(# rows affected)\n"),
    // Redis
    ("", " 1) \"@\"\n", ""),
    // MongoDB
    (
        "",
        "[\n  { _id: ObjectId('65f0'), order: Long('@'), 'a b': \"it's\", c: '\"' }\n]\n",
        "",
    ),
    ("", "{\"order\": {\"$numberLong\": \"@\"}}\n", ""),
];

#[test]
fn a_shell_gives_exactly_its_rows() {
    for (before, row, after) in SHELLS {
        for ids in [&[][..], &["7"], &["7", "8"], &["7", "7", "8", "8"], &["x", "-", "7"]] {
            if ids.contains(&"x") && row.contains("@}") {
                continue;
            }
            let rows = String::from_iter(ids.iter().map(|id| row.replace('@', id)));
            let output = format!("{before}{rows}{}", after.replace('#', &ids.len().to_string()));
            assert_eq!(read(&output), Ok(ids.join(" ")), "{output}");
        }
    }
}

#[test]
fn empty_and_consecutive_results_are_read() {
    for (output, expected) in [
        ("Empty set (0.001 sec)", ""),
        ("(empty array)", ""),
        ("┌───────┐\n│  id   │\n│ int64 │\n└───────┘\n 0 rows", ""),
        (" id\n----\n  7\n(1 row)\n\n id\n----\n  7\n(1 row)", "7 7"),
        ("+---+\n| 7 |\n+---+\n+---+\n| 7 |\n+---+", "7 7"),
    ] {
        assert_eq!(read(output).as_deref(), Ok(expected), "{output}");
    }
}

#[test]
fn rows_that_resemble_headers_and_messages_are_kept() {
    for output in [
        "undefined\n7",
        "booked\n7",
        "SET\n7\nCOMMIT",
        "7\n--\n8",
        "7\n1 row",
        "7\norder",
        "Row 1\nRow 2",
    ] {
        assert_eq!(read(output), Ok(output.replace('\n', " ")));
    }
}
