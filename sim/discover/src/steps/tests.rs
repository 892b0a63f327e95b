use sim_scenario::scenario::ImageName;
use sim_scenario::scenario::parse::parse;

use super::*;

/// Any file will do as a script.
const FILE: &str = "Cargo.toml";

/// Two applications, and a PostgreSQL server for each of the `databases`.
fn shop(databases: &[&str]) -> Hosts {
    let mut hosts = Hosts::default();
    for name in ["api", "worker"] {
        let mut program = ProgramGroup::named(name);
        program.command = Command::Shell(name.to_owned());
        program.set_variable("NAME", name);
        hosts.programs.push(program);
    }
    for name in databases {
        hosts.serve("", &format!("{name}-db"), 5432);
        hosts.programs.last_mut().unwrap().set_variable("POSTGRES_DB", name);
    }
    hosts
}

fn add_flags(hosts: &mut Hosts, flags: &[(&str, &str)]) -> Result<(), Message> {
    let values = |requested| {
        Vec::from_iter(
            flags
                .iter()
                .filter(|(flag, _)| *flag == requested)
                .map(|(_, value)| value.replace("FILE", FILE)),
        )
    };
    let args = Inputs {
        sql: values("sql"),
        migrate: values("migrate"),
        seed_sql: values("seed-sql"),
        seed_command: values("seed-command"),
        ..Inputs::default()
    };
    add(hosts, &args)
}

/// The programs after writing them to a scenario file and parsing it.
fn written<const N: usize>(hosts: &Hosts) -> [ProgramGroup; N] {
    let tables = String::from_iter(hosts.programs.iter().map(|program| hosts.table(program, None)));
    let scenario = parse("s", "s.toml", &format!("time = 'virtual'\n{tables}"))
        .unwrap()
        .scenario;
    scenario.programs.try_into().unwrap()
}

#[test]
fn migrations_precede_the_applications_and_seeds_follow_them() {
    let mut hosts = shop(&["orders"]);
    add_flags(
        &mut hosts,
        &[
            ("migrate", "worker=up"),
            ("migrate", "api=up"),
            ("seed-command", "api=A=1 load"),
        ],
    )
    .unwrap();
    let [api, _, _, first, second, seed] = written(&hosts);
    assert_eq!(first.depends_on, ["orders-db"]);
    assert_eq!(second.depends_on, ["migrate", "orders-db"]);
    assert_eq!(api.depends_on, ["migrate", "migrate2"]);
    assert_eq!(seed.depends_on, ["api", "migrate", "migrate2", "orders-db", "worker"]);
    assert_eq!(first.variable("NAME"), Some("worker"));
    assert_eq!(seed.argv()[2], "A=1 load");
    assert!(first.is_job() && seed.is_job());
}

#[test]
fn a_script_runs_only_in_the_database_that_it_names() {
    let mut hosts = shop(&["orders", "stock"]);
    add_flags(
        &mut hosts,
        &[
            ("sql", "stock=FILE"),
            ("sql", "orders-db/audit=FILE"),
            ("seed-sql", "stock-db=FILE"),
        ],
    )
    .unwrap();
    let [api, _, orders, stock, schema, seed] = written(&hosts);
    assert!(orders.database.unwrap().init.is_empty());
    assert_eq!(stock.database.unwrap().init, [FILE]);
    assert_eq!(api.depends_on, ["schema"]);
    assert!(schema.argv()[2].contains("-h orders-db -p 5432 -U postgres -d audit"));
    assert!(seed.argv()[2].contains("-h stock-db -p 5432 -U postgres -d stock"));
}

#[test]
fn scripts_move_to_the_database_that_a_run_reveals() {
    let mut hosts = shop(&[]);
    add_flags(&mut hosts, &[("sql", "FILE"), ("seed-sql", "FILE")]).unwrap();
    assert_eq!(written(&hosts).map(|program| program.name), ["api", "worker"]);
    assert_eq!(hosts.unused_scripts().count(), 2);
    hosts.serve("api/1", "db", 3306);
    assert_eq!(written::<4>(&hosts)[3].variable("MYSQL_DATABASE"), Some("test"));
    hosts.admit_clients(|_| "ERROR 1049: Unknown database 'sales'".to_owned());
    let [_, _, seed, db] = written(&hosts);
    assert_eq!(db.variable("MYSQL_DATABASE"), Some("sales"));
    assert!(seed.argv()[2].ends_with("-h db -P 3306 -u root sales"));
}

#[test]
fn steps_run_from_the_images_of_their_services() {
    let mut hosts = shop(&["orders"]);
    for program in &mut hosts.programs {
        program.image = ImageName::parse(&program.name).ok();
    }
    add_flags(&mut hosts, &[("migrate", "api=/app/migrate up"), ("seed-sql", "FILE")]).unwrap();
    let [api, _, db, migrate, seed] = written(&hosts);
    assert_eq!(migrate.argv(), ["/app/migrate", "up"]);
    assert_eq!((migrate.image, migrate.entrypoint), (api.image, Some(Vec::new())));
    assert_eq!(seed.image, db.image);
    assert!(seed.argv()[2].ends_with(&seed.volumes[0].target));
}

#[test]
fn an_unclear_step_is_refused() {
    for (flag, value, expected) in [
        ("migrate", "up", "one of [api, worker]"),
        ("migrate", "web=up", "no service `web`"),
        ("seed-command", "api=", "is empty"),
        ("seed-sql", "FILE", "one of [orders-db, stock-db]"),
        ("sql", "typo=FILE", "unclear which database"),
        ("seed-sql", "stock=gone.sql", "cannot use gone.sql"),
    ] {
        let error = add_flags(&mut shop(&["orders", "stock"]), &[(flag, value)]).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}
