//! The programs. They print what they saw, with times in whole seconds since their start.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::mem::zeroed;
use std::net::{Shutdown, TcpListener, TcpStream, UdpSocket};
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Condvar, LazyLock, Mutex};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use crate::arch;

static START: LazyLock<Instant> = LazyLock::new(Instant::now);
static SIGNALS: AtomicU32 = AtomicU32::new(0);

fn now() -> u64 {
    START.elapsed().as_secs()
}

fn unix_seconds(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs()
}

fn sleep(seconds: u64) {
    thread::sleep(Duration::from_secs(seconds));
}

fn after(seconds: u64, work: impl FnOnce() + Send + 'static) -> thread::JoinHandle<()> {
    thread::spawn(move || {
        sleep(seconds);
        work();
    })
}

fn timespec(tv_sec: i64) -> libc::timespec {
    libc::timespec { tv_sec, tv_nsec: 0 }
}

fn timer_setting(first: i64, interval: i64) -> libc::itimerspec {
    libc::itimerspec {
        it_interval: timespec(interval),
        it_value: timespec(first),
    }
}

fn readable(fd: i32, revents: i16) -> libc::pollfd {
    let events = libc::POLLIN;
    libc::pollfd { fd, events, revents }
}

/// Runs `work` in a child process, which exits with its result.
fn fork(work: impl FnOnce() -> i32) -> i32 {
    match unsafe { libc::fork() } {
        0 => unsafe { libc::_exit(work()) },
        child => child,
    }
}

fn wait(child: i32) -> ExitStatus {
    let mut status = 0;
    assert_eq!(unsafe { libc::waitpid(child, &raw mut status, 0) }, child);
    ExitStatus::from_raw(status)
}

fn count_signals(signal: i32, flags: i32) {
    extern "C" fn count(_: i32) {
        SIGNALS.fetch_add(1, Ordering::Relaxed);
    }
    let mut action: libc::sigaction = unsafe { zeroed() };
    (action.sa_sigaction, action.sa_flags) = (count as *const () as usize, flags);
    unsafe { libc::sigaction(signal, &raw const action, null_mut()) };
}

fn block(signal: i32) -> libc::sigset_t {
    unsafe {
        let mut set = zeroed();
        libc::sigaddset(&raw mut set, signal);
        libc::sigprocmask(libc::SIG_BLOCK, &raw const set, null_mut());
        set
    }
}

/// Waits until a descriptor is readable, and returns the result of `epoll_wait`.
fn epoll(fd: i32, timeout_millis: i32) -> i32 {
    let mut event = libc::epoll_event {
        events: libc::EPOLLIN as u32,
        u64: 0,
    };
    unsafe {
        let epoll = libc::epoll_create1(0);
        libc::epoll_ctl(epoll, libc::EPOLL_CTL_ADD, fd, &raw mut event);
        libc::epoll_wait(epoll, &raw mut event, 1, timeout_millis)
    }
}

pub fn run(name: &str, arguments: &[String]) {
    LazyLock::force(&START);
    macro_rules! programs {
        ($($program:ident)+) => {
            match name {
                $(stringify!($program) => $program(),)+
                "looks-up" => looks_up(arguments),
                "connects" => connects(arguments),
                "sends-datagrams" => sends_datagrams(&arguments[0]),
                "probes" => probes(arguments[0].parse().unwrap()),
                "shares-memory" => shares_memory(arguments[0].parse().unwrap()),
                "copies" => print!("{}", fs::read_to_string(&arguments[0]).unwrap()),
                _ => crate::linux::run(name),
            }
        };
    }
    programs!(
        uses_ids
        sleeps spins ticks condvar race pipe polls spins_on_poll tcp receive_all fifo alarm timerfd posix_timer signalfd restart
        handles_sigterm locks shared_futex children stopped_child exec_from_thread main_exits_first file_times host random
        file_changes folder_changes stores caches
        copied_timerfd cpu_time status
        random_device
        spin_waits counting_spin_wait parked_phase long_spin_wait computes abandons_a_loop
        crashes busy unsupported
    );
}

