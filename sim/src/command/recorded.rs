//! Compares the replay of a shrunk file with the failure that the file records.

use reports::escape::terminal;

use super::exit::Exit;
use crate::runner::Outcome;
use crate::scenario::Failure;
use crate::verdict::{Word, readable};

/// The last line of the replay, and its exit code. Only the recorded failure gives that of a violation.
pub fn compare(failure: &Failure, Outcome { judgement, digest, .. }: &Outcome) -> (String, Exit) {
    let (recorded, version) = (readable(&failure.signature), &failure.version);
    let is_same_version = version == env!("CARGO_PKG_VERSION");
    let (text, exit) = if judgement.signature.as_ref() == Some(&failure.signature) {
        let how = match () {
            () if failure.digest == format!("{digest:016x}") => "the same signature and digest".to_owned(),
            () if is_same_version => {
                "the same signature in another trial; the file or the quirks have changed".to_owned()
            }
            () => format!("the same signature in another trial; Trial {version} wrote the file"),
        };
        (format!("reproduced: {how}"), Exit::of(judgement.word))
    } else if !is_same_version {
        let text = format!(
            "written by another version: Trial {version} found `{recorded}` with this seed. Try other seeds with `trial run \
             FILE --seeds 0..1000`"
        );
        (text, Exit::Inconclusive)
    } else if judgement.word.is_as_expected() {
        (
            format!("not reproduced: the file records `{recorded}`"),
            Exit::AsExpected,
        )
    } else {
        (
            format!("fails differently: the file records `{recorded}`"),
            Exit::Inconclusive,
        )
    };
    match judgement.word {
        Word::Error => (terminal(&text), Exit::Internal),
        _ => (terminal(&text), exit),
    }
}
