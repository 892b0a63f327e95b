//! Tells users on hosts other than Linux how to get virtual time through Docker.

use std::{env, io};

use reports::escape::shell_word;

/// The `docker run` flags that virtual time needs. Docker's defaults forbid ptrace, fixed addresses, user namespaces,
/// and mounting `/proc` in such a namespace.
const PERMISSIONS: &str = "--cap-add SYS_PTRACE --security-opt seccomp=unconfined --security-opt apparmor=unconfined \
    --security-opt systempaths=unconfined";

/// The error for a command that needs virtual time on an unsupported host.
pub fn refusal() -> io::Error {
    let arguments = env::args_os().skip(1);
    io::Error::other(advice(arguments.map(|word| word.to_string_lossy().into_owned())))
}

/// Explains how to run `trial` with these arguments in Trial's Docker image. The working directory is mounted at the
/// same path, so that the paths that Trial prints are valid on the host too.
fn advice(arguments: impl IntoIterator<Item = String>) -> String {
    let words: Vec<String> = arguments.into_iter().map(|argument| shell_word(&argument)).collect();
    format!(
        "virtual time needs Linux\n  \
         hint: build Trial's image (docs/install.md#on-a-mac) and run:\n    \
         docker run --rm {PERMISSIONS} --volume \"$PWD:$PWD\" --workdir \"$PWD\" localhost/trial {}\n  \
         hint: programs without an `image` also run here, with `trial run FILE --exec --real-time`",
        words.join(" ")
    )
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    #[test]
    fn a_shell_passes_the_folder_and_the_arguments_to_docker() {
        let arguments = ["exec", "my file.toml", "--", "echo", "it's $HOME; `id`", ""];
        let message = super::advice(arguments.map(String::from));
        let line = message.lines().find(|line| line.contains("docker run")).unwrap();
        let script = format!("docker() {{ printf '%s\\n' \"$@\"; }}; PWD='/my project'; {line}");
        let output = Command::new("sh").args(["-c", &script]).output().unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        let (options, passed) = printed.split_once("localhost/trial\n").unwrap();
        assert!(options.ends_with("--volume\n/my project:/my project\n--workdir\n/my project\n"));
        assert_eq!(passed.lines().collect::<Vec<_>>(), arguments);
    }
}