fn sleeps() {
    let raw = || {
        let mut time = timespec(0);
        unsafe { libc::syscall(libc::SYS_clock_gettime, libc::CLOCK_MONOTONIC, &raw mut time) };
        time.tv_sec
    };
    let counter = || arch::read_counter() / 1_000_000_000;
    let before = (raw(), counter());
    sleep(3_600);
    let wall = unix_seconds(SystemTime::now());
    assert_eq!(unsafe { libc::time(null_mut()) } as u64, wall);
    println!(
        "slept until {}, wall {wall}, raw {}, counter {}",
        now(),
        raw() - before.0,
        counter() - before.1
    );
}

fn spins() {
    static IS_SET: AtomicBool = AtomicBool::new(false);
    while now() < 2 {}
    print!("spun until {}", now());
    after(2, || IS_SET.store(true, Ordering::Relaxed));
    while !IS_SET.load(Ordering::Relaxed) {
        thread::yield_now();
    }
    println!(", yielded until {}", now());
}

fn ticks() {
    for _ in 0..3 {
        sleep(2);
        print!(
            "{}/{} ",
            (START.elapsed().as_secs_f64() + 0.1) as u64,
            unix_seconds(SystemTime::now() + Duration::from_millis(100))
        );
    }
}

fn condvar() {
    static IS_SET: (Mutex<bool>, Condvar) = (Mutex::new(false), Condvar::new());
    let setter = after(7, || {
        *IS_SET.0.lock().unwrap() = true;
        IS_SET.1.notify_all();
        sleep(2);
    });
    let waited = IS_SET
        .1
        .wait_timeout_while(IS_SET.0.lock().unwrap(), Duration::from_secs(5), |is_set| !*is_set);
    print!("timed out at {}", now());
    drop(IS_SET.1.wait_while(waited.unwrap().0, |is_set| !*is_set));
    print!(", woken at {}", now());
    setter.join().unwrap();
    println!(", joined at {}", now());
}

fn race() {
    let order = Mutex::new(String::new());
    thread::scope(|scope| {
        for letter in ['a', 'b', 'c'] {
            let order = &order;
            scope.spawn(move || {
                for _ in 0..5 {
                    order.lock().unwrap().push(letter);
                    thread::yield_now();
                }
            });
        }
    });
    println!("{}", order.lock().unwrap());
}

/// Makes a single write that is far larger than the pipe's buffer.
fn pipe() {
    let (mut reader, mut writer) = io::pipe().unwrap();
    let sent: Vec<u8> = (0..3_000_000_u32).map(|index| (index % 251) as u8).collect();
    let child = fork(|| i32::from(writer.write(&sent).unwrap() != sent.len()));
    drop(writer);
    sleep(4);
    let mut received = Vec::new();
    reader.read_to_end(&mut received).unwrap();
    assert!(received == sent && wait(child).success());
    println!("read {} bytes at {}", received.len(), now());
}

fn spins_on_poll() {
    let (reader, mut writer) = UnixStream::pair().unwrap();
    after(5, move || writer.write_all(b"x").unwrap());
    let mut entry = readable(reader.as_raw_fd(), 0);
    let mut is_empty = || unsafe { libc::poll(&raw mut entry, 1, 0) } == 0;
    let before = Instant::now();
    assert!(is_empty() && before.elapsed() < Duration::from_micros(50));
    let iterations = std::iter::repeat_with(is_empty)
        .take_while(|is_empty| *is_empty)
        .count();
    assert!(iterations < 3_000, "{iterations}");
    println!("ready at {}", now());
}

fn polls() {
    let (mut reader, mut writer) = UnixStream::pair().unwrap();
    let fd = reader.as_raw_fd();
    after(3, move || {
        writer.write_all(b"x").unwrap();
        sleep(100);
    });
    let mut entry = readable(fd, -1);
    print!("poll {} at {}", unsafe { libc::poll(&raw mut entry, 1, 2_000) }, now());
    assert_eq!(entry.revents, 0);
    let mut timeout = libc::timeval {
        tv_sec: 9,
        tv_usec: 500_000,
    };
    let count = unsafe {
        let mut set = zeroed();
        libc::FD_SET(fd, &raw mut set);
        libc::select(fd + 1, &raw mut set, null_mut(), null_mut(), &raw mut timeout)
    };
    print!(", select {count} at {} with {} left", now(), timeout.tv_sec);
    print!(", epoll {} at {}", epoll(fd, 4_000), now());
    reader.read_exact(&mut [0]).unwrap();
    println!(", epoll {} at {}", epoll(fd, 4_000), now());
}

