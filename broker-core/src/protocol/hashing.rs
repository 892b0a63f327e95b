//! How messages with optional fields enter a trial's digest.
//!
//! An optional field is hashed only when it is set, so a trial's digest does not depend on features that it does not
//! use.

use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use super::{
    ApiKey, ApiVersion, ApiVersionsResponse, BrokerRegistrationRequest, DescribeConfigsRequest,
    DescribeConfigsResponse, FetchPartitionResponse, FetchRequest, FetchResponse, FindCoordinatorRequest,
    IncrementalAlterConfigsRequest, InitProducerIdRequest, OffsetFetchResponse, ProduceRequest, ProduceResponse,
};

#[inline]
fn hash_if_set<T: Hash + Default + PartialEq>(field: &T, state: &mut impl Hasher) {
    if *field != T::default() {
        field.hash(state);
    }
}

macro_rules! hash {
    ($($message:ident { $($field:ident),* ; $($optional:ident),* })*) => {$(
        impl Hash for $message {
            #[inline]
            fn hash<H: Hasher>(&self, state: &mut H) {
                let $message { $($field,)* $($optional,)* } = self;
                $($field.hash(state);)*
                $(hash_if_set($optional, state);)*
            }
        }
    )*};
}

hash! {
    ProduceRequest { acks, timeout, partitions; transaction }
    FetchPartitionResponse {
        partition, error, high_watermark, last_stable_offset, log_start_offset, diverging_epoch, current_leader, records;
        aborted_transactions, preferred_read_replica, partial_batch
    }
    ProduceResponse { partitions; throttle_time_ms }
    FetchResponse { error, session_id, partitions; throttle_time_ms }
    DescribeConfigsRequest { topic; resource }
    DescribeConfigsResponse { settings; broker_configs, group_config }
    IncrementalAlterConfigsRequest { topic, replaces_all, changes, validate_only; resource }
    FetchRequest { replica, metadata, max_wait_ms, min_bytes, max_bytes, isolation, partitions, forgotten; rack }
    BrokerRegistrationRequest { broker, incarnation, directory, listeners, previous_broker_epoch; rack }
    InitProducerIdRequest { current; transactional_id, transaction_timeout }
    FindCoordinatorRequest { group; key_type }
    OffsetFetchResponse { error, partitions; unstable, denied }
}

/// The APIs that are hashed in an ApiVersions response. The list is frozen, so that serving a new API changes no
/// digest.
const HASHED_APIS: [i16; ApiKey::OffsetDelete as usize + 1] = {
    let mut keys = [0; _];
    let mut index = 0;
    while index < keys.len() {
        keys[index] = ApiKey::ALL[index].version().api_key;
        index += 1;
    }
    keys
};

impl Hash for ApiVersionsResponse {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let counts = |api: &&ApiVersion| HASHED_APIS.contains(&api.api_key);
        self.error.hash(state);
        self.api_keys.iter().filter(counts).collect::<Vec<_>>().hash(state);
        hash_if_set(&self.transaction_version, state);
    }
}
