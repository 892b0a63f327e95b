//! Heartbeats and commits that a coordinator accepts or refuses, beside what it has stated of their senders: G3, G6 and
//! stale-owner-commit.

use core::time::Duration;

use broker_core::protocol::ErrorCode;
use broker_core::trace::{CommitRefused, GroupState, HeartbeatRefused, HeartbeatTaken, OffsetCommitted};

use super::{Member, check_stable};
use crate::groups::Group;
use crate::groups::coordinator::Session;
use crate::model::{Model, Scene};
use crate::verdict::{Check, Ruling};
use crate::words;

/// The coordinator's timer may come just behind a heartbeat that has waited as long as it has.
const OVERDUE: u32 = 3;

/// A member of the consumer protocol has so long to give partitions up, from when it was asked to (its rebalance timeout, KIP-848).
/// Then it is removed, since others wait for them. G6.
pub fn check_release(scene: &mut Scene<'_>, group: &mut Group, fact: &HeartbeatTaken, timeout: Duration) {
    let (members, of_members) = (&mut group.members, &group.of_members);
    let Some(member) = members.members.get_mut(&fact.member).filter(|_| !members.is_classic) else {
        return;
    };
    let waited = Duration::from_nanos(scene.at.time.0 - member.changed.0);
    if member.revoking.is_empty() || member.session != members.session || waited <= timeout {
        return;
    }
    member.overdue += 1;
    if member.overdue == OVERDUE {
        let name = of_members.name(scene.nodes, &fact.member);
        let shape = "a member that does not release its partitions was not removed";
        scene.violation(Check::G6, shape, &group.notes, || {
            let (id, waited, timeout) = (&group.id, waited.as_secs(), timeout.as_secs());
            format!("{name} of group {id} was to give partitions up {waited} s ago, and has {timeout} s for that")
        });
    }
}

/// A heartbeat was taken: was its sender a member, in that epoch? G3. A member of the consumer protocol may still speak from
/// the epoch before, if the answer with the new one was lost.
pub fn check_heartbeat(scene: &mut Scene<'_>, group: &mut Group, session: Session, fact: &HeartbeatTaken) {
    let members = &mut group.members;
    if !members.enter(session) {
        return;
    }
    let why = match members.members.get(&fact.member) {
        // It may have joined and not been given anything yet.
        None => return,
        // What an earlier coordinator stated need not have been committed.
        Some(known) if known.session != members.session => return,
        Some(Member {
            removed: Some(cause), ..
        }) => format!("which was removed: {}", words::removal(*cause)),
        Some(known) => {
            let current = match members.state {
                Some((_, generation, _)) if members.is_classic => generation,
                _ if members.is_classic => return,
                _ if known
                    .previous
                    .map_or(fact.epoch < known.epoch, |previous| fact.epoch == previous) =>
                {
                    return;
                }
                _ => known.epoch,
            };
            if current == fact.epoch {
                return;
            }
            format!("whose epoch is {current}")
        }
    };
    let shape = "a heartbeat was accepted from a client that is no member in that epoch";
    scene.violation(Check::G3, shape, &group.notes, || {
        let member = group.of_members.name(scene.nodes, &fact.member);
        format!(
            "group {} took a heartbeat in epoch {} from {member}, {why}",
            group.id, fact.epoch
        )
    });
}

/// A heartbeat was refused, which costs its sender all that it owns: was there a reason? G3.
pub fn check_fenced(scene: &mut Scene<'_>, group: &mut Group, session: Session, fact: &HeartbeatRefused) {
    let members = &mut group.members;
    let is_of_epoch = matches!(
        fact.error,
        ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration | ErrorCode::FencedMemberEpoch
    );
    if !members.enter(session) || !is_of_epoch || members.may_be_downgraded {
        return;
    }
    let is_current = |member: &Member| match members.state {
        Some((_, generation, _)) if members.is_classic => generation == fact.epoch,
        _ if members.is_classic => false,
        // From the epoch before it may speak of what is still its own: then the answer with the new one was lost.
        _ if Some(fact.epoch) == member.previous => {
            let owned = fact.owned.as_ref();
            owned.is_some_and(|owned| owned.iter().all(|owned| member.assigned.contains(owned)))
        }
        _ => member.epoch == fact.epoch,
    };
    let known = members.members.get(&fact.member);
    let known = known.filter(|member| member.session == members.session && member.removed.is_none());
    if !known.is_some_and(is_current) {
        return;
    }
    let shape = "a current member's heartbeat was refused";
    scene.violation(Check::G3, shape, &group.notes, || {
        let member = group.of_members.name(scene.nodes, &fact.member);
        format!(
            "group {} took no heartbeat of {member} in epoch {}: {:?}",
            group.id, fact.epoch, fact.error
        )
    });
}

