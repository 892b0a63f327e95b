//! Compares the replay of a shrunk file with the failure that the file records.

use reports::escape::terminal;

use super::exit::Exit;
use crate::runner::Outcome;
use crate::scenario::Failure;
use crate::verdict::{Word, readable};

/// The last line of the replay, and its exit code. Only the recorded failure gives that of a violation.
pub fn compare(
    failure: &Failure,
    Outcome {
        judgement,
        digest,
        programs,
        ..
    }: &Outcome,
) -> (String, Exit) {
    let (recorded, version) = (readable(&failure.signature), &failure.version);
    let is_same_version = version == env!("CARGO_PKG_VERSION");
    // Whether the real programs are those that failed, if the file and this trial have any.
    let programs = programs.as_ref().zip(failure.programs.as_ref());
    let change = programs
        .filter(|(files, recorded)| files.digest != **recorded)
        .map(|(files, _)| {
            let newest = files
                .newest
                .as_ref()
                .map(|path| format!(" (most recently {})", path.display()));
            format!("the programs have changed{}", newest.unwrap_or_default())
        });
    let (text, exit) = if judgement.signature.as_ref() == Some(&failure.signature) {
        let how = match () {
            () if failure.digest == format!("{digest:016x}") => "the same signature and digest".to_owned(),
            () if change.is_some() => format!("the same signature in another trial; {}", change.unwrap_or_default()),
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
        let text = match change {
            Some(change) => format!(
                "fixed for this seed: {change}, and `{recorded}` is gone. Try other seeds with `trial hunt --exec`"
            ),
            None if programs.is_some() => format!(
                "not reproduced, although the programs have not changed: the file records `{recorded}`. Either the \
                 scenario or the environment differs, or the trial is not deterministic (try `--verify`)"
            ),
            None => format!("not reproduced: the file records `{recorded}`"),
        };
        (text, Exit::AsExpected)
    } else {
        let change = change.map(|change| format!("; {change}")).unwrap_or_default();
        (
            format!("fails differently: the file records `{recorded}`{change}"),
            Exit::Inconclusive,
        )
    };
    match judgement.word {
        Word::Error => (terminal(&text), Exit::Internal),
        _ => (terminal(&text), exit),
    }
}
