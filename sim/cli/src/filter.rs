//! Scenario filters: `-E durability`, `-E 'groups/*'`, `-E check:lost-write`, `-E '!nemesis'`.

use core::str::FromStr;

use sim_events::checks::Check;
use sim_scenario::nearest::nearest;
use sim_scenario::scenario::{Expectation, Scenario};
use wildmatch::WildMatch;

/// The value of one `-E` flag.
#[derive(Clone, Debug)]
pub struct Filter {
    /// The filter as the user typed it.
    pub text: String,
    /// Whether the filter begins with `!`, which excludes the matching scenarios.
    excludes: bool,
    means: Matcher,
}

#[derive(Clone, Debug)]
enum Matcher {
    /// Matches scenarios by name.
    Name(WildMatch),
    /// Matches the scenarios whose verdict settings name this check.
    Check(Check),
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum FilterError {
    /// The filter is empty, or has nothing after `!`.
    #[error(
        "a filter is a part of a scenario's name, a pattern with `*` and `?` for all of it, or check:NAME; `!` before it leaves out"
    )]
    Empty,
    /// `check:` is followed by an unknown name.
    #[error("no check is called `{0}`{1}")]
    UnknownCheck(String, String),
}

impl FromStr for Filter {
    type Err = FilterError;

    fn from_str(text: &str) -> Result<Filter, FilterError> {
        let (excludes, term) = match text.trim().strip_prefix('!') {
            Some(rest) => (true, rest.trim()),
            None => (false, text.trim()),
        };
        let means = match term.strip_prefix("check:") {
            Some(name) => Matcher::Check(check(name.trim())?),
            None if term.is_empty() => return Err(FilterError::Empty),
            None if term.contains(['*', '?']) => Matcher::Name(WildMatch::new(term)),
            None => Matcher::Name(WildMatch::new(&format!("*{term}*"))),
        };
        Ok(Filter {
            text: text.to_owned(),
            excludes,
            means,
        })
    }
}

impl Filter {
    fn means(&self, scenario: &Scenario) -> bool {
        match &self.means {
            Matcher::Name(pattern) => pattern.matches(&scenario.name),
            Matcher::Check(check) => {
                let is_expected = match &scenario.expect {
                    Expectation::Finds(names) => names.iter().any(|expected| expected == check.id()),
                    Expectation::Pass => false,
                };
                let bounded = scenario.at_most.keys().chain(scenario.at_least.keys());
                is_expected
                    || scenario.forbid.iter().any(|forbidden| forbidden == check.id())
                    || scenario.allow.iter().any(|allowed| allowed == check.id())
                    || bounded.into_iter().any(|bounded| bounded == check)
            }
        }
    }
}

/// Whether the scenario is selected: it matches an including filter, if there are any, and no excluding filter.
pub fn selects(filters: &[Filter], scenario: &Scenario) -> bool {
    let (leave_out, take): (Vec<&Filter>, Vec<&Filter>) = filters.iter().partition(|filter| filter.excludes);
    let any_matches = |filters: &[&Filter]| filters.iter().any(|filter| filter.means(scenario));
    (take.is_empty() || any_matches(&take)) && !any_matches(&leave_out)
}

/// The including filters that match none of the `selected` scenarios. An excluding filter need not match, because an
/// unused one hides no failure.
pub fn unused<'a>(filters: &[Filter], selected: impl Iterator<Item = &'a Scenario> + Clone) -> Vec<Filter> {
    let is_unused = |filter: &&Filter| !filter.excludes && !selected.clone().any(|scenario| filter.means(scenario));
    filters.iter().filter(is_unused).cloned().collect()
}

/// The hint to print when the `typed` filters select none of `names`.
pub fn nothing_selected_hint(typed: &[Filter], names: &[String]) -> String {
    let take = typed.iter().filter(|filter| !filter.excludes);
    let near = take.filter_map(|filter| match &filter.means {
        Matcher::Name(pattern) if names.iter().any(|name| pattern.matches(name)) => None,
        Matcher::Name(pattern) => near_name(&pattern.to_string(), names),
        Matcher::Check(_) => None,
    });
    let near: Vec<String> = near.map(|name| format!("`{name}`")).collect();
    if near.is_empty() {
        "`trial list` lists the scenarios; a filter that begins with `!` leaves out what another takes".to_owned()
    } else {
        format!("did you mean {}?", near.join(" or "))
    }
}

/// The scenario name, folder or name segment that the user probably meant.
fn near_name<'a>(pattern: &str, names: &'a [String]) -> Option<&'a str> {
    let parts = names.iter().flat_map(|name| name.split('/'));
    nearest(
        &pattern.replace(['*', '?'], ""),
        names.iter().map(String::as_str).chain(parts),
    )
}

fn check(name: &str) -> Result<Check, FilterError> {
    Check::from_name(name).ok_or_else(|| {
        let near = nearest(name, Check::names()).map(|near| format!("; did you mean `{near}`?"));
        FilterError::UnknownCheck(
            name.to_owned(),
            near.unwrap_or_else(|| "; `trial list` lists them".to_owned()),
        )
    })
}
