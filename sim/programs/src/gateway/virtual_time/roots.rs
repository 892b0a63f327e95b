//! Converts a command's container to the supervisor's `Root`.

use sim_supervisor::{Mount, Root, Source, User};

use crate::gateway::container::{Container, MountSource};

pub(super) fn root(container: &Container) -> Root {
    let mounts = container.mounts.iter().map(|mount| Mount {
        target: mount.target.clone(),
        source: match &mount.source {
            MountSource::Volume(name) => Source::Volume(name.clone()),
            MountSource::Host(path) => Source::Host(path.clone()),
        },
        is_read_only: mount.is_read_only,
    });
    Root {
        name: container.name.clone(),
        image: container.image.clone(),
        kept: container.first_start.clone(),
        user: User {
            uid: container.uid,
            gid: container.gid,
            groups: container.groups.clone(),
        },
        stop_signal: container.stop_signal,
        mounts: mounts.collect(),
    }
}
