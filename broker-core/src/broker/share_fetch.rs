//! Connects the leader of share partitions to the rest of the broker.

use alloc::boxed::Box;

use super::BrokerRole;
use crate::controller::image::ClusterImage;
use crate::machine::Context;
use crate::share_leader::{Env, ShareLeader};

impl BrokerRole {
    /// The share leader, created on the first call, and the environment that its methods need.
    pub(super) fn share_leader<'a, 'b>(
        &'a mut self,
        ctx: &'a mut Context<'b>,
        image: &'a ClusterImage,
    ) -> (&'a mut ShareLeader, Env<'a, 'b>) {
        let leader = self.share_leader.get_or_insert_with(|| {
            self.has_share_groups = true;
            self.replicas.enable_share_notices();
            Box::new(ShareLeader::new(self.lifecycle.id(), self.replicas.config()))
        });
        let env = Env {
            denied: &[],
            ctx,
            replicas: &mut self.replicas,
            persister: &mut self.persister,
            image,
        };
        (leader, env)
    }

    pub(super) fn drive_share_leader(&mut self, ctx: &mut Context<'_>, image: &ClusterImage) {
        if self.share_leader.is_some() {
            let (leader, mut env) = self.share_leader(ctx, image);
            leader.drive(&mut env);
        }
    }
}
