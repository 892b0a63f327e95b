//! Splits commands into words, as a POSIX shell or Windows' `cmd` does. Anything that the shell would expand or
//! evaluate is rejected.

use sim_import::Message;

const VALUE_HINT: &str = "write the value in its place; Trial parses the command, and runs nothing";

pub(super) struct Word {
    pub text: String,
    /// The word's position, as `origin:line:column`.
    pub location: String,
}

/// The words of each command, up to a pipe or a redirection of its output.
pub(super) fn commands(origin: &str, text: &str) -> Result<Vec<Vec<Word>>, Message> {
    let lines = (1..).zip(text.split_inclusive('\n'));
    let characters = lines.flat_map(|(line, text)| {
        (1..)
            .zip(text.chars())
            .map(move |(column, character)| (character, (line, column)))
    });
    let mut scanner = Scanner {
        origin,
        characters: characters.collect(),
        index: 0,
    };
    let is_cmd = is_for_cmd(text);
    if is_cmd {
        scanner.remove_carets(text.contains("^\\^\""));
    }
    scanner.commands(is_cmd)
}

/// Whether the text is written for `cmd`: a caret or a doubled quote comes before the first single quote, which `cmd`
/// does not use.
fn is_for_cmd(text: &str) -> bool {
    let mut is_quoted = false;
    let lines = text.split_inclusive('\n').filter(|line| !line.starts_with('#'));
    let text = String::from_iter(lines);
    let mut rest = text.as_bytes();
    loop {
        match rest {
            [] => return false,
            [b' ', b'^', b'"' | b'\n', ..] if !is_quoted => return true,
            [b'^', b'\\', b'^', b'"', ..] => return true,
            [b'"', b'"', ..] if is_quoted => return true,
            [b'"', ..] => is_quoted = !is_quoted,
            [b'\'', ..] if !is_quoted => return false,
            [b'\\', _, ..] => rest = &rest[1..],
            _ => {}
        }
        rest = &rest[1..];
    }
}

struct Scanner<'a> {
    origin: &'a str,
    /// The characters, each with its (line, column).
    characters: Vec<(char, (u32, u32))>,
    index: usize,
}