fn tcp() {
    let listener = TcpListener::bind("0.0.0.0:8080").unwrap();
    let mut client = TcpStream::connect("localhost:8080").unwrap();
    let (mut server, peer) = listener.accept().unwrap();
    assert_eq!(
        (peer, client.peer_addr().unwrap().port()),
        (client.local_addr().unwrap(), 8080)
    );
    client.set_nodelay(true).unwrap();
    client.set_read_timeout(Some(Duration::from_secs(2))).unwrap();
    assert_eq!(client.read(&mut [0]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
    print!("peer {}, timed out at {}", peer.ip(), now());
    thread::spawn(move || io::copy(&mut server.try_clone().unwrap(), &mut server).unwrap());
    let mut sender = client.try_clone().unwrap();
    thread::spawn(move || {
        sender.write_all(&vec![7; 2_000_000]).unwrap();
        sender.shutdown(Shutdown::Write).unwrap();
    });
    print!(", echoed {} bytes", client.read_to_end(&mut Vec::new()).unwrap());
    drop(listener);
    println!(", then {:?}", TcpStream::connect("127.0.0.1:8080").unwrap_err().kind());
}

fn receive_all() {
    let (reader, mut writer) = UnixStream::pair().unwrap();
    writer.write_all(b"abc").unwrap();
    after(3, move || writer.write_all(b"defgh").unwrap());
    let mut buffer = [0_u8; 6];
    let count = unsafe { libc::recv(reader.as_raw_fd(), buffer.as_mut_ptr().cast(), 6, libc::MSG_WAITALL) };
    assert_eq!(&buffer, b"abcdef");
    println!("received {count} bytes at {}", now());
}

fn fifo() {
    unsafe { libc::mkfifo(c"fifo".as_ptr(), 0o600) };
    fork(|| fs::write("fifo", "hello").map_or(1, |()| 0));
    sleep(2);
    println!("read `{}` at {}", fs::read_to_string("fifo").unwrap(), now());
}

fn alarm() {
    count_signals(libc::SIGALRM, 0);
    let mut left = timespec(0);
    let time = libc::timespec {
        tv_sec: 10,
        tv_nsec: 500_000_000,
    };
    unsafe { libc::alarm(2) };
    assert_eq!(unsafe { libc::nanosleep(&raw const time, &raw mut left) }, -1);
    assert_eq!(io::Error::last_os_error().kind(), io::ErrorKind::Interrupted);
    print!("sleep failed with EINTR at {}, {} left", now(), left.tv_sec);
    let second = libc::timeval { tv_sec: 1, tv_usec: 0 };
    let setting = libc::itimerval {
        it_interval: second,
        it_value: second,
    };
    unsafe { libc::setitimer(libc::ITIMER_REAL, &raw const setting, null_mut()) };
    thread::sleep(Duration::from_millis(3_500));
    println!(", {} ticks by {}", SIGNALS.load(Ordering::Relaxed) - 1, now());
}

fn timerfd() {
    let mut timer = unsafe { File::from_raw_fd(libc::timerfd_create(libc::CLOCK_MONOTONIC, 0)) };
    let setting = timer_setting(2, 1);
    unsafe { libc::timerfd_settime(timer.as_raw_fd(), 0, &raw const setting, null_mut()) };
    let mut ticks = || {
        let mut count = [0; 8];
        timer.read_exact(&mut count).unwrap();
        u64::from_le_bytes(count)
    };
    print!("{} at {}", ticks(), now());
    thread::sleep(Duration::from_millis(3_500));
    println!(", {} at {}", ticks(), now());
}

fn posix_timer() {
    let set = block(libc::SIGRTMIN());
    unsafe {
        let (mut event, mut timer, mut info): (libc::sigevent, _, libc::siginfo_t) = (zeroed(), null_mut(), zeroed());
        (event.sigev_notify, event.sigev_signo) = (libc::SIGEV_SIGNAL, libc::SIGRTMIN());
        event.sigev_value.sival_ptr = 7 as _;
        libc::timer_create(libc::CLOCK_MONOTONIC, &raw mut event, &raw mut timer);
        libc::timer_settime(timer, 0, &timer_setting(4, 0), null_mut());
        assert_eq!(
            libc::sigtimedwait(&raw const set, &raw mut info, null()),
            libc::SIGRTMIN()
        );
        print!("signal with value {} at {}", info.si_value().sival_ptr as usize, now());
        assert_eq!(libc::sigtimedwait(&raw const set, null_mut(), &timespec(2)), -1);
    }
    println!(", none by {}", now());
}

fn signalfd() {
    let mut signals = unsafe { File::from_raw_fd(libc::signalfd(-1, &block(libc::SIGUSR1), 0)) };
    fork(|| {
        sleep(3);
        unsafe { libc::kill(libc::getppid(), libc::SIGUSR1) };
        sleep(100);
        0
    });
    assert_eq!(epoll(signals.as_raw_fd(), -1), 1);
    let mut info = [0; 128];
    signals.read_exact(&mut info).unwrap();
    println!("signal {} at {}", info[0], now());
}

fn restart() {
    count_signals(libc::SIGALRM, libc::SA_RESTART);
    let (mut reader, mut writer) = io::pipe().unwrap();
    after(3, move || writer.write_all(b"x").unwrap());
    unsafe { libc::alarm(1) };
    let count = reader.read(&mut [0; 8]).unwrap();
    assert_eq!(SIGNALS.load(Ordering::Relaxed), 1);
    println!("read restarted and got {count} byte at {}", now());
}

fn handles_sigterm() {
    count_signals(libc::SIGTERM, 0);
    for _ in 0..3 {
        thread::spawn(|| {
            loop {
                thread::sleep(Duration::from_millis(100))
            }
        });
    }
    unsafe { libc::pause() };
    println!("interrupted at {}", now());
}

fn locks() {
    let lock_range = |file: &File| {
        let mut range: libc::flock = unsafe { zeroed() };
        range.l_type = libc::F_WRLCK as i16;
        assert_eq!(
            unsafe { libc::fcntl(file.as_raw_fd(), libc::F_SETLKW, &raw const range) },
            0
        );
    };
    fork(|| {
        let (whole, range) = (File::create("whole").unwrap(), File::create("range").unwrap());
        whole.lock().unwrap();
        lock_range(&range);
        sleep(3);
        drop(whole);
        sleep(3);
        0
    });
    sleep(1);
    File::create("whole").unwrap().lock().unwrap();
    print!("flock at {}", now());
    lock_range(&File::create("range").unwrap());
    println!(", fcntl at {}", now());
}

fn shared_futex() {
    unsafe {
        let (protection, flags) = (
            libc::PROT_READ | libc::PROT_WRITE,
            libc::MAP_SHARED | libc::MAP_ANONYMOUS,
        );
        let semaphore = libc::mmap(null_mut(), 4096, protection, flags, -1, 0).cast();
        libc::sem_init(semaphore, 1, 0);
        fork(|| {
            sleep(4);
            libc::sem_post(semaphore);
            sleep(100);
            0
        });
        libc::sem_wait(semaphore);
    }
    println!("posted at {}", now());
}

fn children() {
    let child = fork(|| {
        sleep(2);
        7
    });
    print!("exited with {} at {}", wait(child).code().unwrap(), now());
    let mut child = Command::new("sleep").arg("100").spawn().unwrap();
    sleep(1);
    child.kill().unwrap();
    print!(", killed by {} at {}", child.wait().unwrap().signal().unwrap(), now());
    let output = Command::new("sh")
        .args(["-c", "sleep 5; date +%s | cat"])
        .output()
        .unwrap();
    println!(", `sh` printed {}", String::from_utf8_lossy(&output.stdout));
}

fn stopped_child() {
    let child = fork(|| {
        sleep(2);
        0
    });
    sleep(1);
    unsafe { libc::kill(child, libc::SIGSTOP) };
    after(9, move || _ = unsafe { libc::kill(child, libc::SIGCONT) });
    wait(child);
    println!("the child ended at {}", now());
}

fn exec_from_thread() {
    after(100, || ());
    let executable = std::env::current_exe().unwrap();
    after(1, || {
        panic!("{}", Command::new(executable).args(["--program", "sleeps"]).exec())
    });
    sleep(100);
}

fn main_exits_first() {
    after(2, || {
        println!("the last thread ended at {}", now());
        std::process::exit(0);
    });
    unsafe { libc::syscall(libc::SYS_exit, 0) };
}

fn file_times() {
    let mut file = File::create("file").unwrap();
    sleep(5);
    file.write_all(b"x").unwrap();
    sleep(5);
    println!(
        "modified at {}",
        unix_seconds(fs::metadata("file").unwrap().modified().unwrap())
    );
}

fn host() {
    let mut name = [0_u8; 64];
    unsafe { libc::gethostname(name.as_mut_ptr().cast(), name.len()) };
    println!(
        "{} core, load {}, host {}, rdrand {}",
        thread::available_parallelism().unwrap(),
        &fs::read_to_string("/proc/loadavg").unwrap()[..4],
        String::from_utf8_lossy(&name).trim_end_matches('\0'),
        arch::sees_random_instruction(),
    );
}

fn random() {
    let (mut from_call, mut from_device) = ([0_u8; 8], [0; 8]);
    unsafe { libc::getrandom(from_call.as_mut_ptr().cast(), 8, 0) };
    File::open("/dev/urandom")
        .unwrap()
        .read_exact(&mut from_device)
        .unwrap();
    let at_start = unsafe { *(libc::getauxval(libc::AT_RANDOM) as *const [u8; 8]) };
    let [first, second, third] = [from_call, from_device, at_start].map(u64::from_le_bytes);
    println!("{first} {second} {third} {:p}", Box::new(0));
}

/// Applies one change each second, and prints the file's mtime and ctime after each.
fn print_times(path: &str, changes: &[&dyn Fn()]) {
    for change in changes {
        sleep(1);
        change();
        let file = fs::metadata(path).unwrap();
        let by_descriptor = rustix::fs::fstat(File::open(path).unwrap()).unwrap();
        for other in [by_descriptor, rustix::fs::stat(path).unwrap()] {
            assert_eq!((other.st_mtime, other.st_ctime), (file.mtime(), file.ctime()));
        }
        print!("{}/{} ", file.mtime() - 1_700_000_000, file.ctime() - 1_700_000_000);
    }
}

fn file_changes() {
    let file = File::create("file").unwrap();
    let future = SystemTime::UNIX_EPOCH + Duration::from_secs(2_100_000_000);
    print_times(
        "file",
        &[
            &|| file.write_all_at(b"x", 0).unwrap(),
            &|| file.set_permissions(PermissionsExt::from_mode(0o600)).unwrap(),
            &|| file.set_len(0).unwrap(),
            &|| file.set_modified(future).unwrap(),
            &|| assert_eq!(unsafe { libc::utimes(c"file".as_ptr(), null()) }, 0),
            &|| fs::hard_link("file", "link").unwrap(),
            &|| drop(fs::read("file").unwrap()),
        ],
    );
    assert_eq!(
        file.metadata().unwrap().created().map_or(1_700_000_000, unix_seconds),
        1_700_000_000
    );
}

fn folder_changes() {
    print_times(
        "folder",
        &[
            &|| fs::create_dir("folder").unwrap(),
            &|| fs::write("folder/file", "new").unwrap(),
            &|| fs::write("folder/file", "again").unwrap(),
            &|| fs::rename("folder/file", "file").unwrap(),
            &|| assert!(fs::remove_file("folder/file").is_err()),
            &|| std::os::unix::fs::symlink("nowhere", "folder/link").unwrap(),
            &|| fs::remove_file("folder/link").unwrap(),
        ],
    );
}

fn store_in(folder: &str) {
    fs::create_dir(folder).unwrap();
    let path = format!("{folder}/rows");
    let file = File::create(&path).unwrap();
    sleep(2);
    file.write_all_at(b"row", 0).unwrap();
    sleep(1);
    file.sync_data().unwrap();
    fs::read(path).unwrap();
}

fn stores() {
    store_in("data");
}

/// Writes a log and a temporary file, and saves its data only after SIGTERM.
fn caches() {
    count_signals(libc::SIGTERM, 0);
    fs::create_dir("logs").unwrap();
    fs::write("logs/log", "started").unwrap();
    store_in("tmp");
    unsafe { libc::pause() };
    store_in("data");
}

fn copied_timerfd() {
    let create = || unsafe { File::from_raw_fd(libc::timerfd_create(libc::CLOCK_MONOTONIC, 0)) };
    let arm = |timer: &File| {
        let setting = timer_setting(2, 0);
        unsafe { libc::timerfd_settime(timer.as_raw_fd(), 0, &raw const setting, null_mut()) }
    };
    let original = create();
    arm(&original);
    let mut copy = original.try_clone().unwrap();
    drop(original);
    let same_number = create();
    copy.read_exact(&mut [0; 8]).unwrap();
    print!("the copy at {}", now());
    assert!(wait(fork(|| arm(&copy))).success());
    copy.read_exact(&mut [0; 8]).unwrap();
    println!(
        ", armed by a child at {}, another {}",
        now(),
        epoll(same_number.as_raw_fd(), 0)
    );
}

fn cpu_time() {
    let mut time = timespec(0);
    sleep(5);
    unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) };
    print!("{} s at {}", time.tv_sec, now());
    while time.tv_sec < 2 {
        unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &raw mut time) };
    }
    thread::sleep(Duration::from_millis(1_500));
    unsafe { libc::syscall(libc::SYS_clock_gettime, libc::CLOCK_PROCESS_CPUTIME_ID, &raw mut time) };
    println!(", {} s at {}", time.tv_sec, now());
}