/// A commit was refused: was there a reason? G3.
pub fn check_refused(scene: &mut Scene<'_>, group: &mut Group, session: Session, fact: &CommitRefused) {
    if !group.members.enter(session) || group.members.may_be_downgraded {
        return;
    }
    let (members, id) = (&group.members, &group.id);
    let (Some((state, generation, _)), Some(member)) = (members.state, &fact.member) else {
        return;
    };
    let known = members
        .members
        .get(member)
        .filter(|known| known.session == members.session);
    let is_current = known.is_some_and(|known| {
        let epoch = if members.is_classic { generation } else { known.epoch };
        known.removed.is_none() && epoch == fact.epoch
    });
    let shape = match fact.error {
        ErrorCode::RebalanceInProgress if members.is_classic && state != GroupState::CompletingRebalance => {
            "a commit was refused before members had joined again"
        }
        ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration | ErrorCode::StaleMemberEpoch if is_current => {
            "a current member's commit was refused"
        }
        _ => return,
    };
    let (member, error) = (group.of_members.name(scene.nodes, member), fact.error);
    scene.violation(Check::G3, shape, &group.notes, || {
        format!(
            "group {id}, {state:?} in epoch {generation}, refused a commit of {member} in epoch {}: {error:?}",
            fact.epoch
        )
    });
}

/// A commit was taken: was its committer a member, and current? G3 and stale-owner-commit.
pub fn check_committer(
    scene: &mut Scene<'_>,
    model: &Model,
    group: &mut Group,
    session: Option<Session>,
    commit: &OffsetCommitted,
) {
    check_stable(scene, model, group, false);
    let Group {
        members,
        positions,
        notes,
        id,
        log,
        of_members,
        ..
    } = group;
    let (nodes, at) = (scene.nodes, model.label(commit.partition));
    let epoch = commit.epoch;
    if !positions.was_asked(commit) {
        let offset = commit.offset;
        let shape = "a position was stored that nobody had committed";
        scene.violation(Check::G3, shape, notes, || {
            format!("group {id} took position {offset} of {at}, which no member had asked it to")
        });
    }
    // A coordinator that was replaced cannot have anything committed.
    let Some(session) = session else { return };
    if !members.enter(session) {
        return;
    }
    let offset = commit.offset;
    let Some(member) = &commit.member else {
        let count = members.certain().count();
        if count > 0 {
            scene.violation(
                Check::G3,
                "a commit without a member id was accepted for a group with members",
                notes,
                || format!("group {id} took position {offset} of {at} from no member while it had {count}"),
            );
        }
        return;
    };
    let shown = || of_members.name(nodes, member);
    let Some(known) = members.members.get(member) else {
        scene.violation(Check::G3, "a commit was accepted from a non-member", notes, || {
            format!(
                "group {id} took position {offset} of {at} from {}, which never was a member",
                shown()
            )
        });
        return;
    };
    let (ruling, stale) = if known.session != members.session {
        // What an earlier coordinator stated need not have been committed, nor a removal; a generation that some
        // member received was. In the consumer protocol, which a lost downgrade leaves in place, each member has its own epoch.
        let is_classic = members.is_classic && members.downgraded_in < Some(members.received);
        if !is_classic || epoch >= members.received {
            return;
        }
        let ruling = log.forgotten(model, members.received_at, scene.at);
        (ruling, format!("after a member received {}", members.received))
    } else if let Some(cause) = known.removed {
        (
            Ruling::Violation,
            format!("which was removed: {}", words::removal(cause)),
        )
    } else {
        let current = match members.state {
            Some((_, generation, _)) if members.is_classic => generation,
            _ if members.is_classic => return,
            _ => known.epoch,
        };
        if current == epoch {
            return;
        }
        (Ruling::Violation, format!("whose epoch is {current}"))
    };
    let shape = "a commit was accepted from a stale member";
    scene.rule(Check::StaleOwnerCommit, ruling, shape, notes, || {
        format!(
            "group {id} took position {offset} of {at} in epoch {epoch} from {}, {stale}",
            shown()
        )
    });
}
