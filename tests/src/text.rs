//! Assertions about text, which show the whole text when they fail.

pub trait AssertText: AsRef<str> {
    #[track_caller]
    fn assert_contains(&self, part: &str) {
        let text = self.as_ref();
        assert!(text.contains(part), "no `{part}` in\n{text}");
    }

    #[track_caller]
    fn assert_lacks(&self, part: &str) {
        let text = self.as_ref();
        assert!(!text.contains(part), "unexpected `{part}` in\n{text}");
    }

    #[track_caller]
    fn assert_starts_with(&self, part: &str) {
        let text = self.as_ref();
        assert!(text.starts_with(part), "no leading `{part}` in\n{text}");
    }

    #[track_caller]
    fn assert_ends_with(&self, part: &str) {
        let text = self.as_ref();
        assert!(text.ends_with(part), "no trailing `{part}` in\n{text}");
    }
}

impl AssertText for str {}
