//! Hides the secrets in the commands that the user passes to `init`. Its runs use the real values, but the files that
//! it writes get placeholders.

use sim_programs::portable::Values;
use sim_scenario::scenario::{ProgramGroup, Role, Scenario};
use sim_scenario::secrets::detect;

/// Returns the programs with placeholders for their secrets, and the names of the variables that supply the values.
pub(super) fn conceal(programs: &[ProgramGroup]) -> (Vec<ProgramGroup>, Vec<String>) {
    let mut scenario = Scenario::blank();
    let mut found = Values::default();
    // Texts imported from a Compose file. Any secret that they still contain is already public.
    let mut imported = Vec::new();
    for program in programs {
        scenario.programs = vec![program.clone()];
        for (role, text) in scenario.program_texts() {
            if program.database.is_some() || matches!(role, Role::Variable(_)) {
                imported.push(text);
            } else {
                found.collect(&[(role, text)]);
            }
        }
    }
    let mut secrets = Values::default();
    for (name, value) in found.0 {
        let is_public = detect::is_ordinary_word(&value) || imported.iter().any(|text| text.contains(&value));
        if !is_public && !value.starts_with(['$', '`']) {
            // Add a prefix, or the placeholder could resolve to the program's own `env` entry of the same name.
            secrets.add(&format!("COMMAND_{name}"), &value);
        }
    }
    scenario.programs = programs.to_vec();
    scenario.rewrite_program_texts(|role, text| secrets.conceal(role, text));
    (scenario.programs, secrets.0.into_keys().collect())
}

#[cfg(test)]
mod tests {
    use sim_scenario::scenario::Command;

    use super::*;

    #[test]
    fn a_secret_becomes_a_placeholder_unless_it_is_public() {
        let command = |token| Command::Shell(format!("app --token {token} --pass shop --pass of-compose"));
        let mut program = ProgramGroup::blank();
        program.command = command("made-up-1");
        program.env = vec![("PASSWORD".to_owned(), "of-compose".to_owned())];
        let (programs, variables) = conceal(&[program]);
        assert_eq!(programs[0].command, command("${secret:COMMAND_TOKEN}"));
        assert_eq!(variables, ["COMMAND_TOKEN"]);
    }
}
