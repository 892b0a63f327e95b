//! On a cluster with transaction version 2, the clauses for version 1 apply only to producers that still use version 1.

use broker_core::machine::RequestId;
use broker_core::protocol::EndTxnRequest;
use broker_core::types::{NodeId, ProducerEpoch, ProducerId, TransactionResult, TransactionVersion};
use sim_check::Checks;
use sim_events::checks::Check;
use sim_events::history::{At, Link, Traffic};

use super::script::{judge_after, steps};
use super::{DELAYED_ABORT, V2};

#[test]
fn a_delayed_end_is_allowed_only_for_the_producer_that_has_sent_an_old_request() {
    for (id, epoch, transaction_version, is_allowed) in [
        (7, 0, TransactionVersion::V1, true),
        (7, 0, TransactionVersion::V2, false),
        (7, 1, TransactionVersion::V1, false),
        (8, 0, TransactionVersion::V1, false),
    ] {
        let request = EndTxnRequest {
            transactional_id: "job".into(),
            producer_id: ProducerId(id),
            producer_epoch: ProducerEpoch(epoch),
            result: TransactionResult::Abort,
            transaction_version,
        }
        .into();
        let link = Link {
            number: 0,
            client: NodeId(311),
            server: NodeId(1),
        };
        let send = |checks: &mut Checks| {
            checks.client_traffic(At::default(), link, Traffic::Requested(RequestId(0), &request))
        };
        let findings = judge_after(send, &steps(DELAYED_ABORT, V2), V2).findings;
        assert_eq!(findings.allowed(Check::TornTransaction) > 0, is_allowed, "{request:?}");
        for check in [Check::TornTransaction, Check::X1] {
            assert_eq!(findings.violations(check) == 0, is_allowed, "{check:?}, {request:?}");
        }
    }
}
