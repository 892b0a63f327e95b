//! The supported APIs. Decodes a request frame and dispatches it to the handler that plans the response.

mod acls;
mod config_entries;
mod configs;
mod convert;
mod disabled;
mod features;
mod fetch;
mod group_admin;
mod inspection;
mod membership;
mod metadata;
mod needs;
mod offsets;
mod offsets_topic;
mod permissions;
mod produce;
mod quotas;
mod reassignments;
mod sasl;
mod share_fetch;
mod share_groups;
mod share_state;
mod topics;
mod transaction_admin;
mod transactions;

use std::ops::RangeInclusive;

use broker_core::config::{Difference, KafkaVersion};
use broker_core::protocol::{self as core, ErrorCode};
use broker_core::types::ClientId;
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{self as kafka, ApiKey, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};

use crate::plan::{Call, Context, Plan, Refusal, ping};
use crate::{OldVersion, bounded};
pub(crate) use needs::need;

/// The min and max version of an API: from the core's declaration, or given explicitly for an API that the core lacks.
macro_rules! versions {
    ($api:ident) => {{
        let declared = core::ApiKey::$api.version();
        (declared.min_version, declared.max_version)
    }};
    ($api:ident $min:literal $max:literal) => {
        ($min, $max)
    };
}

macro_rules! apis {
    ($($api:ident $($min:literal..=$max:literal)? => $handler:path,)*) => {
        /// The key and the first and last version of each API that is served in some version of Kafka 4.
        pub const APIS: &[(i16, i16, i16)] = &[$({
            let (min, max) = versions!($api $($min $max)?);
            (ApiKey::$api as i16, min, max)
        },)*];

        fn dispatch(cx: Context<'_>, call: Call, key: ApiKey, header: &RequestHeader, body: Bytes) -> Plan<Bytes> {
            let versions = served_versions(cx.config.version, key as i16);
            let is_served = versions.is_some_and(|versions| versions.contains(&call.version));
            match (key, call.version) {
                $((ApiKey::$api, _) if is_served => handle(cx, call, header.correlation_id, body, $handler),)*
                (ApiKey::ApiVersions, _) => {
                    let id = header.correlation_id;
                    let offer = offer(cx, ErrorCode::UnsupportedVersion);
                    Plan::respond(offer).and_then(move |offer| encode(id, 0, &offer))
                }
                (_, version) => Plan::Refuse(Refusal::Unsupported { key: key as i16, version }),
            }
        }
    };
}

