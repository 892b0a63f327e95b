//! A mail server that accepts every login and every mail, and delivers none.

use std::io::{self, Write};

use mail_parser::MessageParser;
use serde_json::{Value, json};
use smtp_proto::{AUTH_LOGIN, AUTH_PLAIN, AUTH_XOAUTH2, Error, Request};

use super::{MAX_MESSAGE, is_id_header, record};
use crate::http::Peer;

/// PIPELINING and CHUNKING are not offered, so that each command is a separate round trip that a fault can target.
const EXTENSIONS: &str = "250-trial\r\n250-8BITMIME\r\n250-SMTPUTF8\r\n250 AUTH PLAIN LOGIN XOAUTH2";
const OK: &str = "250 OK";
const LOGGED_IN: &str = "235 Authenticated";
/// `Username:` and `Password:` in Base64.
const USER_PROMPT: &str = "334 VXNlcm5hbWU6";
const PASSWORD_PROMPT: &str = "334 UGFzc3dvcmQ6";
const NO_TLS: &str = "502 Trial's mail server has no TLS; turn off TLS and STARTTLS in the client";
const TLS_HANDSHAKE: [u8; 2] = [0x16, 0x03];
const MAX_RECIPIENTS: usize = 1_000;

/// One SMTP connection.
pub(super) struct Session {
    peer: Peer,
    expected: Expected,
    mail: Mail,
}

/// The kind of line that the server expects next.
#[derive(Clone, Copy)]
enum Expected {
    Command,
    User,
    Password,
    Content,
}

#[derive(Default)]
struct Mail {
    sender: Option<String>,
    recipients: Vec<String>,
    content: Vec<u8>,
}

impl Session {
    pub fn new(peer: Peer) -> Session {
        let mut session = Session {
            peer,
            expected: Expected::Command,
            mail: Mail::default(),
        };
        session.reply("220 trial ESMTP");
        session
    }

    /// Performs all pending I/O, and returns whether the connection is still open.
    pub fn advance(&mut self, journal: &mut impl Write) -> io::Result<bool> {
        while self.peer.exchange() {
            let input = std::mem::take(&mut self.peer.input);
            for line in input.split_inclusive(|byte| *byte == b'\n') {
                if self.peer.is_closing {
                    break;
                } else if matches!(self.expected, Expected::Command) && line.starts_with(&TLS_HANDSHAKE) {
                    self.close(NO_TLS);
                } else if self.mail.content.len() + line.len() > MAX_MESSAGE {
                    self.close(&format!("552 The mail is larger than {} MiB", MAX_MESSAGE >> 20));
                } else if line.ends_with(b"\n") {
                    self.handle(line, journal)?;
                } else {
                    self.peer.input = line.to_vec();
                }
            }
        }
        Ok(self.peer.is_open())
    }

    fn handle(&mut self, line: &[u8], journal: &mut impl Write) -> io::Result<()> {
        let (expected, reply) = match self.expected {
            Expected::Command => self.command(line),
            Expected::User => (Expected::Password, PASSWORD_PROMPT),
            Expected::Password => (Expected::Command, LOGGED_IN),
            Expected::Content if line == b".\r\n" => {
                record(journal, &std::mem::take(&mut self.mail).decoded())?;
                (Expected::Command, OK)
            }
            Expected::Content => {
                self.mail.content.extend(line.strip_prefix(b".").unwrap_or(line));
                return Ok(());
            }
        };
        self.expected = expected;
        self.reply(reply);
        Ok(())
    }

    fn command(&mut self, line: &[u8]) -> (Expected, &'static str) {
        let reply = match Request::parse(&mut line.iter()) {
            Ok(Request::Ehlo { .. }) => {
                self.mail = Mail::default();
                EXTENSIONS
            }
            Ok(Request::Helo { .. } | Request::Rset) => {
                self.mail = Mail::default();
                OK
            }
            Ok(Request::Auth {
                mechanism,
                initial_response,
            }) => match (mechanism, &*initial_response) {
                (AUTH_LOGIN, "") => return (Expected::User, USER_PROMPT),
                (AUTH_LOGIN, _) => return (Expected::Password, PASSWORD_PROMPT),
                (AUTH_PLAIN | AUTH_XOAUTH2, "") => return (Expected::Password, "334 "),
                (AUTH_PLAIN | AUTH_XOAUTH2, _) => LOGGED_IN,
                _ => "504 Log in with PLAIN, LOGIN or XOAUTH2",
            },
            Ok(Request::Mail { .. }) if self.mail.sender.is_some() => "503 A mail is in progress; send RSET first",
            Ok(Request::Mail { from }) => {
                self.mail.sender = Some(from.address.into_owned());
                OK
            }
            // Accept an invalid address, since development settings often name a sender without a domain.
            Err(Error::InvalidSenderAddress) if self.mail.sender.is_none() => {
                let line = String::from_utf8_lossy(line);
                self.mail.sender = line.split(['<', '>']).nth(1).map(str::to_owned);
                OK
            }
            Ok(Request::Rcpt { .. }) if self.mail.sender.is_none() => "503 Send MAIL first",
            Ok(Request::Rcpt { .. }) if self.mail.recipients.len() >= MAX_RECIPIENTS => "452 Too many recipients",
            Ok(Request::Rcpt { to }) => {
                self.mail.recipients.push(to.address.into_owned());
                OK
            }
            Ok(Request::Data) if self.mail.recipients.is_empty() => "503 Send RCPT first",
            Ok(Request::Data) => return (Expected::Content, "354 End the mail with a line that has only a dot"),
            Ok(Request::Noop { .. }) => OK,
            Ok(Request::StartTls) => NO_TLS,
            Ok(Request::Quit) => {
                self.peer.is_closing = true;
                "221 Bye"
            }
            Ok(_) | Err(Error::UnknownCommand) => "502 Command not implemented",
            Err(Error::InvalidRecipientAddress) => "501 An address has the form name@domain",
            Err(_) => "501 Syntax error",
        };
        (Expected::Command, reply)
    }

