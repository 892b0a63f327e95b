//! Converts the described groups to consumer settings: one consumer for each client library among a group's members.

use broker_core::config::{ConsumerConfig, Library};
use sim_scenario::scenario::described::Provenance;
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::libraries;

use super::description::Group;
use super::merge::take;
use crate::library::{refines, stated, suggested};
use crate::properties::Property;
use crate::source::{Found, Settings};

const STRATEGY: &str = "partition.assignment.strategy";
const CLASSIC_ASSIGNORS: [&str; 4] = ["range", "roundrobin", "sticky", "cooperative-sticky"];

pub(super) fn add(name: &str, mut group: Group<'_>, found: &mut Found) {
    let parts = members_by_library(name, &group, found);
    let is_assignor_shown = group.assignor.is_some();
    if parts.len() > 1 && group.assignor.is_none() && !group.has_epochs {
        // The members of a running group have agreed on an assignor, but their libraries' defaults may have none in
        // common.
        let is_common = |assignor: &&str| {
            parts
                .iter()
                .flat_map(|(library, _)| *library)
                .all(|library| has_assignor(library, assignor))
        };
        group.assignor = CLASSIC_ASSIGNORS.into_iter().find(is_common);
        found.assumed.extend(
            group
                .assignor
                .map(|assignor| format!("the members of {name} share the assignor {assignor}")),
        );
    }
    let shown = consumer_config(name, &group, is_assignor_shown, found);
    let mut added = Vec::new();
    for &(library, members) in &parts {
        // A settings file of this group is not for these members if it matches only other members' library.
        let is_for_others = |settings: &Settings| {
            let configured = settings.client.or_else(|| suggested(settings));
            let fits = |shown: Option<Library>| {
                configured
                    .zip(shown)
                    .is_some_and(|(configured, shown)| configured == shown || refines(configured, shown))
            };
            !fits(library) && parts.iter().any(|(other, _)| fits(*other))
        };
        let mut settings = take(found, Kind::Consumer, |settings| {
            let id = stated(settings, Kind::Consumer, "group.id");
            id.is_some_and(|id| id.value == name) && !is_for_others(settings)
        });
        if settings.properties.is_empty() {
            settings.title = group.line.location();
        }
        settings.name = match library {
            Some(library) if parts.len() > 1 => format!("{name}-{library}"),
            _ => name.to_owned(),
        };
        settings.shown_client = library;
        // Prefer the values in the application's own file, which uses the spelling of its client library.
        let unstated = shown
            .iter()
            .filter(|property| stated(&settings, Kind::Consumer, &property.name).is_none());
        let unstated = Vec::from_iter(unstated.cloned());
        settings.properties.extend(unstated);
        settings.size.instances = Some(members);
        let counted = match library {
            Some(library) if parts.len() > 1 => group.libraries[&library],
            _ => group.members,
        };
        settings.count_at = (members == counted && !group.is_reduced).then(|| group.line.location());
        settings.topics = group.topics.iter().map(|topic| (*topic).to_owned()).collect();
        added.push(settings);
    }
    found.settings.extend(added);
}

/// The number of members per library, most common first. Members with an unknown library count towards the most common
/// one.
fn members_by_library(name: &str, group: &Group<'_>, found: &mut Found) -> Vec<(Option<Library>, u32)> {
    let members = group.members.max(1);
    let mut members_by_library =
        Vec::from_iter(group.libraries.iter().map(|(library, count)| (Some(*library), *count)));
    members_by_library.sort_by_key(|(_, count)| core::cmp::Reverse(*count));
    let Some(&(Some(common), _)) = members_by_library.first() else {
        return vec![(None, members)];
    };
    if members_by_library.len() > 1 {
        let counts = group
            .libraries
            .iter()
            .map(|(library, count)| format!("{count} of {library}"));
        found.notes.push(format!(
            "{}: {name} has members of several libraries ({}), so each library gets workers in that group",
            group.line.location(),
            Vec::from_iter(counts).join(", ")
        ));
    }
    let identified: u32 = members_by_library.iter().map(|(_, count)| count).sum();
    if identified < members {
        let library = libraries::title(common);
        found.assumed.push(format!(
            "the members of {name} whose client ids name no library run {library} too"
        ));
        members_by_library[0].1 += members - identified;
    }
    // If the group was reduced, shrink the largest counts, but keep at least one member of each library.
    for _ in members..identified {
        if let Some((_, count)) = members_by_library
            .iter_mut()
            .max_by_key(|(_, count)| *count)
            .filter(|(_, count)| *count > 1)
        {
            *count -= 1;
        }
    }
    members_by_library
}

fn has_assignor(library: Library, assignor: &str) -> bool {
    let defaults = libraries::with_defaults(&ConsumerConfig::default(), library);
    let requested = ConsumerConfig {
        partition_assignment_strategy: vec![assignor.to_owned()],
        ..defaults.clone()
    };
    libraries::change(&defaults, &requested).is_some()
}

fn consumer_config(name: &str, group: &Group<'_>, is_assignor_shown: bool, found: &mut Found) -> Vec<Property> {
    let mut config = vec![("group.id", name)];
    let is_consumer_protocol = group.has_epochs || group.assignor == Some("uniform");
    if is_consumer_protocol {
        config.push(("group.protocol", "consumer"));
    }
    match (group.assignor, is_consumer_protocol) {
        (Some(assignor @ ("uniform" | "range")), true) => config.push(("group.remote.assignor", assignor)),
        (Some(assignor), false) if CLASSIC_ASSIGNORS.contains(&assignor) => config.push((STRATEGY, assignor)),
        // KafkaJS's name for the round-robin assignor.
        (Some("RoundRobinAssigner"), false) => config.push((STRATEGY, "roundrobin")),
        (Some(_), _) => {
            let why = "Trial does not model it, and uses the default";
            found.leave_out(&group.line.location(), &format!("the assignor of `{name}`"), why);
        }
        (None, _) => {}
    }
    if group.has_static_members {
        config.push(("group.instance.id", "member"));
    }
    let how = |key| match key {
        STRATEGY if !is_assignor_shown => Provenance::Assumed,
        // These settings are inferred from the outputs, which do not state them.
        "group.protocol" | "group.instance.id" => Provenance::Translated,
        _ => Provenance::Stated,
    };
    let property = |(key, value)| Property {
        how: how(key),
        ..group.line.property(key, value)
    };
    config.into_iter().map(property).collect()
}
