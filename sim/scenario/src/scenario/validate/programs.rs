//! Validates real programs and their pipelines.

use std::collections::BTreeSet;

use super::Validator;
use crate::faults::target::EXTERNAL;
use crate::faults::valid_topic_name;
use crate::nearest::did_you_mean;
use crate::scenario::{ProgramGroup, Ready};

/// Only this many pipelines can have a source or a sink, because each of those takes a range of ports.
const MAX_SOURCES_AND_SINKS: usize = 64;
/// Limited because each invariant gets its own copy of the records.
const MAX_INVARIANTS: usize = 16;
const DISK_FAULTS: [&str; 5] = ["power_loss", "disk_full", "disk_error", "slow_disk", "stuck_disk"];

impl Validator<'_> {
    pub(super) fn programs(&mut self) {
        let mut instances = 0;
        for (index, group) in self.scenario.programs.iter().enumerate() {
            if group.name == EXTERNAL {
                self.add(
                    &format!("programs.{index}.name"),
                    format!("`{EXTERNAL}` is reserved for the clients that Trial does not start as programs"),
                    "choose another name",
                );
            }
            let max = ProgramGroup::MAX_INSTANCES;
            if instances <= max && instances + group.count > max {
                self.add(
                    &format!("programs.{index}.count"),
                    format!("the programs have more than {max} instances in total"),
                    "lower `count`",
                );
            }
            if group.stub.is_some() && group.count > 1 {
                let hint = "remove `count`; `aliases` gives it more host names";
                self.add(&format!("programs.{index}.count"), "a stub has one instance", hint);
            }
            if group.stub.is_some() {
                self.disk_faults_of_stub(&group.name);
            }
            instances += group.count;
            self.dependencies(index, group);
            self.container(&format!("programs.{index}"), group);
        }
    }

    fn container(&mut self, path: &str, group: &ProgramGroup) {
        if group.image.is_none() {
            let keys = [
                ("entrypoint", group.entrypoint.is_some()),
                ("user", group.user.is_some()),
                ("working_dir", group.working_dir.is_some()),
                ("volumes", !group.volumes.is_empty()),
                ("cache_first_start", group.cache_first_start.is_some()),
                ("first_start_clock", group.first_start_clock.is_some()),
            ];
            for (key, _) in keys.into_iter().filter(|(_, is_given)| *is_given) {
                self.add(
                    &format!("{path}.{key}"),
                    format!("`{key}` needs an `image`"),
                    "add one, or remove this key",
                );
            }
        } else if let Some(database) = &group.database {
            if !database.init.is_empty() || !database.args.is_empty() {
                let hint = "put arguments in `command`, and mount scripts with \
                            `volumes = [\"./init:/docker-entrypoint-initdb.d\"]`";
                self.add(
                    &format!("{path}.database"),
                    "`init` and `args` are only for an installed server",
                    hint,
                );
            }
        } else if group.caches_first_start() && matches!(group.ready, None | Some(Ready::Request(_) | Ready::Exit)) {
            let hint = "give it a `ready` with a command, a `port` or an `output`";
            self.add(
                &format!("{path}.cache_first_start"),
                "nothing tells when its first start is over",
                hint,
            );
        }
    }

    /// Rejects disk faults on a stub. Its file is the evidence of what it received, so damage to the file would be
    /// blamed on the service.
    fn disk_faults_of_stub(&mut self, stub: &str) {
        for (index, planned) in self.scenario.faults.iter().enumerate() {
            let is_disk_fault = DISK_FAULTS.contains(&planned.fault.entry().key.name);
            for (path, target) in planned.fault.targets() {
                if is_disk_fault && target.each().iter().any(|target| target.is_instance_of(stub)) {
                    let message = format!("`{stub}` is a stub, whose disk cannot fail");
                    self.add(&format!("faults.{index}.{path}"), message, "use `kill` or `pause`");
                }
            }
        }
    }

    fn dependencies(&mut self, index: usize, group: &ProgramGroup) {
        let programs = &self.scenario.programs;
        for (position, name) in group.depends_on.iter().enumerate() {
            let path = format!("programs.{index}.depends_on.{position}");
            if programs.iter().all(|other| other.name != *name) {
                let otherwise = "name one of the `[[programs]]`; the brokers always start first";
                let hint = did_you_mean(name, programs.iter().map(|other| &*other.name), otherwise);
                self.add(&path, format!("there is no program `{name}`"), hint);
            } else if with_dependencies(programs, name).contains(&*group.name) {
                let message = format!(
                    "`{}` depends on itself through `{name}`, so it would never start",
                    group.name
                );
                self.add(&path, message, "remove one of the dependencies");
            }
        }
    }

    pub(super) fn invariants(&mut self) {
        let invariants = &self.scenario.invariants;
        for (index, invariant) in invariants.iter().enumerate() {
            let path = format!("invariants.{index}");
            if index == MAX_INVARIANTS {
                let message = format!("there are more than {MAX_INVARIANTS} invariants");
                return self.add(&path, message, "check several in one command");
            }
            let name = &invariant.name;
            if name.trim().is_empty() || name.contains(char::is_control) {
                let hint = "write one line, such as `name = \"stock is never negative\"`";
                self.add(
                    &format!("{path}.name"),
                    "the name is empty or has a control character",
                    hint,
                );
            } else if invariants[..index].iter().any(|earlier| earlier.name == *name) {
                self.add(
                    &format!("{path}.name"),
                    format!("two invariants are named `{name}`"),
                    "rename one",
                );
            }
            for (position, topic) in invariant.topics.iter().enumerate() {
                self.report(&format!("{path}.topics.{position}"), valid_topic_name(topic));
            }
        }
    }

    pub(super) fn pipelines(&mut self) {
        for (index, pipeline) in self.scenario.pipelines.iter().enumerate() {
            let path = format!("pipelines.{index}");
            if pipeline.source.is_none() {
                self.report(&format!("{path}.input"), valid_topic_name(&pipeline.input));
            }
            self.pipeline_references(index);
            if index >= MAX_SOURCES_AND_SINKS && (pipeline.source.is_some() || pipeline.sink.is_some()) {
                let message =
                    format!("only the first {MAX_SOURCES_AND_SINKS} pipelines can have a `source` or a `sink`");
                self.add(&path, message, "split the scenario");
            }
            for (position, topic) in pipeline.dead_letters.iter().enumerate() {
                let path = format!("{path}.dead_letters.{position}");
                self.report(&path, valid_topic_name(topic));
                if *topic == pipeline.input || pipeline.outputs.contains(topic) {
                    let message = format!("`{topic}` is also the input or an output");
                    self.add(&path, message, "name it once");
                }
            }
            for (position, output) in pipeline.outputs.iter().enumerate() {
                let path = format!("{path}.outputs.{position}");
                self.report(&path, valid_topic_name(output));
                if *output == pipeline.input {
                    let message =
                        format!("`{output}` is both the input and an output: each record would be its own result");
                    self.add(&path, message, "remove it from `outputs`");
                } else if pipeline.outputs[..position].contains(output) {
                    self.add(&path, format!("`{output}` is named twice"), "remove one");
                }
            }
            for (key, is_given) in [
                ("merges", pipeline.merges.is_some()),
                ("order", pipeline.order.is_some()),
            ] {
                if is_given && pipeline.aggregate.is_some() {
                    let message = format!("`aggregate` and `{key}` exclude each other");
                    let hint = format!("remove `{key}`; only the final value of each key is compared");
                    self.add(&format!("{path}.{key}"), message, hint);
                }
            }
            if pipeline.group.as_ref().is_some_and(String::is_empty) {
                let hint = "write the service's `group.id`, or remove `group`";
                self.add(&format!("{path}.group"), "`group` is empty", hint);
            }
        }
    }
}

/// A program, and all that it depends on directly or indirectly.
fn with_dependencies<'a>(programs: &'a [ProgramGroup], name: &'a str) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::from([name]);
    let mut pending = vec![name];
    while let Some(name) = pending.pop() {
        let groups = programs.iter().filter(|group| group.name == name);
        let dependencies = groups.flat_map(|group| &group.depends_on).map(String::as_str);
        pending.extend(dependencies.filter(|dependency| found.insert(dependency)));
    }
    found
}
