//! An editor's dynamic variables, such as `{{$uuid}}`.

use std::collections::BTreeSet;

use super::SampleRequest;

/// The first marker number. Each use of a variable gets the next one, so that it can be found in the request later.
const FIRST_MARKER: usize = 73_910_400;
/// The first prefix for generated values. Lower numbers prefix the other values that a load makes unique.
const FIRST_PREFIX: usize = 10;

/// The dynamic variables that a file has used so far.
#[derive(Default)]
pub(super) struct DynamicVariables {
    generated: Vec<(String, String)>,
    /// The variables that no placeholder can imitate, each with the constant that replaces it.
    constant: BTreeSet<(String, String)>,
}

impl DynamicVariables {
    /// A value for one use of a variable. `None` if the variable is unknown.
    pub fn sample(&mut self, variable: &str) -> Option<String> {
        let mut words = variable.split([' ', '(', ',', ')']).filter(|word| !word.is_empty());
        let constant = match (words.next()?, words.next()) {
            ("$uuid" | "$guid" | "$random.uuid" | "$randomUUID", _) => {
                return Some(self.generate("#-5d47-4a96-b0e3-7c19d2a4f658", 8, "#-0000-4000-8000-${id:12}"));
            }
            ("$random.email", _) => return Some(self.generate("ada#@example.org", 0, "ada#${id}@example.org")),
            ("$randomInt" | "$random.integer", None) => return Some(self.generate("#", 0, "#${id}")),
            ("$randomInt" | "$random.integer", Some(min)) => min,
            ("$timestamp", None) => "1767225600",
            ("$isoTimestamp", None) | ("$datetime", Some("iso8601")) => "2026-01-01T00:00:00Z",
            _ => return None,
        };
        self.constant.insert((variable.to_owned(), constant.to_owned()));
        Some(constant.to_owned())
    }

    /// Generates the sample value for one use. `#` becomes a unique marker in `sample`, and a prefix of `width` digits
    /// in `template`.
    fn generate(&mut self, sample: &str, width: usize, template: &str) -> String {
        let count = self.generated.len();
        let sample = sample.replace('#', &(FIRST_MARKER + count).to_string());
        let template = template.replace('#', &format!("{:0width$}", FIRST_PREFIX + count));
        self.generated.push((sample.clone(), template));
        sample
    }

    pub fn add_to(&self, request: &mut SampleRequest) {
        request.generated.clone_from(&self.generated);
        for (variable, value) in &self.constant {
            request.note(format!("`{{{{{variable}}}}}` is read as {value}"));
        }
    }
}
