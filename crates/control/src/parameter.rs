//! What follows the name of a command: its arguments and options, as its [row](super::spec) lists them.

/// An argument or an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parameter {
    /// A placeholder such as `KEY`, or an option with its dashes.
    pub name: &'static str,
    pub role: Role,
    pub source: Source,
    pub completes: Completes,
    /// A sentence about it, for a subcommand that explains all arguments together.
    pub help: Option<&'static str>,
    /// Its own line on the [page](super::spec::Page) of a subcommand.
    pub meaning: Option<&'static str>,
    pub is_optional: bool,
    repetition: Repetition,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Argument,
    Switch,
    /// A switch that needs the optional argument before it.
    Modifier,
    /// An option with a value, and the placeholder of that.
    Option(&'static str),
}

/// How a subcommand reads an argument. Its node has another working directory and standard input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    AsTyped,
    /// Text, JSON, or the contents of a file.
    Value,
    /// As `Value`, but a text is what `get` has printed, and not a value of a certain type.
    Printed,
    /// A prefix of keys, which the node must not take for an option.
    Prefix,
    Path,
    /// A JSON object.
    Object,
    /// Text that the node takes as it is.
    Text,
    /// Text, or a file, which the node reads itself from `@FILE`.
    TextOrFile,
    /// The option `--lease`, although the node takes it as an argument.
    Lease,
    /// A time to live.
    Expiry,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Repetition {
    Once,
    /// `TEXT...`
    List,
    /// `KEY VALUE ...`
    Group,
}

/// What an argument can be completed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Completes {
    Nothing,
    /// Addresses to dial.
    Addresses,
    /// Ids of peers.
    Peers,
    /// Keys of a dictionary.
    Keys,
    /// Files and directories.
    Paths,
    /// Those that are shared.
    Shared,
}

/// An argument that is sent as it was typed.
pub const fn word(name: &'static str) -> Parameter {
    Parameter {
        name,
        role: Role::Argument,
        source: Source::AsTyped,
        completes: Completes::Nothing,
        help: None,
        meaning: None,
        is_optional: false,
        repetition: Repetition::Once,
    }
}

pub(crate) const fn switch(name: &'static str) -> Parameter {
    Parameter { role: Role::Switch, ..word(name) }.optional()
}

pub(crate) const fn modifier(name: &'static str) -> Parameter {
    Parameter { role: Role::Modifier, ..switch(name) }
}

impl Parameter {
    pub(crate) const fn named(self, name: &'static str) -> Self {
        Self { name, ..self }
    }

    pub const fn optional(self) -> Self {
        Self { is_optional: true, ..self }
    }

    /// The same, but it can have several words.
    pub const fn list(self) -> Self {
        Self { repetition: Repetition::List, ..self }
    }

    /// The same, but the arguments up to this one can be repeated together.
    pub(crate) const fn repeated(self) -> Self {
        Self { repetition: Repetition::Group, ..self }
    }

    pub(crate) const fn completing(self, completes: Completes) -> Self {
        Self { completes, ..self }
    }

    pub(crate) const fn meaning(self, meaning: &'static str) -> Self {
        Self { meaning: Some(meaning), ..self }
    }

    pub fn is_list(self) -> bool {
        self.repetition == Repetition::List
    }

    pub(crate) const fn read_as(self, source: Source) -> Self {
        Self { source, ..self }
    }

    pub(crate) const fn explained(self, help: &'static str) -> Self {
        Self { help: Some(help), ..self }
    }

    /// The least and the greatest number of words that it takes.
    pub(crate) const fn arity(self) -> (usize, Option<usize>) {
        let least = if self.is_optional { 0 } else { 1 };
        match self.repetition {
            Repetition::Once => (least, Some(1)),
            Repetition::List | Repetition::Group => (least, None),
        }
    }

