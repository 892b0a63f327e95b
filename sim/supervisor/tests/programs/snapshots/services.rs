//! Programs whose startup is slow enough for a snapshot. Each prints the state that it finds after its first outside
//! contact.

use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::os::unix::thread::JoinHandleExt;
use std::path::PathBuf;
use std::process::Command;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant, UNIX_EPOCH};
use std::{env, thread};

use rustix::buffer::spare_capacity;
use rustix::event::{EventfdFlags, epoll, eventfd};
use rustix::process::{child_subreaper, getpgrp, getpid, getsid, set_child_subreaper, setpgid, setsid};

pub fn run(name: &str, arguments: &[String]) {
    if name == "init" {
        return init(arguments[0] == "session");
    }
    if name != "quick" {
        (0..1_000).for_each(|_| drop(fs::metadata("/")));
    }
    match name {
        "threads" => threads(),
        "descriptors" => descriptors(),
        "memory" => memory(),
        "leader" => leader(),
        "ids" => ids(),
        "recovers" => recovers(env::var_os(&arguments[0]).map_or(arguments[0].clone().into(), PathBuf::from)),
        "reads" => {
            let text = fs::read_to_string(&arguments[0]).unwrap_or("missing".to_owned());
            contact();
            println!("{text}");
        }
        "server" => {
            let listener = TcpListener::bind("[::]:8080").unwrap();
            println!("listening");
            listener.accept().unwrap().0.write_all(b"hello").unwrap();
        }
        "client" => println!(
            "{}",
            io::read_to_string(TcpStream::connect("127.0.0.1:8080").unwrap()).unwrap()
        ),
        "clocks" => {
            let started = Instant::now();
            thread::sleep(Duration::from_millis(100));
            contact();
            thread::sleep(Duration::from_secs(2));
            println!(
                "{} {}",
                started.elapsed().as_millis(),
                UNIX_EPOCH.elapsed().unwrap().as_millis()
            );
        }
        "datagrams" => datagrams(),
        "ticks" => ticks(),
        "locks" => {
            let file = File::create(env::temp_dir().join("lock")).unwrap();
            file.try_lock().unwrap();
            contact();
        }
        "shares" => {
            map(4_096, libc::MAP_SHARED);
            contact();
        }
        "large" => {
            map(8 << 20, libc::MAP_PRIVATE).fill(1);
            contact();
        }
        "quick" => contact(),
        _ => panic!("there is no service {name}"),
    }
}

/// Starts a service in its own process group, as tini does, or in its own session, as dumb-init does.
fn init(has_session: bool) {
    set_child_subreaper(Some(getpid())).unwrap();
    let mut service = Command::new(env::current_exe().unwrap());
    let detach = move || {
        if has_session {
            setsid().map(drop)
        } else {
            setpgid(None, None)
        }
    };
    unsafe { service.pre_exec(move || Ok(detach()?)) };
    assert!(service.args(["--service", "leader"]).status().unwrap().success());
    println!(", subreaper {}", child_subreaper().unwrap().is_some());
}

/// Signals its own process group, which must contain its worker but not its parent.
fn leader() {
    let mut worker = Command::new("sleep").arg("100").spawn().unwrap();
    // Give the parent time to close the socket through which `Command` reports errors.
    thread::sleep(Duration::from_millis(1));
    contact();
    unsafe {
        libc::signal(libc::SIGTERM, libc::SIG_IGN);
        libc::kill(0, libc::SIGTERM);
    }
    print!(
        "group {}, session {}, worker {:?}",
        getpgrp() == getpid(),
        getsid(None) == Ok(getpid()),
        worker.wait().unwrap().signal()
    );
}

/// Holds a UDP socket, while another thread holds a netlink socket as a name lookup would.
fn datagrams() {
    let metrics = UdpSocket::bind("127.0.0.1:0").unwrap();
    let netlink = unsafe { libc::socket(libc::AF_NETLINK, libc::SOCK_RAW, libc::NETLINK_ROUTE) };
    let lookup = thread::spawn(move || {
        thread::sleep(Duration::from_millis(1));
        assert_eq!(unsafe { libc::close(netlink) }, 0);
    });
    contact();
    lookup.join().unwrap();
    println!("{}", metrics.local_addr().unwrap().is_ipv4());
}

fn contact() {
    fs::metadata(env::var("STATE").unwrap()).unwrap();
}

fn map(length: usize, flags: i32) -> &'static mut [u8] {
    let protection = libc::PROT_READ | libc::PROT_WRITE;
    unsafe {
        let address = libc::mmap(null_mut(), length, protection, flags | libc::MAP_ANONYMOUS, -1, 0);
        std::slice::from_raw_parts_mut(address.cast(), length)
    }
}

fn random() -> u64 {
    let mut bytes = [0; 8];
    File::open("/dev/urandom").unwrap().read_exact(&mut bytes).unwrap();
    u64::from_le_bytes(bytes)
}