apis! {
    Produce => produce::produce,
    Fetch => fetch::fetch,
    ListOffsets => fetch::list_offsets,
    Metadata => metadata::metadata,
    OffsetCommit => offsets::commit,
    OffsetFetch => offsets::fetch,
    FindCoordinator => membership::find_coordinator,
    JoinGroup => membership::join,
    Heartbeat => membership::heartbeat,
    LeaveGroup => membership::leave,
    SyncGroup => membership::sync,
    DescribeGroups => group_admin::describe_classic,
    ListGroups => group_admin::list,
    SaslHandshake 0..=1 => sasl::handshake,
    ApiVersions => api_versions,
    CreateTopics => topics::create,
    DeleteTopics => topics::delete,
    DeleteRecords => topics::delete_records,
    InitProducerId => transactions::init_producer_id,
    OffsetForLeaderEpoch => fetch::offset_for_leader_epoch,
    AddPartitionsToTxn => transactions::add_partitions,
    AddOffsetsToTxn => transactions::add_offsets,
    EndTxn => transactions::end,
    WriteTxnMarkers => transactions::write_markers,
    TxnOffsetCommit => transactions::commit_offsets,
    DescribeAcls => acls::describe,
    CreateAcls => acls::create,
    DeleteAcls => acls::delete,
    DescribeConfigs => configs::describe,
    AlterConfigs 0..=2 => configs::replace,
    AlterReplicaLogDirs 1..=2 => inspection::alter_replica_log_dirs,
    DescribeLogDirs => inspection::describe_log_dirs,
    SaslAuthenticate 0..=2 => sasl::authenticate,
    CreatePartitions => topics::create_partitions,
    CreateDelegationToken 1..=3 => disabled::create_token,
    RenewDelegationToken 1..=2 => disabled::renew_token,
    ExpireDelegationToken 1..=2 => disabled::expire_token,
    DescribeDelegationToken 1..=3 => disabled::describe_tokens,
    DeleteGroups => group_admin::delete,
    ElectLeaders => topics::elect_leaders,
    IncrementalAlterConfigs => configs::alter,
    AlterPartitionReassignments => reassignments::alter,
    ListPartitionReassignments => reassignments::list,
    OffsetDelete => offsets::delete,
    DescribeClientQuotas => quotas::describe,
    AlterClientQuotas => quotas::alter,
    DescribeUserScramCredentials 0..=0 => quotas::describe_scram_credentials,
    DescribeQuorum => inspection::describe_quorum,
    DescribeCluster 0..=2 => metadata::describe_cluster,
    DescribeProducers => transaction_admin::describe_producers,
    UnregisterBroker => reassignments::unregister_broker,
    DescribeTransactions => transaction_admin::describe,
    ListTransactions => transaction_admin::list,
    ConsumerGroupHeartbeat => membership::consumer_heartbeat,
    ConsumerGroupDescribe 0..=1 => group_admin::describe_consumer,
    ListConfigResources 0..=1 => configs::list_resources,
    DescribeTopicPartitions 0..=0 => metadata::describe_topic_partitions,
    ShareGroupHeartbeat => share_groups::heartbeat,
    ShareGroupDescribe => share_groups::describe,
    ShareFetch => share_fetch::fetch,
    ShareAcknowledge => share_fetch::acknowledge,
    InitializeShareGroupState => share_state::initialize,
    ReadShareGroupState => share_state::read,
    WriteShareGroupState => share_state::write,
    DeleteShareGroupState => share_state::delete,
    ReadShareGroupStateSummary => share_state::read_summary,
    DescribeShareGroupOffsets => share_groups::describe_offsets,
    AlterShareGroupOffsets => share_groups::alter_offsets,
    DeleteShareGroupOffsets => share_groups::delete_offsets,
}

/// The versions of an API that a cluster of this release serves, if any.
pub fn served_versions(release: KafkaVersion, key: i16) -> Option<RangeInclusive<i16>> {
    let &(_, mut min, mut max) = APIS
        .iter()
        .find(|(served, ..)| *served == key && release.has_api(key))?;
    if !release.has(Difference::OldApiVersionsRemoved) && OldVersion::of(key, 0).is_some() {
        min = 0;
    }
    if !release.has(Difference::NewerApiVersions) {
        max = match key.try_into().ok()? {
            ApiKey::Produce => 11,
            ApiKey::Fetch => 17,
            ApiKey::ListOffsets => 9,
            ApiKey::Metadata => 12,
            ApiKey::DescribeGroups => 5,
            ApiKey::EndTxn | ApiKey::TxnOffsetCommit => 4,
            ApiKey::DescribeCluster | ApiKey::ListTransactions => 1,
            ApiKey::AlterPartitionReassignments
            | ApiKey::ConsumerGroupHeartbeat
            | ApiKey::ConsumerGroupDescribe
            | ApiKey::ListConfigResources => 0,
            _ => max,
        };
    }
    Some(min..=max)
}