impl Scanner<'_> {
    fn commands(&mut self, is_cmd: bool) -> Result<Vec<Vec<Word>>, Message> {
        let mut commands = Vec::new();
        let mut words = Vec::new();
        let mut is_about_output = false;
        while let Some(character) = self.peek(0) {
            match (character, self.peek(1)) {
                ('\n' | ';' | '&', _) => {
                    commands.push(std::mem::take(&mut words));
                    is_about_output = false;
                    self.index += 1;
                }
                ('|' | '>', next) | ('1' | '2', next @ Some('>')) => {
                    is_about_output = true;
                    self.index += if next == Some('&') { 2 } else { 1 };
                }
                ('#', _) => drop(self.take_while(usize::MAX, |character| character != '\n')),
                // Skip a shell prompt.
                ('$' | '%', Some(' ')) if words.is_empty() => self.index += 1,
                // A line continuation: also PowerShell's, or one with trailing blanks, or one whose line break was lost
                // in pasting.
                ('\\', Some(' ' | '\t' | '\n')) | ('`', Some('\n')) => {
                    self.index += 1;
                    self.take_while(usize::MAX, char::is_whitespace);
                }
                _ if character.is_whitespace() => self.index += 1,
                _ => {
                    let location = self.location(self.index);
                    let text = if is_cmd { self.cmd_word()? } else { self.posix_word()? };
                    if !is_about_output {
                        words.push(Word { text, location });
                    }
                }
            }
        }
        commands.push(words);
        commands.retain(|words| !words.is_empty());
        Ok(commands)
    }

    fn posix_word(&mut self) -> Result<String, Message> {
        let mut word = String::new();
        let mut is_in_braces = false;
        while let Some(character) = self.peek(0) {
            let start = self.index;
            let is_in_query = character == '&' && self.peek(1).is_some_and(char::is_alphanumeric);
            if character.is_whitespace() || "|>;&".contains(character) && !is_in_query {
                break;
            }
            self.refuse_expansion()?;
            self.index += 1;
            match character {
                '\\' => word.extend(self.take().filter(|next| *next != '\n')),
                '\'' => {
                    word += &self.take_while(usize::MAX, |character| character != '\'');
                    self.take_quoted(start)?;
                }
                '"' => word += &self.double_quoted(start)?,
                '$' if self.take_if('\'') => word += &self.dollar_quoted(start)?,
                '<' => {
                    let hint = "fill in a placeholder; for a body, save it in a file and write `-d @FILE`";
                    return Err(self.error(start, "`<` redirects the input, or begins a placeholder", hint));
                }
                '&' | '(' | ')' => {
                    return Err(self.error(
                        start,
                        "a shell would end the command here",
                        "put the argument in quotes",
                    ));
                }
                '{' | '}' => {
                    is_in_braces = character == '{';
                    word.push(character);
                }
                ',' if is_in_braces => {
                    return Err(self.error(start, "a shell would split these braces", "put the argument in quotes"));
                }
                '‘' | '’' | '“' | '”' => {
                    return Err(self.error(start, "this is a typographic quote", "write ' or \""));
                }
                _ => word.push(character),
            }
        }
        Ok(word)
    }

    fn double_quoted(&mut self, start: usize) -> Result<String, Message> {
        let mut text = String::new();
        loop {
            self.refuse_expansion()?;
            match self.take_quoted(start)? {
                '"' => return Ok(text),
                '\\' if self.take_if('\n') => {}
                '\\' if matches!(self.peek(0), Some('"' | '\\' | '$' | '`')) => text.extend(self.take()),
                character => text.push(character),
            }
        }
    }

    /// Parses a `$'…'` string, which browsers use for a value with a quote or a line break.
    fn dollar_quoted(&mut self, start: usize) -> Result<String, Message> {
        let mut bytes = Vec::new();
        loop {
            let character = match self.take_quoted(start)? {
                '\'' => break,
                '\\' if self.peek(0).is_some_and(|next| next == 'x' || next.is_digit(8)) => {
                    let code = if self.take_if('x') {
                        self.number(16, 2)?
                    } else {
                        self.number(8, 3)?
                    };
                    bytes.push(code as u8);
                    continue;
                }
                '\\' => self.escape(start)?,
                character => character,
            };
            bytes.extend(character.encode_utf8(&mut [0; 4]).bytes());
        }
        // Read invalid UTF-8 as Latin-1, since Firefox writes `é` as `\xe9`.
        Ok(String::from_utf8(bytes).unwrap_or_else(|error| {
            let chunks = error.as_bytes().utf8_chunks();
            chunks
                .flat_map(|chunk| {
                    chunk
                        .valid()
                        .chars()
                        .chain(chunk.invalid().iter().copied().map(char::from))
                })
                .collect()
        }))
    }

    fn escape(&mut self, start: usize) -> Result<char, Message> {
        let backslash = self.index - 1;
        let character = match self.take_quoted(start)? {
            'n' => Some('\n'),
            'r' => Some('\r'),
            't' => Some('\t'),
            'u' => char::from_u32(self.number(16, 4)?),
            'U' => char::from_u32(self.number(16, 8)?),
            character @ ('\\' | '\'' | '"' | '?') => Some(character),
            _ => None,
        };
        character.ok_or_else(|| self.error(backslash, "this escape is not supported", "write the character itself"))
    }

    fn number(&mut self, radix: u32, max_digits: usize) -> Result<u32, Message> {
        let digits = self.take_while(max_digits, |character| character.is_digit(radix));
        u32::from_str_radix(&digits, radix).map_err(|_| {
            self.error(
                self.index - 1,
                "this escape has no digits",
                "write the character itself",
            )
        })
    }

    fn refuse_expansion(&self) -> Result<(), Message> {
        let text = match (self.peek(0), self.peek(1)) {
            (Some('`'), _) | (Some('$'), Some('(')) => "a shell would run a command here",
            (Some('$'), Some('a'..='z' | 'A'..='Z' | '0'..='9' | '_' | '{' | '$' | '@')) => {
                "a shell would insert a variable here"
            }
            _ => return Ok(()),
        };
        Err(self.error(self.index, text, VALUE_HINT))
    }

    /// Removes escaping carets, as `cmd` does before a program splits its arguments. Older browsers also write carets
    /// inside quotes.
    fn remove_carets(&mut self, also_in_quotes: bool) {
        let mut characters = std::mem::take(&mut self.characters).into_iter().peekable();
        let mut is_quoted = false;
        while let Some((character, position)) = characters.next() {
            if character == '^' && (also_in_quotes || !is_quoted) {
                characters.next_if(|(next, _)| *next == '\n');
                self.characters.extend(characters.next());
            } else {
                is_quoted ^= character == '"';
                self.characters.push((character, position));
            }
        }
    }

    /// Parses an argument by the rules of Microsoft's C runtime.
    fn cmd_word(&mut self) -> Result<String, Message> {
        let start = self.index;
        let mut word = String::new();
        let mut is_quoted = false;
        while is_quoted || self.peek(0).is_some_and(|character| !character.is_whitespace()) {
            match self.take_quoted(start)? {
                '\\' => {
                    let count = 1 + self.take_while(usize::MAX, |character| character == '\\').len();
                    word += &"\\".repeat(if self.peek(0) == Some('"') { count / 2 } else { count });
                    if count % 2 == 1 && self.take_if('"') {
                        word.push('"');
                    }
                }
                '"' if is_quoted && self.take_if('"') => word.push('"'),
                '"' => is_quoted = !is_quoted,
                '%' => {
                    let percent = self.index - 1;
                    let name = self.take_while(usize::MAX, |character| {
                        character.is_ascii_alphanumeric() || character == '_'
                    });
                    let is_encoded_byte = name.bytes().take(2).all(|byte| byte.is_ascii_hexdigit());
                    if !is_encoded_byte && self.peek(0) == Some('%') {
                        return Err(self.error(percent, "cmd would insert a variable here", VALUE_HINT));
                    }
                    word.extend(["%", &name]);
                }
                character => word.push(character),
            }
        }
        Ok(word)
    }

    fn peek(&self, ahead: usize) -> Option<char> {
        self.characters.get(self.index + ahead).map(|(character, _)| *character)
    }

    fn take(&mut self) -> Option<char> {
        self.peek(0).inspect(|_| self.index += 1)
    }

    fn take_if(&mut self, expected: char) -> bool {
        self.peek(0) == Some(expected) && self.take().is_some()
    }

    fn take_while(&mut self, max_count: usize, predicate: impl Fn(char) -> bool) -> String {
        let rest = self.characters[self.index..].iter().map(|(character, _)| *character);
        let text: String = rest
            .take(max_count)
            .take_while(|character| predicate(*character))
            .collect();
        self.index += text.chars().count();
        text
    }

    /// Takes the next character of the quoted string that begins at `start`, failing if the input ends.
    fn take_quoted(&mut self, start: usize) -> Result<char, Message> {
        let hint = "close it; if your shell has removed some quotes, save the command in a file and give its path";
        self.take()
            .ok_or_else(|| self.error(start, "this quote is never closed", hint))
    }

    fn location(&self, index: usize) -> String {
        let (_, (line, column)) = self.characters[index];
        format!("{}:{line}:{column}", self.origin)
    }

    fn error(&self, index: usize, text: &str, hint: &str) -> Message {
        Message::new(self.location(index), text, hint)
    }
}
