//! The steps that scripts can use. `tests/kafka/experiments/steps` implements and documents the same steps for real
//! time.

mod clients;
mod faults;
mod groups;
mod moves;
mod partitions;
mod quotas;

use super::context::{Call, Exit, Outcome, listed};

pub async fn run(name: &str, call: Call) -> Outcome {
    let call = &call;
    match name {
        "kill" | "stop" | "wipe" => faults::on_node(call, name, Some("start")).await,
        "pause" => faults::on_node(call, name, Some("resume")).await,
        "corrupt" => faults::on_node(call, "bit_rot", None).await,
        "cut" | "hold" | "hold_next" | "drop" => faults::on_links(call, name).await,
        "start" | "resume" | "mend" => faults::end(call, name).await,
        "running" => faults::running(call).await,
        "controller" => faults::controller(call).await,
        "other" => faults::other(call),
        "via" => Ok(faults::via(call)),

        "create" => partitions::create(call).await,
        "delete" => partitions::delete(call).await,
        "alter" => partitions::alter(call).await,
        "brokers" => partitions::brokers(call).await,
        "size" => partitions::size(call).await,
        "leader" => Ok(listed(u32::try_from(call.partition().await?.leader_id.0))),
        "isr" => Ok(partitions::sorted(call.partition().await?.isr_nodes)),
        "elr" => partitions::elr(call).await,
        "produce" => partitions::produce(call).await,
        "fetch" => Ok(listed(
            partitions::fetch(call, call.number("offset", 0).into()).await?.0,
        )),
        "fetch_size" => partitions::fetch_size(call).await,
        "redirect" => partitions::redirect(call).await,
        "values" => partitions::values(call, 0).await,
        "log_start" => Ok(partitions::list_offset(call, partitions::EARLIEST).await?.to_string()),
        "high_watermark" => Ok(partitions::list_offset(call, partitions::LATEST).await?.to_string()),
        "delete_records" => partitions::delete_records(call).await,
        "idle" => partitions::idle(call).await,

        "reassign" | "cancel" => moves::reassign(call).await,
        "moving" => moves::moving(call).await,
        "replicas" => Ok(moves::ids(&call.partition().await?.replica_nodes)),
        "leader_epoch" => Ok(call.partition().await?.leader_epoch.to_string()),
        "hosted" => moves::hosted(call).await,
        "unregister" => moves::unregister(call).await,
        "racks" => moves::racks(call).await,

        "configure" => quotas::configure(call).await,
        "setting" => quotas::setting(call).await,
        "quota" => quotas::quota(call).await,
        "fill" => quotas::fill(call).await,
        "drain" => quotas::drain(call).await,

        "coordinator" => Ok(call.coordinator().await?.to_string()),
        "join" => Ok(format!("generation-{}", groups::join(call).await?.generation_id)),
        "sync" => groups::sync(call, Vec::new()).await.map(|_| "ok".to_owned()),
        "heartbeat" => groups::heartbeat(call).await,
        "leave" => groups::leave(call).await,
        "state" => groups::state(call).await,
        "beat" => Ok(listed(groups::beat(call).await?)),
        "commit" => groups::commit(call).await,
        "committed" => groups::committed(call).await,

        "send" => Ok(clients::send(call).await),
        "read" => clients::read(call).await,
        "consumer" => Ok(clients::consumer(call)),
        "owned" => Ok(call.context.consumers.borrow()[&call.words[0]].owned.to_string()),
        "crash" => Ok(clients::exit(call, Exit::Crash)),
        "close" => Ok(clients::exit(call, Exit::Close)),
        _ => panic!("there is no step `{name}`"),
    }
}