fn status() {
    after(1, || ());
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let field = |name| {
        status
            .split_whitespace()
            .skip_while(|word| *word != name)
            .nth(1)
            .unwrap()
    };
    assert_eq!(field("Uid:"), unsafe { libc::getuid() }.to_string());
    println!("{} threads, tracer {}", field("Threads:"), field("TracerPid:"));
}

/// A server is killed, and its successor replaces the shared memory that it left behind, as PostgreSQL does. `tag` is
/// both the key and the size of the System V segment, and part of the POSIX object's name.
fn shares_memory(tag: i32) {
    let name = std::ffi::CString::new(format!("/trial-test-{tag}")).unwrap();
    let segment = |flags| unsafe { libc::shmget(tag, tag as usize, flags) };
    let create = || {
        let object = unsafe { libc::shm_open(name.as_ptr(), libc::O_CREAT | libc::O_EXCL | libc::O_RDWR, 0o600) };
        [segment(libc::IPC_CREAT | libc::IPC_EXCL | 0o600), object].map(|result| result >= 0)
    };
    let server = fork(|| unsafe {
        assert_eq!(create(), [true; 2]);
        libc::shmat(segment(0), null(), 0);
        libc::pause()
    });
    sleep(2);
    unsafe { libc::kill(server, libc::SIGKILL) };
    assert_eq!(wait(server).signal(), Some(libc::SIGKILL));
    assert_eq!(create(), [false; 2]);
    assert_eq!(unsafe { libc::shmctl(segment(0), libc::IPC_RMID, null_mut()) }, 0);
    assert_eq!(unsafe { libc::shm_unlink(name.as_ptr()) }, 0);
    println!("{:?}", create());
}

