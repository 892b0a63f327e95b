use std::fs;
use std::io::{ErrorKind, Write as _};

use super::*;
use crate::record::tests::scratch;

const SUMMARY: &str = "## trial: 1 scenario as expected\n";

fn text(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap();
    let mut names = Vec::from_iter(entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()));
    names.sort();
    names
}

#[test]
fn redacts_secrets_but_changes_no_scenario() {
    let dir = scratch("whole-redacts");
    crate::secrets::hide("Wq4-made-up");
    for name in ["summary.md", "scenario.toml"] {
        write(&dir.join(name), b"a Wq4-made-up").unwrap();
    }
    Output::at(&dir.join("summary.md")).append(b" b Wq4-made-up").unwrap();
    assert_eq!(text(&dir.join("summary.md")), "a [redacted] b [redacted]");
    assert_eq!(text(&dir.join("scenario.toml")), "a Wq4-made-up");
}

#[test]
fn replaces_and_removes_what_it_wrote() {
    let dir = scratch("whole-replaces");
    let path = dir.join("any");
    write(&path, b"old and long").unwrap();
    write(&path, b"new").unwrap();
    assert_eq!(text(&path), "new");
    assert_eq!(names(&dir), [checksums::FILE, "any"]);
    Output::at(&path).remove().unwrap();
    assert_eq!(names(&dir), [""; 0]);
}

#[test]
fn leaves_edited_and_foreign_files() {
    let dir = scratch("whole-leaves");
    write(&dir.join("summary.md"), SUMMARY.as_bytes()).unwrap();
    let edited = format!("{SUMMARY}Ask Ann about this.\n");
    for (name, content, author) in [
        ("summary.md", &*edited, Author::Edited),
        ("drill.md", "# Notes", Author::Other),
    ] {
        let (path, output) = (dir.join(name), Output::at(&dir.join(name)));
        fs::write(&path, content).unwrap();
        assert_eq!(output.author(), author);
        assert_eq!(output.write(b"new").unwrap_err().kind(), ErrorKind::AlreadyExists);
        output.remove().unwrap();
        assert_eq!(text(&path), content);
    }
    assert_eq!(names(&dir), [checksums::FILE, "drill.md", "summary.md"]);
}

#[test]
fn reads_a_stored_list() {
    let dir = scratch("whole-stored");
    let list = "0000000000000001 my file\n78af5f94892f3950 my file\n\ntorn";
    fs::write(dir.join(".trial-checksums"), list).unwrap();
    for (content, author) in [("abc", Author::Trial), ("abd", Author::Edited)] {
        fs::write(dir.join("my file"), content).unwrap();
        assert_eq!(Output::at(&dir.join("my file")).author(), author);
    }
}

#[test]
fn an_unlisted_file_is_recognised_only_in_its_own_format() {
    let path = scratch("whole-unlisted").join("summary.md");
    fs::write(&path, SUMMARY).unwrap();
    assert!(Output::new(&path, Format::Junit).write(b"new").is_err());
    write(&path, b"new").unwrap();
    assert!(Output::new(&path, Format::Junit).write(b"newer").is_err());
}

#[test]
fn a_failed_write_leaves_the_old_file_replaceable() {
    let dir = scratch("whole-fails");
    let path = dir.join("any");
    write(&path, b"old").unwrap();
    let failed = Output::at(&path).write_with(|out| out.write_all(b"ha").and(Err(ErrorKind::StorageFull.into())));
    assert_eq!(failed.unwrap_err().kind(), ErrorKind::StorageFull);
    assert_eq!((&*text(&path), names(&dir).len()), ("old", 2));
    // Fail after the new checksum is listed but before the rename.
    assert!(Output::at(&path).replace_with(&dir.join("absent")).is_err());
    write(&path, b"new").unwrap();
}

#[test]
fn writers_share_a_folder() {
    let dir = scratch("whole-shared");
    std::thread::scope(|scope| {
        for writer in 0..4 {
            let files = [dir.join("shared"), dir.join(writer.to_string())];
            scope.spawn(move || {
                for (round, file) in (0..10).flat_map(|round| files.iter().map(move |file| (round, file))) {
                    write(file, format!("{writer} {round}").as_bytes()).unwrap();
                }
            });
        }
    });
}

#[cfg(unix)]
#[test]
fn a_link_is_followed_and_stays() {
    let dir = scratch("whole-link");
    std::os::unix::fs::symlink("target", dir.join("link")).unwrap();
    for content in ["one", "two"] {
        write(&dir.join("link"), content.as_bytes()).unwrap();
        assert!(dir.join("link").is_symlink() && text(&dir.join("target")) == content);
    }
}

#[test]
fn a_trial_replaces_the_earlier_one_around_the_users_files() {
    let dir = scratch("whole-trial");
    let (folder, new) = (dir.join("0"), dir.join(".new"));
    let keep = |files: &[&str], content: &str| {
        for file in files {
            create(&new.join(file), content.as_bytes()).unwrap();
        }
        replace_folder(&folder, &new)
    };
    keep(&["record.json", "app.log", "state/app/totals"], "first").unwrap();
    write(&folder.join("shrunk/record.json"), b"first").unwrap();
    fs::write(folder.join("notes.log"), "mine").unwrap();
    fs::write(folder.join(".keep"), "").unwrap();
    keep(&["record.json", "app.log"], "second").unwrap();
    assert_eq!(
        names(&folder),
        [".keep", checksums::FILE, "app.log", "notes.log", "record.json"]
    );

    fs::write(folder.join("app.log"), "annotated").unwrap();
    let refusal = keep(&["record.json", "app.log"], "third").unwrap_err();
    assert!(refusal.to_string().starts_with("app.log has changed"), "{refusal}");
    assert_eq!(text(&folder.join("record.json")), "second");
    remove_folder(&folder).unwrap();
    assert_eq!(names(&folder), [".keep", checksums::FILE, "app.log", "notes.log"]);
}
