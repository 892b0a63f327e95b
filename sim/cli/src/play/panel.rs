//! The page's controls, and the panel that collects them.

use core::time::Duration;

use broker_core::config::Library;
use reports::units::show_duration;
use serde::Serialize;
use sim_scenario::scenario::Scenario;
use sim_scenario::toml_file::libraries::title;

/// Applies a control's value to a scenario, given the value's index in `Control::values`.
type Edit = Box<dyn Fn(&mut Scenario, usize) -> Result<(), String>>;

#[derive(Serialize)]
pub(super) struct Control {
    pub owner: String,
    pub label: String,
    pub value: String,
    pub values: Vec<String>,
    #[serde(skip)]
    pub edit: Edit,
}

impl Control {
    /// Makes sure that the control still offers the value that it had `before`, at the same position in the list.
    pub fn offer(&mut self, before: &Control) {
        let index = before.values.iter().position(|value| *value == before.value);
        if let Some(index) = index.filter(|_| !self.values.contains(&before.value)) {
            self.values.insert(index.min(self.values.len()), before.value.clone());
        }
    }
}

/// Collects controls. `owner` labels the controls that are added next.
#[derive(Default)]
pub(super) struct Panel {
    pub owner: String,
    pub controls: Vec<Control>,
}

impl Panel {
    /// Adds a control whose edit can fail. `current` is offered too, if `values` lacks it.
    pub fn try_add<T: Clone + PartialEq + 'static>(
        &mut self,
        label: &str,
        (current, mut values): (T, Vec<T>),
        show: impl Fn(&T) -> String,
        edit: impl Fn(&mut Scenario, T) -> Result<(), String> + 'static,
    ) {
        let value = show(&current);
        match values.iter_mut().find(|other| show(other) == value) {
            Some(alike) => *alike = current,
            None => values.insert(0, current),
        }
        self.controls.push(Control {
            owner: self.owner.clone(),
            label: label.to_owned(),
            value,
            values: values.iter().map(show).collect(),
            edit: Box::new(move |scenario, index| edit(scenario, values[index].clone())),
        });
    }

    pub fn add<T: Clone + PartialEq + 'static>(
        &mut self,
        label: &str,
        values: (T, Vec<T>),
        show: impl Fn(&T) -> String,
        edit: impl Fn(&mut Scenario, T) + 'static,
    ) {
        self.try_add(label, values, show, move |scenario, value| {
            edit(scenario, value);
            Ok(())
        });
    }

    pub fn number(
        &mut self,
        label: &str,
        current: u32,
        usual: impl IntoIterator<Item = u32>,
        edit: impl Fn(&mut Scenario, u32) + 'static,
    ) {
        self.add(label, in_order(current, usual), u32::to_string, edit);
    }

    pub fn processing(&mut self, current: Duration, edit: impl Fn(&mut Scenario, Duration) + 'static) {
        let usual = [0, 1, 2, 5, 10, 20, 50, 100, 500].map(Duration::from_millis);
        self.add(
            "time per record",
            in_order(current, usual),
            |time| show_duration(*time),
            edit,
        );
    }

    /// Adds the control for the client library. Switching libraries applies the new one's defaults, and the page lists
    /// the settings that this drops.
    pub fn library(&mut self, current: Library, edit: impl Fn(&mut Scenario, Library) + 'static) {
        let show = |library: &Library| title(*library).to_owned();
        self.add("library", (current, Library::ALL.to_vec()), show, edit);
    }
}

/// Returns `current`, and the sorted values to offer, which include it.
pub(super) fn in_order<T: Ord + Copy>(current: T, usual: impl IntoIterator<Item = T>) -> (T, Vec<T>) {
    let mut values = Vec::from_iter(usual.into_iter().chain([current]));
    values.sort_unstable();
    values.dedup();
    (current, values)
}