/// Plans the response to a request frame, and stores the request's `client.id` in `client_id`.
pub(crate) fn serve(cx: Context<'_>, call: Call, mut frame: Bytes, client_id: &mut Option<ClientId>) -> Plan<Bytes> {
    let Some(&[key_0, key_1, version_0, version_1]) = frame.first_chunk() else {
        return Plan::Refuse(Refusal::Malformed);
    };
    let (key, version) = (
        i16::from_be_bytes([key_0, key_1]),
        i16::from_be_bytes([version_0, version_1]),
    );
    let Ok(api) = ApiKey::try_from(key) else {
        return Plan::Refuse(Refusal::Unsupported { key, version });
    };
    let Some(header) = bounded::decode::<RequestHeader>(&mut frame, api.request_header_version(version)) else {
        return Plan::Refuse(Refusal::Malformed);
    };
    if client_id.as_ref().map(|id| &*id.0) != header.client_id.as_deref() {
        *client_id = header.client_id.as_deref().map(ClientId::from);
    }
    let mut call = Call {
        version,
        encoding: version,
        ..call
    };
    let Some(old) = OldVersion::of(key, version) else {
        return dispatch(cx, call, api, &header, frame);
    };
    if cx.config.version.has(Difference::OldApiVersionsRemoved) {
        return Plan::Refuse(Refusal::Unsupported { key, version });
    }
    let Some(body) = old.upgrade_request(&frame) else {
        return Plan::Refuse(Refusal::Malformed);
    };
    call.encoding = old.successor;
    dispatch(cx, call, api, &header, body).and_then(move |response| {
        // The size and the correlation id precede the body.
        let body = old.downgrade_response(&response[8..]).expect("Trial has encoded it");
        let size = (4 + body.len() as u32).to_be_bytes();
        Plan::Done([&size, &response[4..8], &body].concat().into())
    })
}

fn handle<Q: Decodable, R: Encodable + HeaderVersion + 'static>(
    cx: Context<'_>,
    call: Call,
    correlation_id: i32,
    mut body: Bytes,
    handler: fn(Context<'_>, Call, Q) -> Plan<R>,
) -> Plan<Bytes> {
    match bounded::decode(&mut body, call.encoding) {
        Some(request) => handler(cx, call, request).and_then(move |body| encode(correlation_id, call.encoding, &body)),
        None => Plan::Refuse(Refusal::Malformed),
    }
}

fn encode<R: Encodable + HeaderVersion>(correlation_id: i32, version: i16, body: &R) -> Plan<Bytes> {
    let mut frame = BytesMut::with_capacity(16 + body.compute_size(version).unwrap_or(0));
    frame.put_i32(0);
    let header = ResponseHeader::default().with_correlation_id(correlation_id);
    let encoded = header.encode(&mut frame, R::header_version(version));
    match (
        encoded.and_then(|()| body.encode(&mut frame, version)),
        i32::try_from(frame.len() - 4),
    ) {
        (Ok(()), Ok(size)) => {
            frame[..4].copy_from_slice(&size.to_be_bytes());
            Plan::Done(frame.freeze())
        }
        _ => Plan::Refuse(Refusal::Unencodable),
    }
}

fn api_versions(_: Context<'_>, call: Call, request: kafka::ApiVersionsRequest) -> Plan<kafka::ApiVersionsResponse> {
    let request = match call.version {
        0..=2 => ping(),
        _ => core::ApiVersionsRequest {
            client_software_name: request.client_software_name.as_str().into(),
            client_software_version: request.client_software_version.as_str().into(),
        },
    };
    Plan::send(request, move |cx, reply: core::ApiVersionsResponse| match reply.error {
        ErrorCode::None => features::add_features(offer(cx, ErrorCode::None), cx.config, call.version),
        error => offer(cx, error),
    })
}

fn offer(cx: Context<'_>, error: ErrorCode) -> kafka::ApiVersionsResponse {
    let offered = APIS.iter().filter(|(key, ..)| match error {
        ErrorCode::None => true,
        ErrorCode::UnsupportedVersion => *key == ApiKey::ApiVersions as i16,
        _ => false,
    });
    let release = cx.config.version;
    let offered = offered.filter_map(|&(key, ..)| {
        let (min, max) = served_versions(release, key)?.into_inner();
        let min = match key.try_into().ok()? {
            // Kafka refuses Produce versions 0 to 2, but still lists them, because librdkafka would not compress
            // otherwise.
            ApiKey::Produce => 0,
            // Clients infer broker features from the Fetch range too, so list it from version 0. A client that really
            // sends a version with an old record format gets a clear error.
            ApiKey::Fetch if !release.has(Difference::OldApiVersionsRemoved) => 0,
            _ => min,
        };
        let api = ApiVersion::default().with_api_key(key);
        Some(api.with_min_version(min).with_max_version(max))
    });
    let response = kafka::ApiVersionsResponse::default().with_error_code(error as i16);
    response.with_api_keys(offered.collect())
}