fn threads() {
    static SIGNALS: AtomicU32 = AtomicU32::new(0);
    extern "C" fn count(_: i32) {
        SIGNALS.fetch_add(1, Ordering::Relaxed);
    }
    unsafe { libc::signal(libc::SIGUSR1, count as *const () as usize) };
    let started = Instant::now();
    let sleeper = thread::spawn(move || {
        thread::sleep(Duration::from_secs(3));
        started.elapsed().as_millis()
    });
    let (sender, receiver) = mpsc::channel();
    let waiter = thread::spawn(move || unsafe {
        // An error-checking mutex stores its owner's thread id, and only that thread can unlock it.
        let mut attributes = std::mem::zeroed();
        libc::pthread_mutexattr_settype(&raw mut attributes, libc::PTHREAD_MUTEX_ERRORCHECK);
        let mut mutex = std::mem::zeroed();
        libc::pthread_mutex_init(&raw mut mutex, &raw const attributes);
        libc::pthread_mutex_lock(&raw mut mutex);
        let id = rustix::thread::gettid().as_raw_pid();
        receiver.recv().unwrap();
        id == rustix::thread::gettid().as_raw_pid() && libc::pthread_mutex_unlock(&raw mut mutex) == 0
    });
    thread::sleep(Duration::from_millis(100));
    contact();
    unsafe { libc::pthread_kill(waiter.as_pthread_t() as _, libc::SIGUSR1) };
    sender.send(()).unwrap();
    let is_same = waiter.join().unwrap();
    println!(
        "same thread {is_same}, {SIGNALS:?} signal, slept {} ms",
        sleeper.join().unwrap()
    );
}

fn descriptors() {
    let (reader, mut writer) = io::pipe().unwrap();
    writer.write_all(b"pi").unwrap();
    let (mut near, far) = UnixStream::pair().unwrap();
    near.write_all(b"pa").unwrap();
    let path = env::temp_dir().join("file");
    let mut file = File::create(&path).unwrap();
    let mut copy = file.try_clone().unwrap();
    file.write_all(b"fi").unwrap();
    let mut deleted = tempfile::tempfile().unwrap();
    deleted.write_all(b"deleted").unwrap();
    let event = eventfd(5, EventfdFlags::NONBLOCK).unwrap();
    let poller = epoll::create(epoll::CreateFlags::CLOEXEC).unwrap();
    epoll::add(
        &poller,
        &event,
        epoll::EventData::new_u64(1 << 40),
        epoll::EventFlags::IN,
    )
    .unwrap();
    print!("early ");
    io::stdout().flush().unwrap();

    contact();
    writer.write_all(b"pe").unwrap();
    near.write_all(b"ir").unwrap();
    drop((writer, near));
    copy.write_all(b"l").unwrap();
    file.write_all(b"e").unwrap();
    deleted.rewind().unwrap();
    let texts = [
        io::read_to_string(reader),
        io::read_to_string(far),
        fs::read_to_string(path),
        io::read_to_string(deleted),
    ];
    let mut events = Vec::with_capacity(1);
    epoll::wait(&poller, spare_capacity(&mut events), None).unwrap();
    let mut count = [0; 8];
    rustix::io::read(&event, &mut count).unwrap();
    let again = rustix::io::read(&event, &mut count).unwrap_err().kind();
    let data = events[0].data;
    println!(
        "{} {:x} {} {again:?}",
        texts.map(Result::unwrap).join(" "),
        data.u64(),
        count[0]
    );
}

fn memory() {
    let [dropped, hidden] = [(); 2].map(|()| map(4_096, libc::MAP_PRIVATE));
    dropped.fill(7);
    hidden.fill(8);
    unsafe { libc::mprotect(hidden.as_mut_ptr().cast(), 4_096, libc::PROT_NONE) };
    let heap_end = || unsafe { libc::syscall(libc::SYS_brk, 0_u64) };
    let end_before = heap_end();

    contact();
    let has_same_heap = heap_end() == end_before;
    unsafe {
        libc::madvise(dropped.as_mut_ptr().cast(), 4_096, libc::MADV_DONTNEED);
        libc::mprotect(hidden.as_mut_ptr().cast(), 4_096, libc::PROT_READ);
    }
    #[inline(never)]
    fn grow_stack() -> u8 {
        std::hint::black_box(&[std::hint::black_box(9); 1 << 20])[0]
    }
    println!("{} {} {} {has_same_heap}", dropped[0], hidden[0], grow_stack());
}

/// Prints four ids from before the first contact, and one from after it.
fn ids() {
    let port = TcpListener::bind("0.0.0.0:0").unwrap().local_addr().unwrap().port();
    let early = format!(
        "{} {} {} {port}",
        random(),
        std::process::id(),
        UNIX_EPOCH.elapsed().unwrap().as_secs()
    );
    contact();
    println!("{early} {}", random());
}

/// Counts its restarts on disk. It probes for that state with `chdir`, which trials do not otherwise trap.
fn recovers(folder: PathBuf) {
    let has_state = env::set_current_dir(folder.join("lives")).is_ok();
    let earlier = if has_state {
        fs::read_dir(".").unwrap().count()
    } else {
        0
    };
    fs::create_dir_all(folder.join(format!("lives/{earlier}"))).unwrap();
    contact();
    println!("{earlier}");
}

/// Prints how often it woke in a second, and when it saw an event that came after 1,000 ms.
fn ticks() {
    contact();
    let (reader, mut writer) = io::pipe().unwrap();
    let poller = epoll::create(epoll::CreateFlags::empty()).unwrap();
    epoll::add(&poller, &reader, epoll::EventData::new_u64(0), epoll::EventFlags::IN).unwrap();
    let started = Instant::now();
    thread::spawn(move || {
        thread::sleep(Duration::from_secs(1));
        writer.write_all(b"!")
    });
    let mut event = libc::epoll_event { events: 0, u64: 0 };
    let waits = std::iter::repeat_with(|| unsafe { libc::epoll_wait(poller.as_raw_fd(), &raw mut event, 1, 1) });
    println!(
        "{} {}",
        waits.take_while(|ready| *ready == 0).count(),
        started.elapsed().as_millis()
    );
}
