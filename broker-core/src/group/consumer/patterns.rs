//! Subscriptions by pattern. A heartbeat only schedules the resolution of the group's patterns, so the member gets its
//! topics with a later heartbeat (Kafka's `GroupMetadataManager.maybeUpdateRegularExpressions`).

use super::*;

/// The minimum time between two resolutions of a group's patterns.
const MIN_REFRESH_INTERVAL_MS: i64 = 10_000;

impl ConsumerGroup {
    fn subscribed_patterns(&self) -> impl Iterator<Item = &String> {
        let members = self.members.values();
        members.filter_map(|member| member.metadata.subscribed_topic_regex.as_ref())
    }

    pub(super) fn has_unresolved_pattern(&self) -> bool {
        self.subscribed_patterns()
            .any(|pattern| !self.patterns.contains_key(pattern))
    }

    /// Resolves all patterns, and starts a new epoch if the members' topics have changed.
    pub(super) fn resolve_patterns(&self, step: &mut Step<'_, '_>) {
        let (topics, at) = (step.topics, step.ctx.wall);
        let mut change = PendingChange::new(self, step);
        let mut has_changed = false;
        for pattern in self.subscribed_patterns().collect::<SortedSet<_>>() {
            let mut matched = TopicPattern::new(pattern).map_or(Vec::new(), |pattern| topics.matching(&pattern));
            matched.retain(|topic| topics.is_visible_to(&change.step.group, topic));
            has_changed |= self.patterns.get(pattern).map_or(&[][..], |before| &before.topics) != matched;
            change.set_pattern(
                pattern,
                Some(StoredResolvedPattern {
                    topics: matched,
                    created: topics.created(),
                    at,
                }),
            );
        }
        if has_changed || change.group.subscribed_topics(topics) != self.topics {
            change.bump_epoch();
        }
        change.finish();
    }
}

impl PendingChange<'_, '_, '_, '_> {
    /// Schedules a resolution if a pattern is new, a topic was created, or `group.consumer.regex.refresh.interval.ms`
    /// has passed.
    pub(super) fn schedule_patterns(&mut self) {
        let (has_unresolved, step) = (self.group.has_unresolved_pattern(), &mut *self.step);
        let is_due = self.group.patterns.values().next().map_or(has_unresolved, |last| {
            let age = step.ctx.wall.0.saturating_sub(last.at.0);
            age > MIN_REFRESH_INTERVAL_MS
                && (has_unresolved
                    || last.created < step.topics.created()
                    || age.cast_unsigned() > step.config.group_consumer_regex_refresh_interval_ms)
        });
        if is_due {
            step.ensure(Timer::Patterns, Duration::ZERO);
        }
    }

    /// Removes the patterns that no member subscribes to any more.
    pub(super) fn drop_unused_patterns(&mut self) {
        let is_unused = |resolved: &&String| self.group.subscribed_patterns().all(|pattern| pattern != *resolved);
        let unused: Vec<String> = self.group.patterns.keys().filter(is_unused).cloned().collect();
        for pattern in &unused {
            self.set_pattern(pattern, None);
        }
    }

    fn set_pattern(&mut self, pattern: &str, value: Option<StoredResolvedPattern>) {
        let (group, pattern) = (self.step.group.clone(), pattern.into());
        self.record(GroupRecord::ResolvedPattern { group, pattern, value });
    }
}
