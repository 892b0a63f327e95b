//! Tests on layouts and archives that are generated in a temporary folder.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use indicatif::ProgressBar;
use serde_json::{Value, json};
use tar::EntryType::{self, Char, Directory, GNULongName, Link, Regular, Symlink};

use crate::images::manifest::native_architecture;
use crate::images::{Cache, Error, Image, Limits, digest};

const MODIFIED: u64 = 1_700_000_000;

/// Builds a tar layer. Each entry is (type, name, contents or link target).
fn layer(entries: &[(EntryType, &str, &str)]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for &(kind, name, text) in entries {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(0o4111);
        header.set_mtime(MODIFIED);
        if matches!(kind, Link | Symlink) {
            header.set_size(0);
            builder.append_link(&mut header, name, text).unwrap();
        } else {
            // Set the name directly, since the `tar` crate's setter refuses `..`.
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.set_size(text.len() as u64);
            header.set_cksum();
            builder.append(&header, text.as_bytes()).unwrap();
        }
    }
    builder.into_inner().unwrap()
}

fn file(name: &str, text: &str) -> Vec<u8> {
    layer(&[(Regular, name, text)])
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn configuration(architecture: &str, layers: &[Vec<u8>]) -> String {
    let digests = Vec::from_iter(layers.iter().map(|layer| format!("sha256:{}", digest::of(layer))));
    let config = json!({"Entrypoint": null, "Cmd": ["serve"], "Env": ["A=b=c"], "User": "", "StopSignal": "SIGINT"});
    json!({"os": "linux", "architecture": architecture, "config": config, "rootfs": {"diff_ids": digests}}).to_string()
}

/// Every file below a folder, as `path=contents`.
fn files(folder: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for item in fs::read_dir(folder).unwrap().flatten() {
        let name = item.file_name().into_string().unwrap();
        if item.file_type().unwrap().is_dir() {
            found.extend(files(&item.path()).iter().map(|inner| format!("{name}/{inner}")));
        } else if !item.path().is_symlink() {
            found.push(format!("{name}={}", fs::read_to_string(item.path()).unwrap()));
        }
    }
    found.sort();
    found
}

struct Fixture {
    folder: tempfile::TempDir,
    cache: Cache,
    /// The steps for which a progress bar was created.
    steps: RefCell<Vec<String>>,
}

impl Fixture {
    fn new() -> Fixture {
        let folder = tempfile::tempdir().unwrap();
        for name in ["cache", "outside", "layout/blobs/sha256"] {
            fs::create_dir_all(folder.path().join(name)).unwrap();
        }
        Fixture {
            cache: Cache::new(folder.path().join("cache"), Limits::default()),
            folder,
            steps: RefCell::default(),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn blob_path(&self, bytes: &[u8]) -> PathBuf {
        self.path("layout/blobs/sha256").join(digest::of(bytes))
    }

    /// Stores a blob, and returns its descriptor.
    fn blob(&self, bytes: impl AsRef<[u8]>) -> Value {
        fs::write(self.blob_path(bytes.as_ref()), &bytes).unwrap();
        json!({"digest": format!("sha256:{}", digest::of(bytes.as_ref()))})
    }

    /// Stores an image's blobs and manifest. The second layer is compressed with gzip, and the third with zstd.
    fn manifest(&self, architecture: &str, layers: &[Vec<u8>]) -> Value {
        let blobs = Vec::from_iter(layers.iter().enumerate().map(|(index, layer)| match index {
            1 => self.blob(gzip(layer)),
            2 => self.blob(zstd::encode_all(&layer[..], 1).unwrap()),
            _ => self.blob(layer),
        }));
        self.blob(json!({"config": self.blob(configuration(architecture, layers)), "layers": blobs}).to_string())
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        fs::write(self.path(name), bytes).unwrap();
    }

    fn index(&self, manifests: &[Value]) {
        self.write("layout/index.json", json!({"manifests": manifests}).to_string());
    }

    fn open(&self, name: &str, tag: Option<&str>) -> Result<Image, Error> {
        Image::from_file(&self.path(name), tag, &self.cache, &|step| {
            self.steps.borrow_mut().push(step.to_owned());
            ProgressBar::hidden()
        })
    }

    fn unpack(&self, layers: &[Vec<u8>]) -> Result<Image, Error> {
        self.index(&[self.manifest(native_architecture(), layers)]);
        self.open("layout", None)
    }

    #[track_caller]
    fn refuses(&self, layers: &[Vec<u8>], words: &str) {
        assert_refused(self.unpack(layers), words);
    }

    /// Writes the layout as `image.tar`, and returns its bytes.
    fn archive(&self) -> Vec<u8> {
        let mut builder = tar::Builder::new(File::create(self.path("image.tar")).unwrap());
        builder.follow_symlinks(false);
        builder.append_dir_all(".", self.path("layout")).unwrap();
        builder.finish().unwrap();
        fs::read(self.path("image.tar")).unwrap()
    }

    fn entries(&self) -> usize {
        let items = fs::read_dir(self.path("cache")).unwrap().flatten();
        items.filter(|item| item.path().is_dir()).count()
    }
}

#[track_caller]
fn assert_refused(result: Result<Image, Error>, words: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(words), "{error}");
}

#[test]
fn whiteouts_hide_only_lower_layers() {
    let lower = ["gone/a", "opaque/old", "opaque/sub/old", "folder/a", "file", "kept"].map(|name| (Regular, name, "1"));
    let upper = [
        (Regular, ".wh.gone", ""),
        (Regular, "opaque/sub/new", "2"),
        (Regular, "opaque/.wh..wh..opq", ""),
        (Regular, "folder", "2"),
        (Regular, ".wh.folder", ""),
        (Directory, "file/", ""),
        (Regular, "./file/a", "2"),
        (Link, "twin", "kept"),
        (Char, "null", ""),
    ];
    let fixture = Fixture::new();
    let image = fixture
        .unpack(&[layer(&lower), layer(&upper), file("/kept", "3")])
        .unwrap();
    assert_eq!(
        files(&image.root),
        ["file/a=2", "folder=2", "kept=3", "opaque/sub/new=2", "twin=1"]
    );
    for (name, mode) in [("kept", 0o511), ("file", 0o711)] {
        let metadata = image.root.join(name).metadata().unwrap();
        assert_eq!((metadata.mode() & 0o7777, metadata.mtime() as u64), (mode, MODIFIED));
    }
    assert_eq!(image.config.env, [("A".to_owned(), "b=c".to_owned())]);
    assert_eq!((image.config.user, image.config.stop_signal), (None, 2));
}

#[test]
fn no_layer_changes_a_file_outside_its_root() {
    let fixture = Fixture::new();
    let outside = fixture.path("outside");
    fs::write(outside.join("mine"), "safe").unwrap();
    let mode = outside.join("mine").metadata().unwrap().mode();
    let from_root = "../../../../outside";
    for (target, inside) in [
        (outside.to_str().unwrap(), outside.strip_prefix("/").unwrap()),
        (from_root, Path::new("outside")),
    ] {
        let mine = format!("{target}/mine");
        let links = layer(&[
            (Symlink, "door", target),
            (Symlink, "alias", &mine),
            (Link, "twin", "alias"),
        ]);
        let writes = ["door/.wh.mine", "door/.wh..wh..opq", "door/new", "alias"].map(|name| (Regular, name, "x"));
        let image = fixture.unpack(&[links.clone(), layer(&writes)]).unwrap();
        assert_eq!(files(&image.root.join(inside)), ["new=x"]);
        fixture.refuses(&[links, layer(&[(Link, "hard", "door/mine")])], "hard link");
    }
    let mine = format!("{from_root}/mine");
    for entry in [
        (Regular, mine.as_str(), "x"),
        (Link, "hard", &mine),
        (Regular, ".wh...", ""),
    ] {
        fixture.refuses(&[layer(&[entry])], "could lead out of the image");
    }
    fixture.refuses(
        &[layer(&[(Symlink, "a", "a"), (Regular, "a/b", "")])],
        "failed to unpack",
    );
    assert_eq!(files(&outside), ["mine=safe"]);
    assert_eq!(outside.join("mine").metadata().unwrap().mode(), mode);
}

#[test]
fn every_format_gives_one_digest_that_is_unpacked_once() {
    let layers = [file("a", "1"), file("a", "1")];
    let fixture = Fixture::new();
    let digest = fixture.unpack(&layers).unwrap().digest;
    fixture.write("image.tgz", gzip(&fixture.archive()));
    for name in ["layout", "image.tar", "image.tgz", "image.tgz"] {
        assert_eq!(fixture.open(name, None).unwrap().digest, digest);
    }
    assert_eq!(*fixture.steps.borrow(), ["unpacking", "decompressing"]);

    let saved = Fixture::new();
    let index =
        json!([{"Config": "c.json", "RepoTags": ["docker.io/library/app:latest"], "Layers": ["1.tar", "blobs/2.tar"]}]);
    saved.write("layout/manifest.json", index.to_string());
    saved.write("layout/c.json", configuration(native_architecture(), &layers));
    saved.write("layout/1.tar", &layers[0]);
    std::os::unix::fs::symlink("../1.tar", saved.path("layout/blobs/2.tar")).unwrap();
    saved.archive();
    let image = saved.open("image.tar", Some("app")).unwrap();
    assert_eq!(image.digest, digest);
    assert_eq!(files(&image.root), ["a=1"]);
}

#[test]
fn the_tag_and_the_platform_select_an_image() {
    let fixture = Fixture::new();
    let platforms = ["s390x", native_architecture()].map(|architecture| {
        let mut manifest = fixture.manifest(architecture, &[file(architecture, "")]);
        manifest["platform"] = json!({"os": "linux", "architecture": architecture});
        manifest
    });
    let tagged = [
        ("both", fixture.blob(json!({"manifests": platforms}).to_string())),
        ("foreign", fixture.manifest("s390x", &[])),
        ("native", fixture.manifest(native_architecture(), &[])),
    ];
    fixture.index(&tagged.map(|(tag, mut manifest)| {
        manifest["annotations"] = json!({"org.opencontainers.image.ref.name": tag});
        manifest
    }));
    let both = fixture.open("layout", Some("both")).unwrap();
    assert!(both.root.join(native_architecture()).exists());
    assert_refused(fixture.open("layout", Some("foreign")), "built for \"linux/s390x\"");
    assert_refused(
        fixture.open("layout", Some("other")),
        r#"["both", "foreign", "native"]"#,
    );
    assert_refused(fixture.open("layout", None), "several images");
    assert_refused(fixture.open("outside", None), "neither `index.json`");
    assert_refused(fixture.open("absent", None), "does not exist");
}

#[test]
fn an_archive_from_another_machine_is_searched_for_this_ones_image() {
    let fixture = Fixture::new();
    let config = configuration("s390x", &[]);
    let saved = json!([{"Config": format!("blobs/sha256/{}", digest::of(config.as_bytes()))}]);
    fixture.write("layout/manifest.json", saved.to_string());
    let foreign = fixture.manifest("s390x", &[]);
    let signature = fixture.blob(json!({"artifactType": "signature", "config": fixture.blob("{}")}).to_string());
    let mut tuned = fixture.manifest(native_architecture(), &[file("tuned", "")]);
    tuned["platform"] = json!({"os": "linux", "architecture": native_architecture(), "variant": "v9"});
    let plain = fixture.manifest(std::env::consts::ARCH, &[file("plain", "")]);
    let all = fixture.blob(json!({"manifests": [foreign, signature, tuned, plain]}).to_string());
    fixture.index(&[signature.clone(), all]);
    fixture.archive();
    assert_eq!(files(&fixture.open("image.tar", None).unwrap().root), ["plain="]);
    fixture.index(&[signature, foreign]);
    assert_refused(fixture.open("layout", None), "built for \"linux/s390x\"");
}

#[test]
fn a_layer_may_lack_its_padding_but_no_byte_of_a_file() {
    let fixture = Fixture::new();
    let full = file("a", "123");
    for length in [515, 600, 1_024, 1_100, 1_536] {
        let image = fixture.unpack(&[full[..length].to_vec(), Vec::new()]).unwrap();
        assert_eq!(files(&image.root), ["a=123"]);
    }
    for length in [400, 512, 514] {
        fixture.refuses(&[full[..length].to_vec()], "cut short");
    }
}

#[test]
fn a_folder_of_the_oldest_format_keeps_its_files() {
    let fixture = Fixture::new();
    let image = fixture.unpack(&[file("etc/a", "1"), file("etc/", "")]).unwrap();
    assert_eq!(files(&image.root), ["etc/a=1"]);
}

#[test]
fn damage_is_refused_and_leaves_no_entry() {
    let fixture = Fixture::new();
    let layers = [file("a", "1"), file("b", "2")];
    let config = configuration(native_architecture(), &layers);
    let compressed = gzip(&layers[1]);
    for (blob, replacement) in [
        (&layers[0][..], &file("a", "9")[..]),
        (&layers[0][..], &layers[0][..100]),
        (&compressed[..], &compressed[..30]),
        (config.as_bytes(), config.replace("serve", "other").as_bytes()),
    ] {
        fixture.index(&[fixture.manifest(native_architecture(), &layers)]);
        fs::write(fixture.blob_path(blob), replacement).unwrap();
        assert_refused(fixture.open("layout", None), "it is damaged");
        fs::remove_file(fixture.blob_path(blob)).unwrap();
        assert_refused(fixture.open("layout", None), "is missing");
    }
    let archive = file("index.json", "{}");
    for bytes in [&archive[..513], &gzip(&archive)[..30], &[b'x'; 2_000]] {
        fixture.write("image.tar", bytes);
        assert_refused(fixture.open("image.tar", None), "it is damaged");
    }
    fixture.index(&[json!({"digest": "sha256:../../../outside"})]);
    assert_refused(fixture.open("layout", None), "not a SHA-256 digest");
    assert_eq!(fixture.entries(), 0);
}

#[test]
fn sizes_have_limits() {
    let mut fixture = Fixture::new();
    fixture.cache.limits.image_bytes = 10;
    fixture.cache.limits.image_files = 2;
    fixture.unpack(&[file("a", "12345"), file("b", "12345")]).unwrap();
    fixture.refuses(&[file("a", "12345"), file("b", "123456")], "limit of 10 B");
    fixture.refuses(&["a", "b", "c"].map(|name| file(name, "")), "limit of 2 files");
    fs::write(fixture.path("image.tgz"), gzip(&[0; 11])).unwrap();
    assert_refused(fixture.open("image.tgz", None), "limit of 10 B");
    let long_name = layer(&[(GNULongName, "name", &"a".repeat(2 << 20)), (Regular, "a", "")]);
    fixture.refuses(&[long_name], "headers are too long");
    assert_eq!(fixture.entries(), 1);
}

#[test]
fn an_interrupted_build_is_no_entry() {
    let fixture = Fixture::new();
    // Like a kill, the panic skips the cleanup of the partial entry.
    let interrupted = catch_unwind(AssertUnwindSafe(|| {
        fixture.cache.get_or_build("key", |folder| {
            fs::write(folder.join("half"), "")?;
            panic!("interrupted")
        })
    }));
    assert!(interrupted.is_err() && fixture.entries() == 1);
    assert!(fixture.cache.get("key").is_none());
    let entry = fixture.cache.get_or_build("key", |_| Ok(())).unwrap();
    assert!(!entry.folder.join("half").exists());
    assert_eq!(fixture.entries(), 1);
}

#[test]
fn the_least_recently_used_entry_is_evicted_unless_it_is_in_use() {
    let mut fixture = Fixture::new();
    fixture.cache.limits.cache_bytes = 2 * 4096;
    let get = |key| {
        fixture
            .cache
            .get_or_build(key, |folder| Ok(fs::write(folder.join("block"), "x")?))
    };
    for key in ["a", "b", "a", "c"] {
        get(key).unwrap();
    }
    assert!(fixture.cache.get("b").is_none());
    let _oldest = fixture.cache.get("a").unwrap();
    get("c").unwrap();
    let _newest = get("d").unwrap();
    assert!(fixture.cache.get("c").is_none());
    assert!(matches!(get("e"), Err(Error::CacheFull(_))));
    assert_eq!(fixture.entries(), 2);
}

#[test]
fn users_are_those_of_the_image() {
    let fixture = Fixture::new();
    let tables = layer(&[
        (Symlink, "etc/passwd", "/users"),
        (
            Regular,
            "users",
            "root:x:0:0::/root:/bin/sh\napp:x:7:8::/home/app:/bin/sh\n",
        ),
        (Regular, "etc/group", "app:x:8:\nstaff:x:50:other,app\n"),
    ]);
    let image = fixture.unpack(&[tables]).unwrap();
    for (spec, expected) in [
        ("", "0 0 [] /root"),
        ("app", "7 8 [50] /home/app"),
        ("7:staff", "7 50 [] /home/app"),
        ("1000", "1000 0 [] /"),
    ] {
        let user = image.user(spec).unwrap();
        assert_eq!(
            format!("{} {} {:?} {}", user.uid, user.gid, user.groups, user.home),
            expected
        );
    }
    assert!(image.user("nobody").is_err() && image.user("app:wheel").is_err());
}
