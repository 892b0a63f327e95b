//! Tests finding, reading and including scenario files.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use sim_scenario::toml_file::MAX_FILE_BYTES;

use super::*;
use crate::load::files::load_one;

fn scratch(name: &str) -> PathBuf {
    let folder = std::env::temp_dir().join(format!("trial-files-{name}-{}", std::process::id()));
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).expect("a temporary folder");
    folder
}

#[test]
fn messages_about_files() {
    let folder = scratch("messages");
    let at = |name: &str| folder.join(name);
    fs::create_dir_all(at("empty")).expect("made");
    fs::create_dir_all(at("one")).expect("made");
    fs::create_dir_all(at("two")).expect("made");
    fs::write(at("one/same.toml"), TOPIC).expect("written");
    fs::write(at("two/same.toml"), TOPIC).expect("written");
    fs::write(at("large.toml"), vec![b'#'; MAX_FILE_BYTES as usize + 1]).expect("written");
    fs::write(at("latin1.toml"), b"teaches = \"caf\xe9\"").expect("written");
    let mut text = String::new();
    for path in ["missing.toml", "empty", "large.toml", "latin1.toml", "/dev/null"] {
        let error = find(&[folder.join(path)])
            .and_then(|found| load(&found[0]))
            .expect_err(path);
        text.push_str(&error.render(false));
    }
    text.push_str(&load_one(&at("one")).expect_err("a folder").render(false));
    text.push_str(&find(&[at("one"), at("two")]).expect_err("two names").render(false));
    insta::assert_snapshot!("files", text.replace(&folder.display().to_string(), "FOLDER"));
    fs::remove_dir_all(folder).expect("removed");
}

/// Tests how a file is merged with the base file that it includes.
#[test]
fn a_file_says_how_it_differs_from_another() {
    let folder = scratch("include");
    let write = |name: &str, text: &str| fs::write(folder.join(name), text).expect("written");
    let read = |name: &str| load_one(&folder.join(name)).map(|loaded| loaded.scenario);
    write(
        ".base.toml",
        "duration = \"30s\"\n[[topics]]\nname = \"orders\"\npartitions = 3\n[topics.config]\n\"min.insync.replicas\" = 2
        [[producers]]\nname = \"app\"\ntopic = \"orders\"\nrate = { from = 1, to = 9 }
        [[faults]]\nat = \"5s\"\nkill = \"broker 1\"\nfor = \"5s\"\n",
    );
    write(
        "variant.toml",
        "include = \".base.toml\"\n[cluster]\nbrokers = 5
        [[topics]]\nname = \"payments\"\n[[topics]]\nname = \"orders\"\nreplication_factor = 2
        [[producers]]\nname = \"app\"\nrate = 7\n[[faults]]\nat = \"9s\"\nkill = \"broker 2\"\nfor = \"5s\"\n",
    );
    write("calm.toml", "include = \"variant.toml\"\nfaults = []\n");
    let variant = read("variant.toml").unwrap_or_else(|error| panic!("{}", error.render(false)));
    let topics: Vec<(&str, u32, u32)> = variant
        .topics
        .iter()
        .map(|topic| (topic.name.as_str(), topic.partitions, topic.config.min_insync_replicas))
        .collect();
    assert_eq!(topics, [("orders", 3, 2), ("payments", 1, 1)]);
    assert_eq!(
        (variant.cluster.brokers, variant.duration),
        (5, Duration::from_secs(30))
    );
    assert!((variant.producers[0].rate - 7.0).abs() < 1e-9 && variant.faults.len() == 2);
    let calm = read("calm.toml").expect("a scenario");
    assert_eq!((calm.topics.len(), calm.faults.len()), (2, 0));

    let mut text = String::new();
    write("far.toml", "include = \"../nowhere.toml\"\n");
    write("circle.toml", "include = \"wheel.toml\"\n");
    write("wheel.toml", "duration = \"1s\"\ninclude = \"circle.toml\"\n");
    write(
        "wrong.toml",
        "include = \".bad.toml\"\n[[topics]]\nname = \"orders\"\ncolour = 1\n",
    );
    write(".bad.toml", "teaches = \"nothing\"\nduration = 5\n");
    write("number.toml", "include = 5\n");
    for name in ["far", "circle", "wrong", "number"] {
        let error = read(&format!("{name}.toml")).expect_err(name);
        text += &error.render(false);
    }
    insta::assert_snapshot!("include", text.replace(&folder.display().to_string(), "FOLDER"));
    fs::remove_dir_all(folder).expect("removed");
}

#[test]
fn a_chain_of_includes_is_limited_in_length_and_size() {
    let folder = scratch("chain");
    let at = |number: usize| folder.join(format!("{number}.toml"));
    let chain = |length: usize, comment: usize| {
        fs::write(at(0), TOPIC).expect("written");
        for number in 1..=length {
            let text = format!("include = \"{}.toml\"\n{}", number - 1, "#".repeat(comment));
            fs::write(at(number), text).expect("written");
        }
        load_one(&at(length)).map(|_| ()).map_err(|error| error.render(false))
    };
    assert_eq!(chain(32, 0), Ok(()));
    assert!(chain(33, 0).unwrap_err().contains("a chain of more than 32 includes"));
    assert_eq!(chain(2, 6_400_000), Ok(()));
    assert!(chain(3, 6_400_000).unwrap_err().contains("larger than 16 MiB"));
    fs::remove_dir_all(folder).expect("removed");
}

#[test]
fn names_are_paths_below_the_scenarios() {
    let folder = scratch("names");
    for file in [
        "suite/scenarios/a/one.toml",
        "suite/scenarios/two.toml",
        "other/deep/three.toml",
        "other/notes.txt",
        "other/.hidden.toml",
    ] {
        let path = folder.join(file);
        fs::create_dir_all(path.parent().expect("a parent")).expect("made");
        fs::write(path, TOPIC).expect("written");
    }
    let names = |paths: &[&str]| -> Vec<String> {
        let paths: Vec<PathBuf> = paths.iter().map(|path| folder.join(path)).collect();
        let found = find(&paths).expect("found");
        found.into_iter().map(|found| found.name).collect()
    };
    assert_eq!(names(&["suite"]), ["a/one", "two"]);
    assert_eq!(names(&["suite/scenarios/a"]), ["a/one"]);
    assert_eq!(names(&["suite/scenarios/a/one.toml"]), ["a/one"]);
    assert_eq!(names(&["other"]), ["deep/three"]);
    assert_eq!(names(&["other/deep/three.toml"]), ["three"]);
    assert_eq!(
        names(&["suite", "suite/scenarios/two.toml", "other"]),
        ["a/one", "two", "deep/three"]
    );
    fs::remove_dir_all(folder).expect("removed");
}
