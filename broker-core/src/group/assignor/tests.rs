use alloc::format;

use proptest::prelude::*;

use super::*;

fn partition(text: &str) -> TopicPartition {
    let (topic, index) = text.split_once('-').expect("topic-index");
    TopicPartition::new(TopicId(topic.parse().expect("an id")), index.parse().expect("an index"))
}

/// Splits a comma-separated list, which may be empty.
fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').filter(|word| !word.is_empty())
}

/// Maps each partition to its owner, so that members without partitions do not affect comparisons with the test
/// vectors.
fn owners(target: &Target) -> SortedMap<TopicPartition, &str> {
    target
        .iter()
        .flat_map(|(member, owned)| owned.iter().map(|partition| (*partition, &*member.0)))
        .collect()
}

#[test]
fn targets_are_those_of_kafka() {
    let (mut case, mut topics, mut members, mut compared) = ("", SortedMap::new(), Members::new(), 0);
    for line in include_str!("vectors.txt")
        .lines()
        .filter(|line| !line.starts_with('#') && !line.is_empty())
    {
        if let Some(name) = line.strip_prefix("case ") {
            (case, topics, members) = (name, SortedMap::new(), Members::new());
            continue;
        }
        let mut words = line.split_whitespace();
        match words.next().expect("indented lines have words") {
            "topics" => {
                for (topic, count) in words.filter_map(|word| word.split_once('=')) {
                    topics.insert(TopicId(topic.parse().expect("an id")), count.parse().expect("a count"));
                }
            }
            "member" => {
                let id = MemberId::from(words.next().expect("an id"));
                let mut member = Subscriber {
                    instance: None,
                    topics: SortedSet::new(),
                    target: Vec::new(),
                };
                for word in words {
                    match word.split_once('=').expect("key=value") {
                        ("topics", ids) => {
                            member.topics = list(ids).map(|id| TopicId(id.parse().expect("id"))).collect()
                        }
                        ("target", owned) => member.target = list(owned).map(partition).collect(),
                        (key, _) => panic!("what is {key}?"),
                    }
                }
                members.insert(id, member);
            }
            name => {
                let expected: SortedMap<TopicPartition, &str> = words
                    .filter_map(|word| word.split_once('='))
                    .flat_map(|(member, owned)| list(owned).map(move |text| (partition(text), member)))
                    .collect();
                let target = assign(&AssignorName::from(name), &members, &topics);
                assert_eq!(owners(&target), expected, "{case}: {name}");
                assert_eq!(target.len(), members.len(), "{case}: {name}");
                compared += 1;
            }
        }
    }
    assert_eq!(compared, 19);
}

/// Generates up to 5 topics of up to 8 partitions, and up to 8 members with equal or different subscriptions and
/// arbitrary previous targets.
fn groups() -> impl Strategy<Value = (Members, SortedMap<TopicId, u32>)> {
    let member = (
        any::<bool>(),
        prop::collection::btree_set(0..5usize, 0..5),
        prop::collection::btree_set((0..6u64, 0..9i32), 0..8),
    );
    let alike = prop::option::of(prop::collection::btree_set(0..5usize, 0..5));
    (
        prop::collection::vec(0..9u32, 5),
        prop::collection::vec(member, 1..9),
        alike,
    )
        .prop_map(|(counts, members, alike)| {
            let topics = counts
                .iter()
                .enumerate()
                .map(|(at, &count)| (TopicId(at as u128), count))
                .collect();
            let members = members
                .into_iter()
                .enumerate()
                .map(|(at, (fixed, subscribed, target))| {
                    let subscriber = Subscriber {
                        instance: fixed.then(|| GroupInstanceId::from(&*format!("i{}", 9 - at))),
                        topics: alike
                            .as_ref()
                            .unwrap_or(&subscribed)
                            .iter()
                            .map(|&at| TopicId(at as u128))
                            .collect(),
                        target: target
                            .into_iter()
                            .map(|(id, at)| TopicPartition::new(TopicId(id.into()), at))
                            .collect(),
                    };
                    (MemberId::from(&*format!("m{at}")), subscriber)
                });
            (members.collect(), topics)
        })
}

proptest! {
    #[test]
    fn every_partition_once_to_a_subscriber((members, topics) in groups()) {
        let wanted: SortedSet<TopicId> = members.values().flat_map(|member| &member.topics).copied().collect();
        let subscribed = topics.iter().filter(|(topic, _)| wanted.contains(topic));
        let expected: Vec<TopicPartition> = subscribed.flat_map(|(&topic, &count)| partitions(topic, count)).collect();
        for name in ["uniform", "range"] {
            let target = assign(&AssignorName::from(name), &members, &topics);
            for (id, owned) in &target {
                prop_assert!(owned.iter().all(|partition| members[id].topics.contains(&partition.topic)), "{}", name);
            }
            let mut given: Vec<_> = target.into_values().flatten().collect();
            given.sort();
            prop_assert_eq!(given, &*expected, "{}", name);
        }
    }

    #[test]
    fn balance((members, topics) in groups()) {
        let spread = |counts: Vec<usize>| counts.iter().max().unwrap_or(&0) - counts.iter().min().unwrap_or(&0);
        let range = assign(&AssignorName::from("range"), &members, &topics);
        for topic in topics.keys() {
            let subscribers = members.iter().filter(|(_, member)| member.topics.contains(topic));
            let of_topic = subscribers.map(|(id, _)| range[id].iter().filter(|owned| owned.topic == *topic).count());
            prop_assert!(spread(of_topic.collect()) <= 1);
        }
        let uniform = assign(&AssignorName::from("uniform"), &members, &topics);
        if is_homogeneous(&members) {
            prop_assert!(spread(uniform.values().map(Vec::len).collect()) <= 1);
        }
        // No member has two or more partitions more than another member that could take one of them.
        for (giver, owned) in &uniform {
            for partition in owned {
                for (taker, _) in members.iter().filter(|(_, member)| member.topics.contains(&partition.topic)) {
                    prop_assert!(uniform[giver].len() <= uniform[taker].len() + 1);
                }
            }
        }
    }

    /// Assigning again does not change the target. When a member of a homogeneous group leaves, the others keep their
    /// partitions.
    #[test]
    fn stickiness((mut members, topics) in groups(), leaving in 0..8usize) {
        let name = AssignorName::from("uniform");
        let target = assign(&name, &members, &topics);
        for (id, member) in members.iter_mut() {
            member.target = target[id].clone();
        }
        prop_assert_eq!(&assign(&name, &members, &topics), &target);
        let id = members.keys().nth(leaving).cloned();
        if let Some(id) = id.filter(|_| is_homogeneous(&members)) {
            members.remove(&id);
            let after = assign(&name, &members, &topics);
            for (id, owned) in &after {
                prop_assert!(target[id].iter().all(|partition| owned.contains(partition)));
            }
        }
    }
}