    fn reply(&mut self, reply: &str) {
        if reply.starts_with(['4', '5']) {
            eprintln!("{reply}");
        }
        self.peer.output.extend(format!("{reply}\r\n").as_bytes());
    }

    fn close(&mut self, reply: &str) {
        self.reply(reply);
        self.peer.is_closing = true;
    }
}

impl Mail {
    fn decoded(&self) -> Value {
        let parsed = MessageParser::default().parse(&self.content);
        let message = parsed.as_ref().map(|parsed| parsed.root());
        let parts = message.iter().flat_map(|message| message.parts());
        let texts = Vec::from_iter(parts.filter(|part| part.is_text()).filter_map(|part| part.text()));
        let mut body = Vec::from_iter(texts.iter().map(|text| text.trim_end())).join("\n");
        // Fall back to the raw content: some clients send text without headers, which may be parsed as a header.
        if body.is_empty() && message.is_none_or(|message| message.subject().is_none()) {
            body = String::from_utf8_lossy(self.content.trim_ascii()).into_owned();
        }
        let headers = || {
            let headers = message.iter().flat_map(|message| message.headers().iter());
            headers.filter_map(|header| Some((header.raw_name().to_ascii_lowercase(), header.value().as_text()?)))
        };
        json!({
            "from": self.sender,
            "to": self.recipients,
            "subject": headers().find(|(name, _)| name == "subject").map_or("", |(_, subject)| subject),
            "headers": headers().filter(|(name, _)| is_id_header(name)).collect::<Value>(),
            "body": body,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::testing::{converse, pair};

    const ENVELOPE: &str = "MAIL FROM:<a@x.test>|RCPT TO:<b@x.test>|DATA|";

    /// Runs an SMTP session with `|`-separated `lines`. Returns the reply codes after the greeting, and the recorded
    /// mails.
    fn session(lines: &str) -> (String, Vec<Value>) {
        let (peer, client) = pair();
        let mut session = Session::new(peer);
        let mut journal = Vec::new();
        let replies = converse(&client, &lines.replace('|', "\r\n"), 3, || {
            session.advance(&mut journal).unwrap();
        });
        let codes = replies.lines().skip(1).filter_map(|line| line[..4].strip_suffix(' '));
        let mails = serde_json::Deserializer::from_slice(&journal).into_iter();
        (Vec::from_iter(codes).join(" "), mails.map(Result::unwrap).collect())
    }

    #[test]
    fn mails_are_decoded() {
        for (content, subject, body) in [
            (
                "Subject: =?utf-8?q?N=C2=BA_12?=| =?utf-8?b?MzQ=?=||..a",
                "Nº 1234",
                ".a",
            ),
            (
                "Content-Transfer-Encoding: quoted-printable||id=3D12=|34",
                "",
                "id=1234",
            ),
            ("Content-Transfer-Encoding: base64||MTIz|NA==", "", "1234"),
            (
                "Content-Type: multipart/alternative; boundary=b||--b||a|--b|Content-Type: text/html||<p>|--b--",
                "",
                "a\n<p>",
            ),
            ("order 1234", "", "order 1234"),
            ("Order: 1234", "", "Order: 1234"),
        ] {
            let expected =
                json!({ "from": "a@x.test", "to": ["b@x.test"], "subject": subject, "headers": {}, "body": body });
            assert_eq!(session(&format!("{ENVELOPE}{content}|.|")).1, [expected]);
        }
    }

    #[test]
    fn a_mail_counts_only_at_its_final_dot() {
        let (codes, mails) = session(&format!("{ENVELOPE}.|{ENVELOPE}|cut short|."));
        assert_eq!((&*codes, mails.len()), ("250 250 354 250 250 250 354", 1));
    }

    #[test]
    fn logins_are_accepted_and_tls_is_refused() {
        for (lines, codes) in [
            ("EHLO me|AUTH LOGIN|YQ==|Yg==|QUIT|NOOP|", "250 334 334 235 221"),
            ("AUTH LOGIN YQ==|Yg==|", "334 235"),
            ("AUTH PLAIN AGEAYg==|AUTH PLAIN|AGEAYg==|", "235 334 235"),
            ("MAIL FROM:<shop>|RCPT TO:<b>|RCPT TO:<b@x.test>|", "250 501 250"),
            ("STARTTLS|NOOP|", "502 250"),
            ("\x16\x03\x01|NOOP|", "502"),
            ("DATA|MAIL FROM:<>|RSET|RCPT TO:<b@x.test>|", "503 250 250 503"),
        ] {
            assert_eq!(session(lines).0, codes, "{lines}");
        }
    }
}
