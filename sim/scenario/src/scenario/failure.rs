//! `[failure]`: the failure that a shrunk scenario reproduces.

use super::programs::read_variables;
use crate::toml_file::section::{section, value};
use crate::toml_file::writer::named;

section! {
    /// How a trial of this scenario failed when the file was written.
    pub struct Failure is FAILURE {
        name: "failure",
        meaning: "the failure that this file reproduces, as `trial shrink` recorded it",
        rules: &[],
    }

    seed: u64,
        key("seed", Whole(0, u64::MAX), Required, "the seed that fails; `trial replay` uses it by default");
    signature: String,
        key("signature", String, Required, "the failure's signature: its check and the kind of failure");
    finding: Option<String>,
        key("finding", String, Words("the earliest"),
            "in a trial with real programs, identifies the finding by its check, pipeline, program and the step that \
             failed");
    fault: Option<String>,
        key("fault", String, Words("none"), "the kind of fault under which a hunt found it");
    digest: String,
        key("digest", String, Required, "the digest of the failing trial: a hash of all its events");
    version: String,
        key("version", String, Required, "the version of Trial that ran it; other versions may give other digests");
    programs: Option<String>,
        key("programs", String, Words("none"), "a digest of the files that its real programs executed and read");
    project: Option<String>,
        key("project", String, Words("none"),
            "like `programs`, but without system files, installed packages and caches");
    images: Vec<(String, String)> => value(read_variables, |images| named(images)),
        key("images", Strings, Value("{}"), "the digest of each program's container image, by the program's name");
}