/// Calls the constructor and `operator()` of C++'s `std::random_device`.
fn random_device() {
    type Method = unsafe extern "C" fn(*mut u64, *const usize) -> u32;
    let mut device = [0_u64; 1_024];
    // The layout of a `std::string`: pointer, length and capacity.
    let token = [c"default".as_ptr() as usize, 7, 7, 0];
    let mut call = |name: &std::ffi::CStr| unsafe {
        let method = libc::dlsym(libc::dlopen(c"libstdc++.so.6".as_ptr(), libc::RTLD_NOW), name.as_ptr());
        assert!(
            !method.is_null(),
            "libstdc++, which comes with the C compiler, is missing"
        );
        std::mem::transmute::<*mut libc::c_void, Method>(method)(device.as_mut_ptr(), token.as_ptr())
    };
    call(c"_ZNSt13random_device7_M_initERKNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEE");
    println!("{}", call(c"_ZNSt13random_device9_M_getvalEv"));
}

/// Calls `step` in a loop until another thread, which sleeps first, has run.
fn spin_until_set(mut step: impl FnMut()) {
    let is_set = AtomicBool::new(false);
    let before = Instant::now();
    thread::scope(|scope| {
        scope.spawn(|| {
            thread::sleep(Duration::from_millis(10));
            is_set.store(true, Ordering::Relaxed);
        });
        while !is_set.load(Ordering::Relaxed) {
            step();
        }
    });
    print!("{} ", before.elapsed().as_millis() / 5 * 5);
}

