//! Configures a program to run from its service's container image.

use sim_import::Message;
use sim_import::compose::{Found, Project, Service};
use sim_scenario::scenario::{Command, ImageName};

use super::{Program, volumes};

/// The Compose keys that are only supported for a program with an image.
const KEYS: [&str; 4] = ["configs", "secrets", "user", "volumes"];

/// Sets a program's image, and the service's settings that override the image's own.
pub(super) fn read(
    program: &mut Program,
    service: &Service,
    project: &Project<'_>,
    found: &mut Found,
) -> Result<(), Message> {
    let text = |key: &str| project.text(service.get(key)?).filter(|text| !text.is_empty());
    let group = &mut program.group;
    let built = |separator: char| format!("{}{separator}{}", project.name(), group.name.to_lowercase());
    let name = match text("image") {
        Some(name) => name,
        None if program.is_built => {
            program.other_image = ImageName::parse(&built('_')).ok();
            built('-')
        }
        None => return Ok(()),
    };
    let invalid = |problem| Message::new(service.title(&group.name), problem, "check `image`, and its variables");
    group.image = Some(ImageName::parse(&name).map_err(invalid)?);
    let mut arguments = |key: &str| {
        let node = service.get(key)?;
        let Some(kept) = project.arguments_before_operator(node) else {
            return Some(project.arguments(node));
        };
        let why = "Compose also stops at an operator such as `&&`; put the line in `sh -c '…'`";
        found.leave_out(&node.location(), &format!("the end of `{key}`"), why);
        Some(kept)
    };
    group.entrypoint = arguments("entrypoint");
    if let Some(argv) = arguments("command").filter(|argv| !argv.is_empty()) {
        group.command = Command::Argv(argv);
    }
    // `${UID}:${GID}` is common, but shells export neither variable, which leaves a bare `:`.
    group.user = text("user").filter(|user| user != ":");
    group.working_dir = text("working_dir");
    group.volumes = volumes::read(service, project, found);
    program.left_out.retain(|key| !KEYS.contains(&key.as_str()));
    Ok(())
}