    /// Adds it to the usage of a command.
    pub(crate) fn append_to(self, usage: &mut String) {
        let text = match (self.role, self.repetition) {
            (Role::Option(placeholder), _) => self.with(placeholder),
            (_, Repetition::Once) => self.name.to_owned(),
            (_, Repetition::List) => format!("{}...", self.name),
            (_, Repetition::Group) => format!("{} ...", self.name),
        };
        let text = if self.is_optional { format!(" [{text}]") } else { format!(" {text}") };
        match self.role {
            // Within the brackets of its argument.
            Role::Modifier => usage.insert_str(usage.len() - 1, &text),
            _ => usage.push_str(&text),
        }
    }

    /// The word that gives this option a value.
    pub fn with(self, value: &str) -> String {
        format!("{}={value}", self.name)
    }

    /// The value in a word, if that is this option.
    pub(crate) fn value_in(self, word: &str) -> Option<&str> {
        word.strip_prefix(self.name)?.strip_prefix('=')
    }
}

/// A command with its parameters: a line for each way to write it.
pub(crate) fn usages(name: &str, parameters: &[Parameter]) -> Vec<String> {
    let (mut plain, mut with_file) = (name.to_owned(), name.to_owned());
    for parameter in parameters {
        parameter.append_to(&mut plain);
        match parameter.source {
            Source::TextOrFile => parameter.named("@FILE").append_to(&mut with_file),
            _ => parameter.append_to(&mut with_file),
        }
    }
    if plain == with_file { vec![plain] } else { vec![plain, with_file] }
}

impl Completes {
    const ALL: [Self; 6] =
        [Self::Nothing, Self::Addresses, Self::Peers, Self::Keys, Self::Paths, Self::Shared];

    /// By which another process names it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Nothing => "nothing",
            Self::Addresses => "addresses",
            Self::Peers => "peers",
            Self::Keys => "keys",
            Self::Paths => "paths",
            Self::Shared => "shared",
        }
    }

    pub fn of_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|of| of.name() == name)
    }
}

pub const KEY: Parameter =
    word("KEY").completing(Completes::Keys).meaning("The key: text, or bytes as hex:00ff");

pub(crate) const PREFIX: Parameter = KEY.named("PREFIX").read_as(Source::Prefix);

pub const VALUE: Parameter =
    word("VALUE").read_as(Source::Value).explained("VALUE is text.").meaning("The value, as text");

pub(crate) const OBJECT: Parameter =
    word("JSON").read_as(Source::Object).explained("JSON is an object such as '{\"cpu\":2}'.");

pub(crate) const AMOUNT: Parameter =
    word("AMOUNT").explained("AMOUNT is an integer, 1 by default.");

pub(crate) const LEASE: Parameter = word("LEASE").explained("LEASE is a time such as 90s or 10m.");

pub(crate) const LEASE_OF_WRITE: Parameter = LEASE
    .optional()
    .read_as(Source::Lease)
    .meaning("In a dictionary: how long other nodes cannot write the key, such as 10m");

pub(crate) const TIME: Parameter = word("TIME")
    .explained("TIME is a time to live such as 90s or 7days. `expire` also takes `never`.");

pub(crate) const EXPIRY: Parameter =
    Parameter { role: Role::Option(TIME.name), ..TIME.named("--expire") }
        .optional()
        .read_as(Source::Expiry)
        .meaning("Delete the value after this long, unless it is set again");

pub const LOCK_VALUE: Parameter = Parameter {
    role: Role::Option("TEXT"),
    ..word("--value").explained("Text that others see while the lock is held, such as an address")
}
.optional()
.read_as(Source::Value);

pub(crate) const NODE: Parameter = word("ID")
    .completing(Completes::Peers)
    .explained("ID is the id of a node, as `rs2p peers` prints it.");

pub(crate) const ADDRESS: Parameter = word("HOST:PORT").completing(Completes::Addresses);

pub(crate) const TEXT: Parameter =
    word("TEXT").list().read_as(Source::Value).meaning("The message");

pub(crate) const TEXT_OR_FILE: Parameter = word("TEXT").read_as(Source::TextOrFile);

pub(crate) const PATH: Parameter = word("PATH").completing(Completes::Paths).read_as(Source::Path);

pub(crate) const FILE: Parameter = PATH.named("FILE");