fn spin_waits() {
    spin_until_set(|| ());
    spin_until_set(|| _ = arch::read_counter());
    count_signals(libc::SIGALRM, 0);
    unsafe { libc::alarm(1) };
    thread::sleep(Duration::from_millis(990));
    #[expect(clippy::missing_spin_loop, reason = "programs also spin without a hint")]
    while SIGNALS.load(Ordering::Relaxed) == 0 {}
    println!("ms, signal at {}", now());
}

fn counting_spin_wait() {
    let mut iterations = 0_u64;
    spin_until_set(|| {
        iterations = std::hint::black_box(iterations + 1);
        std::hint::spin_loop();
    });
}

/// Prints at how many different points of its loop a spinning thread was preempted, over two runs of the loop.
fn parked_phase() {
    static PHASE: AtomicU32 = AtomicU32::new(0);
    let mut phases = std::collections::BTreeSet::new();
    for _ in 0..2 {
        let is_done = AtomicBool::new(false);
        thread::scope(|scope| {
            let observer = scope.spawn(|| {
                thread::sleep(Duration::from_millis(1));
                let phase = PHASE.load(Ordering::Relaxed);
                is_done.store(true, Ordering::Relaxed);
                phase
            });
            let mut iterations = 0_u64;
            while !is_done.load(Ordering::Relaxed) {
                iterations = std::hint::black_box(iterations + 1);
                PHASE.store(1, Ordering::Relaxed);
                std::hint::spin_loop();
                PHASE.store(2, Ordering::Relaxed);
                std::hint::spin_loop();
                PHASE.store(3, Ordering::Relaxed);
                std::hint::spin_loop();
            }
            phases.insert(observer.join().unwrap());
        });
    }
    println!("{}", phases.len());
}

