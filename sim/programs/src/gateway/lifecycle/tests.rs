//! Tests of event orderings that real time produces only by chance.

use std::os::unix::process::ExitStatusExt;

use super::*;

const NOW: SimTime = SimTime(0);

#[derive(Default)]
struct Scripted {
    status: Option<ExitStatus>,
    /// Clones of the output tails. While they are held, the output counts as not fully read.
    unread: Option<[Tail; 2]>,
}

impl Backend for Scripted {
    fn start(&mut self, _: usize, _: u32, _: &Command, _: Invocation) -> io::Result<[Tail; 2]> {
        Ok(self.unread.clone().unwrap_or_default())
    }

    fn terminate(&mut self, _: usize) {
        self.status.get_or_insert(ExitStatus::from_raw(15));
    }

    fn set_paused(&mut self, _: usize, _: bool) {}

    fn kill(&mut self, _: usize) {}

    fn exit_status(&mut self, _: usize) -> Option<ExitStatus> {
        self.status
    }

    fn is_listening(&mut self, _: usize, _: u16) -> bool {
        false
    }
}

fn start(backend: &mut Scripted) -> Lifecycle {
    let command = Command::new("job/1".to_owned(), vec!["job".into()], PathBuf::new());
    let addresses = Addresses {
        ports: vec![Vec::new()],
        ..Addresses::default()
    };
    let mut lifecycle = Lifecycle::new(vec![Some(command)], addresses, 0, PathBuf::new());
    lifecycle.begin(NOW, backend);
    lifecycle.order(0, 0, ProcessCommand::Start, NOW, backend);
    lifecycle
}

/// Whether the run failed. `None` if its exit is not reported yet.
fn has_failed(lifecycle: &mut Lifecycle, backend: &mut Scripted) -> Option<bool> {
    let mut arrivals = Vec::new();
    lifecycle.inspect(NOW, backend, &mut arrivals);
    lifecycle.report_exits(NOW, &Sockets::new(Vec::new(), Vec::new()), &mut arrivals);
    arrivals
        .pop()
        .map(|exit| matches!(exit, Arrival::Exited { failure: Some(_), .. }))
}

#[test]
fn a_stop_excuses_only_the_exit_that_follows_it() {
    for status in [None, Some(ExitStatus::from_raw(1 << 8))] {
        let mut backend = Scripted { status, unread: None };
        let mut lifecycle = start(&mut backend);
        lifecycle.order(0, 0, ProcessCommand::Stop, NOW, &mut backend);
        assert_eq!(has_failed(&mut lifecycle, &mut backend), Some(status.is_some()));
    }
}

#[test]
fn a_clean_exit_waits_for_the_last_lines() {
    let mut backend = Scripted {
        status: Some(ExitStatus::default()),
        unread: Some(Default::default()),
    };
    let mut lifecycle = start(&mut backend);
    assert_eq!(has_failed(&mut lifecycle, &mut backend), None);
    backend.unread = None;
    assert_eq!(has_failed(&mut lifecycle, &mut backend), Some(false));
}
