//! A scenario's original text and the changes made since. The page stores this history, and sends it with each change.
//!
//! One setting may alter others: `acks=1` turns idempotence off, and a library brings its defaults. Setting a control
//! again therefore replaces its earlier change, and all changes are reapplied to the original. Setting it back leaves
//! no trace.

use serde::{Deserialize, Serialize};
use sim_scenario::scenario::Scenario;

use super::controls::{self, Change, NO_SUCH_SETTING};
use super::panel::Control;
use super::producers::ExplicitSettings;
use super::text::{self, Refusal, read};

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct History {
    text: String,
    stated: ExplicitSettings,
    changes: Vec<Change>,
}

/// The scenario being edited, as the page shows it, without its trials.
#[derive(Serialize)]
pub(super) struct Draft {
    pub text: String,
    history: History,
    controls: Vec<Control>,
    /// The lines that the last change removed and added.
    differences: Vec<String>,
    #[serde(skip)]
    pub scenario: Scenario,
}

/// A scenario after all changes.
struct Replayed {
    case: Scenario,
    /// For each change, the affected control in its previous state.
    controls: Vec<Option<Control>>,
}

impl History {
    pub fn new(text: &str, stated: ExplicitSettings) -> History {
        History {
            text: text.to_owned(),
            stated,
            changes: Vec::new(),
        }
    }

    fn replay(&self, first: &Scenario) -> Result<Replayed, String> {
        let mut case = first.clone();
        let apply = |change| controls::apply(&mut case, change, &self.stated);
        let controls = self.changes.iter().map(apply).collect::<Result<_, _>>()?;
        Ok(Replayed { case, controls })
    }

    /// Adds a change. It replaces the last change to the same control, unless later changes would then override it or
    /// fail, in which case it is appended.
    fn with(&self, change: &Change, first: &Scenario) -> Result<(History, Replayed), String> {
        let attempt = |history: History| {
            let replayed = history.replay(first)?;
            let Change::Set { value, .. } = change else {
                return Ok((history, replayed));
            };
            let has_value = |control: &Control| change.sets(control) && control.value == *value;
            match controls::of(&replayed.case, &history.stated).iter().any(has_value) {
                true => Ok((history, replayed)),
                false => Err(NO_SUCH_SETTING.to_owned()),
            }
        };
        if let Some(index) = self.changes.iter().rposition(|earlier| earlier.has_control_of(change)) {
            let mut replaced = self.clone();
            replaced.changes[index] = change.clone();
            if let Ok(done) = attempt(replaced) {
                return Ok(done);
            }
        }
        let mut longer = self.clone();
        longer.changes.push(change.clone());
        attempt(longer)
    }

    /// The text of `case`. It keeps the original's comments and seed-drawn values, unless something other than `forbid`
    /// has changed.
    fn text_of(&self, original: &Scenario, case: &Scenario, seed: u64) -> String {
        let first = original.case(seed);
        if first.write().to_string() == case.write().to_string() {
            return self.text.clone();
        }
        // Edit only `forbid` if possible. Rewriting the whole text would freeze the seed-drawn values, so other seeds
        // could no longer draw values that violate the new requirement.
        let stricter = text::with_forbid(&self.text, &case.forbid);
        if first.forbid != case.forbid && text::yields(&stricter, seed, case) {
            return stricter;
        }
        let rewritten = text::write(&Scenario {
            failure: None,
            ..case.clone()
        });
        match text::fixed_seed(&self.text).or(text::has_draws(original).then_some(seed)) {
            Some(seed) => text::with_fixed_seed(&rewritten, seed),
            None => rewritten,
        }
    }
}

impl Draft {
    /// Applies `change` to `text`, which is the result of `history`. Without a history, `text` is the original.
    pub fn new(
        name: &str,
        text: &str,
        history: Option<&History>,
        change: Option<&Change>,
        seed: u64,
    ) -> Result<Draft, Refusal> {
        let shown = read(name, text)?;
        let history = history.cloned();
        let history = history.unwrap_or_else(|| History::new(text, ExplicitSettings::of(&shown, [text].into_iter())));
        let original = match history.text == text {
            true => shown.clone(),
            false => read(name, &history.text).map_err(|refusal| refusal.error)?,
        };
        // Once values have been drawn from one seed, they stay fixed while the user watches other seeds.
        let drawing_seed = text::fixed_seed(text).unwrap_or(seed);
        let first = original.case(drawing_seed);
        let (history, replayed, text, differences, scenario) = match change {
            None => {
                let replayed = history.replay(&first)?;
                (history, replayed, text.to_owned(), Vec::new(), shown)
            }
            Some(change) => {
                let (history, replayed) = history.with(change, &first)?;
                let text = history.text_of(&original, &replayed.case, drawing_seed);
                let scenario = read(name, &text).map_err(|refusal| refusal.error)?;
                let [before, after] = [&shown, &scenario].map(|one| text::write(&one.case(seed)));
                (history, replayed, text, text::differences(&before, &after), scenario)
            }
        };
        let mut controls = controls::of(&scenario.case(seed), &history.stated);
        for control in &mut controls {
            let last = history.changes.iter().rposition(|change| change.sets(control));
            if let Some(before) = last.and_then(|index| replayed.controls[index].as_ref()) {
                control.offer(before);
            }
        }
        Ok(Draft {
            text,
            history,
            controls,
            differences,
            scenario,
        })
    }
}
