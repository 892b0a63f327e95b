//! Rare code branches that emit no other event. They are traced so that a sweep can report which ones it never took.

macro_rules! branches {
    ($($name:ident => $text:literal,)*) => {
        /// A rare branch was taken ([`Outbox::reached`](crate::machine::Outbox::reached)).
        #[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
        pub enum Branch {
            $(#[doc = $text] $name,)*
        }

        impl Branch {
            pub const ALL: &[Branch] = &[$(Branch::$name,)*];

            /// A description of the branch, for reports.
            pub fn text(self) -> &'static str {
                match self {
                    $(Branch::$name => $text,)*
                }
            }
        }
    };
}

branches! {
    DuplicateFound => "a leader recognised a batch that it had",
    RollPutOff => "a full segment stayed open behind a cut",
    SegmentsBehindGap => "recovery dropped a log without its first segment",
    DeletionPutOff => "retention waited for a flush",
    ReadFromDisk => "a log was read from the disk",
    ProposalSentAgain => "a proposal for the ISR was to be sent again",
    GroupUpgraded => "a group with members changed to the consumer protocol",
    GroupDowngraded => "a group with members changed to the classic protocol",
    GroupAppendFailed => "a coordinator could not write its decision",
    SetUpTimedOut => "a connection was not established in time",
}