/// A spin wait that the supervisor cannot distinguish from a computation.
fn long_spin_wait() {
    let mut iterations = 0_u64;
    spin_until_set(|| iterations = std::hint::black_box(iterations + 1));
}

/// Loops whose general registers never change, but which end by themselves.
fn computes() {
    after(100, || ());
    sleep(1);
    let mut counter = Box::new(100_000_000_u64);
    let before = Instant::now();
    arch::count_down_in_memory(&mut counter);
    arch::count_in_float_register(1e8);
    println!("{:?}", before.elapsed());
}

fn abandons_a_loop() {
    thread::spawn(busy);
    thread::sleep(Duration::from_millis(3_700));
}

fn crashes() {
    unsafe { libc::setrlimit(libc::RLIMIT_CORE, &zeroed()) };
    after(1, || std::process::abort());
    sleep(100);
}

fn busy() {
    let spin = || {
        sleep(3);
        while SIGNALS.load(Ordering::Relaxed) == 0 {
            std::hint::spin_loop();
        }
    };
    thread::Builder::new()
        .name("spinner".to_owned())
        .spawn(spin)
        .unwrap()
        .join()
        .unwrap();
}

fn unsupported() {
    assert_eq!(unsafe { libc::msgget(libc::IPC_PRIVATE, 0o600) }, -1);
    println!("{:?}", io::Error::last_os_error().kind());
}

/// Makes the calls of musl's `getaddrinfo`, and prints the code and the address of each response.
fn looks_up(names: &[String]) {
    UdpSocket::bind("127.0.0.1:0")
        .unwrap()
        .connect("127.0.0.1:65535")
        .unwrap();
    let configuration = fs::read_to_string("/etc/resolv.conf").unwrap();
    let server = format!("{}:53", configuration.split_whitespace().nth(1).unwrap());
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_nonblocking(true).unwrap();
    let mut watched = readable(socket.as_raw_fd(), 0);
    socket.send_to(b"malformed", &server).unwrap();
    assert_eq!(unsafe { libc::poll(&raw mut watched, 1, 5_000) }, 0);
    let query = |name: &str| {
        let header = [0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, name.len() as u8];
        [&header, name.as_bytes(), &[0, 0, 1, 0, 1]].concat()
    };
    for name in names {
        socket.send_to(&query(name), &server).unwrap();
    }
    let mut response = [0; 512];
    for name in names {
        assert_eq!(unsafe { libc::poll(&raw mut watched, 1, 5_000) }, 1);
        let (size, sender) = socket.recv_from(&mut response).unwrap();
        assert_eq!(sender.to_string(), server);
        print!(
            "{} {:?}, ",
            response[3] & 0xf,
            response[query(name).len()..size].last_chunk::<4>()
        );
    }
    println!("{:?} at {}", socket.recv(&mut response).unwrap_err().kind(), now());
}

