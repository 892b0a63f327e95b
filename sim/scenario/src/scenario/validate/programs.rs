//! Validates real programs and their pipelines.

use super::Judge;
use crate::faults::target::EXTERNAL;
use crate::faults::valid_topic_name;
use crate::scenario::ProgramGroup;

/// Each source and sink takes a range of ports.
const MOST_LISTED: usize = 64;

impl Judge<'_> {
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
            let most = ProgramGroup::MAX_INSTANCES;
            if instances <= most && instances + group.count > most {
                self.add(
                    &format!("programs.{index}.count"),
                    format!("the programs have more than {most} instances in total"),
                    "lower `count`",
                );
            }
            instances += group.count;
        }
    }

    pub(super) fn pipelines(&mut self) {
        for (index, pipeline) in self.scenario.pipelines.iter().enumerate() {
            let path = format!("pipelines.{index}");
            if pipeline.source.is_none() {
                self.must(&format!("{path}.input"), valid_topic_name(&pipeline.input));
            }
            if index >= MOST_LISTED && (pipeline.source.is_some() || pipeline.sink.is_some()) {
                let message = format!("only the first {MOST_LISTED} pipelines can have a `source` or a `sink`");
                self.add(&path, message, "split the scenario");
            }
            for (position, topic) in pipeline.dead_letters.iter().enumerate() {
                let path = format!("{path}.dead_letters.{position}");
                self.must(&path, valid_topic_name(topic));
                if *topic == pipeline.input || pipeline.outputs.contains(topic) {
                    let message = format!("`{topic}` is also the input or an output");
                    self.add(&path, message, "name it once");
                }
            }
            for (position, output) in pipeline.outputs.iter().enumerate() {
                let path = format!("{path}.outputs.{position}");
                self.must(&path, valid_topic_name(output));
                if *output == pipeline.input {
                    let message =
                        format!("`{output}` is both the input and an output: each record would be its own result");
                    self.add(&path, message, "remove it from `outputs`");
                } else if pipeline.outputs[..position].contains(output) {
                    self.add(&path, format!("`{output}` is named twice"), "remove one");
                }
            }
            if pipeline.group.as_ref().is_some_and(String::is_empty) {
                let hint = "write the service's `group.id`, or remove `group`";
                self.add(&format!("{path}.group"), "`group` is empty", hint);
            }
        }
    }
}
