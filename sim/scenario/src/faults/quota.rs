//! `quota`: an administrator sets or removes a client quota for a while.

use core::time::Duration;

use broker_core::config::{ANONYMOUS, QuotaEntity, QuotaKind};

use super::kind_keys::{kind, weight};
use super::quota_keys::{self, DEFAULT};
use super::{
    ActiveFault, Applied, Draw, Entry, Fault, FaultContext, FaultKind, Primitives, Target, ValidationError, below,
};
use crate::toml_file::keys::{Default::*, Rule, Section, Type, key, optional};
use crate::toml_file::reader::Value;
use crate::toml_file::writer::{inline, text, texts};

pub const ENTRY: Entry = Entry {
    key: kind("quota", Type::Table(&SECTION), SECTION.meaning),
    allows: "clients above the quota are slowed down, so lag grows and sends may time out",
    examples: &[
        "{ client_id = \"batch\", producer_byte_rate = \"1MB/s\", consumer_byte_rate = \"2MB/s\" }",
        "{ user = \"<default>\", remove = [\"producer_byte_rate\"] }",
    ],
    read,
    drawn: &[weight("quota", "0", "limit clients to between 2 and 200 kB/s").on_others(draw)],
};

const SECTION: Section = Section {
    name: "faults.quota",
    meaning: "sets or removes client quotas, as kafka-configs.sh does. When the fault ends, the quotas return to those \
        in `[[quotas]]`",
    rules: &[
        Rule::AtLeastOne(&["user", "client_id"]),
        Rule::AtLeastOne(&["producer_byte_rate", "consumer_byte_rate", "remove"]),
    ],
    keys: &[
        key("user", Type::String, Words("any"), "the user, as in `[[quotas]]`"),
        key(
            "client_id",
            Type::String,
            Words("any"),
            "the `client.id`, as in `[[quotas]]`",
        ),
        key(
            "producer_byte_rate",
            Type::Bandwidth,
            Words("unchanged"),
            "the new limit of what is produced to each broker",
        ),
        key(
            "consumer_byte_rate",
            Type::Bandwidth,
            Words("unchanged"),
            "the new limit of what is fetched from each broker",
        ),
        optional(
            "remove",
            Type::List(&Type::Word(&["producer_byte_rate", "consumer_byte_rate"])),
            "the limits to remove",
        ),
    ],
};

/// Sets or removes the quotas of one entity.
#[derive(Clone, PartialEq, Debug)]
pub struct SetQuota {
    user: Option<String>,
    client_id: Option<String>,
    /// Bytes per second, or `None` to remove the quota.
    changes: Vec<(QuotaKind, Option<u64>)>,
}

impl SetQuota {
    /// Sets the default quota for all client ids, in bytes per second.
    pub fn for_each_client(kind: QuotaKind, rate: u64) -> SetQuota {
        SetQuota {
            user: None,
            client_id: Some("<default>".to_owned()),
            changes: vec![(kind, Some(rate))],
        }
    }

    fn entity(&self) -> QuotaEntity {
        quota_keys::entity(self.user.as_deref(), self.client_id.as_deref())
    }
}

impl FaultKind for SetQuota {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        let names = [("user", &self.user), ("client_id", &self.client_id)].into_iter();
        let mut entries: Vec<String> = names
            .filter_map(|(key, name)| Some(format!("{key} = {}", text(name.as_ref()?))))
            .collect();
        let mut removed = Vec::new();
        for (kind, rate) in &self.changes {
            match rate {
                Some(rate) => entries.push(format!("{} = \"{rate}B/s\"", kind.key())),
                None => removed.push(kind.key().to_owned()),
            }
        }
        entries.extend((!removed.is_empty()).then(|| format!("remove = {}", texts(&removed))));
        inline(entries.into_iter())
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        let changes = self.changes.iter().map(|(kind, rate)| match rate {
            Some(rate) => format!("{}={rate}", kind.key()),
            None => format!("no {}", kind.key()),
        });
        format!("{} gets {}", self.entity(), changes.collect::<Vec<_>>().join(", "))
    }

    fn problems(&self, _: Duration, _: &FaultContext) -> Vec<ValidationError> {
        quota_keys::validation_errors(ENTRY.key.name, &self.entity(), !self.changes.is_empty())
    }

    /// Not recorded, or the checks would excuse any delay during it. Only brokers' throttle times should excuse delays.
    fn is_in_history(&self) -> bool {
        false
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        match world.alter_quota(self.entity(), self.changes.clone()) {
            true => Applied::ActiveFault(Box::new(self.clone())),
            false => Applied::Nothing,
        }
    }
}

impl ActiveFault for SetQuota {
    fn undo(self: Box<Self>, world: &mut dyn Primitives) {
        let declared = world.declared_quota(&self.entity());
        let changes = self.changes.iter().map(|(kind, _)| (*kind, declared.get(*kind)));
        world.alter_quota(self.entity(), changes.collect());
    }
}

fn read(value: &Value<'_>) -> Option<Fault> {
    let table = value.table()?;
    let name = |key| table.get(key).and_then(|value| value.text().map(str::to_owned));
    let removed = table.get("remove").and_then(|value| value.list()).unwrap_or_default();
    let mut changes = Vec::new();
    for kind in QuotaKind::ALL {
        let removal = removed.iter().find(|item| item.word() == Some(kind.key()));
        match (table.get(kind.key()), removal) {
            (Some(_), Some(item)) => {
                return item.reject(
                    format!("`{}` is both set and removed", kind.key()),
                    "keep one of the two",
                );
            }
            (Some(rate), None) => changes.push((kind, Some(rate.bytes()?))),
            (None, Some(_)) => changes.push((kind, None)),
            (None, None) => {}
        }
    }
    let (user, client_id) = (name("user"), name("client_id"));
    Some(
        SetQuota {
            user,
            client_id,
            changes,
        }
        .into(),
    )
}

fn draw(draw: &Draw<'_>) -> Option<Fault> {
    let kind = QuotaKind::ALL[below(draw.other_bits, 2) as usize];
    let usual_id = match kind {
        QuotaKind::Produce => "producer",
        QuotaKind::Fetch => "consumer",
    };
    let (user, client_id) = draw.one_of(&[
        (Some(DEFAULT), None),
        (Some(ANONYMOUS), None),
        (Some(ANONYMOUS), Some(DEFAULT)),
        (None, Some(DEFAULT)),
        (None, Some(usual_id)),
    ])?;
    let rate = (2_000.0 * libm::pow(100.0, draw.severity)) as u64;
    let quota = SetQuota {
        user: user.map(str::to_owned),
        client_id: client_id.map(str::to_owned),
        changes: vec![(kind, Some(rate))],
    };
    Some(quota.into())
}