fn connects(destinations: &[String]) {
    let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
    let errors = [
        TcpStream::connect(&destinations[0]).unwrap_err(),
        UnixStream::connect(&destinations[1]).unwrap_err(),
        udp.send_to(b"x", &destinations[2]).unwrap_err(),
    ];
    errors.iter().for_each(|error| print!("{:?} ", error.kind()));
    let address: std::net::SocketAddr = destinations[2].parse().unwrap();
    let (slices, flags) = (
        [io::IoSlice::new(b"x")],
        rustix::net::SendFlags::DONTWAIT | rustix::net::SendFlags::NOSIGNAL,
    );
    println!(
        "{}",
        rustix::net::sendmsg_addr(&udp, &address, &slices, &mut Default::default(), flags).is_err()
    );
}

/// Prints the error of sending a datagram to `path` with each call that takes a destination, and then that of sending
/// to a full socket.
fn sends_datagrams(path: &str) {
    use rustix::net::{MMsgHdr, SendFlags, SocketAddrAny, SocketAddrUnix, sendmmsg, sendmsg, sendmsg_addr, sendto};
    let socket = UnixDatagram::unbound().unwrap();
    let address = SocketAddrAny::from(SocketAddrUnix::new(path).unwrap());
    let (slices, flags) = ([io::IoSlice::new(b"x")], SendFlags::DONTWAIT);
    let mut control = Default::default();
    let (full, _unread) = UnixStream::pair().unwrap();
    let fill = || sendmsg(&full, &slices, &mut Default::default(), flags).err();
    let errors = [
        sendto(&socket, b"x", flags, &address).err(),
        sendmsg_addr(&socket, &address, &slices, &mut Default::default(), flags).err(),
        sendmmsg(
            &socket,
            &mut [MMsgHdr::new_with_addr(&address, &slices, &mut control)],
            flags,
        )
        .err(),
        std::iter::repeat_with(fill).flatten().next(),
    ];
    println!("{:?}", errors.map(|error| error.map(|error| error.kind())));
}

/// Signal 0 only asks whether the process exists.
fn probes(pid: i32) {
    unsafe { libc::kill(pid, 0) };
    println!("{:?}", io::Error::last_os_error().raw_os_error());
}

fn uses_ids() {
    let own_pid = std::process::id() as i32;
    let child = fork(|| {
        assert_eq!(unsafe { libc::getppid() }, own_pid);
        sleep(100);
        0
    });
    sleep(1);
    assert!(fs::metadata(format!("/proc/{child}")).unwrap().is_dir());
    assert_eq!(
        fs::read_link(format!("/proc/{child}/exe")).ok(),
        std::env::current_exe().ok()
    );
    File::open(format!("/proc/{own_pid}/task/{own_pid}/comm")).unwrap();
    unsafe {
        assert_eq!(rustix::thread::gettid().as_raw_pid(), own_pid);
        assert_eq!(libc::setpgid(child, child), 0);
        assert_eq!(libc::getpgid(child), child);
        assert_eq!(libc::kill(-child, libc::SIGTERM), 0);
        let mut info: libc::siginfo_t = zeroed();
        libc::waitid(libc::P_PID, child as u32, &raw mut info, libc::WEXITED | libc::WNOWAIT);
        assert_eq!(info.si_pid(), child);
    }
    assert_eq!(wait(child).signal(), Some(libc::SIGTERM));
    let thread = thread::spawn(|| unsafe {
        // glibc's `setuid` signals the process's other thread, and waits for it to change its user too.
        assert_eq!(libc::setuid(libc::getuid()), 0);
        rustix::thread::gettid().as_raw_pid()
    });
    println!("process {own_pid}, child {child}, thread {}", thread.join().unwrap());
}
