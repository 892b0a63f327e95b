//! Warns about aspects of a deployment's metadata quorum that a trial cannot model.

use sim_scenario::toml_file::kafka_keys::Kind;

use crate::cluster::{VOTERS, is_broker, is_controller};
use crate::file::File;
use crate::source::Found;
use crate::storage::Medium;

pub(crate) fn warn(files: &[File], found: &mut Found) {
    let mut controllers = Vec::from_iter(
        files
            .iter()
            .filter(|file| file.kind == Kind::Broker && is_controller(file)),
    );
    controllers.retain(|file| file.size.instances > Some(0));
    for file in &controllers {
        if !is_broker(file) && file.storage.medium == Medium::Ephemeral {
            let why = "the metadata is lost once a majority of these containers is replaced; give them volumes";
            found.leave_out(&file.path, "the ephemeral storage of the cluster's metadata", why);
        }
    }
    let deployed: Option<Vec<u32>> = controllers
        .iter()
        .map(|file| file.text("node.id")?.trim().parse().ok())
        .collect();
    let listing = controllers.iter().find_map(|file| Some((file, file.text(VOTERS)?)));
    let Some((deployed, (file, voters))) = deployed.zip(listing) else {
        return;
    };
    for voter in voters
        .split(',')
        .filter_map(|voter| voter.split_once('@')?.0.trim().parse::<u32>().ok())
    {
        if !deployed.contains(&voter) {
            let what = format!("that no file deploys the voter {voter}");
            let why = "a trial runs all voters, and without this one the quorum can spare fewer; import its file too";
            found.leave_out(&file.location_of(VOTERS), &what, why);
        }
    }
}
