//! `--vary brokers=3..12`: tries a numeric property of a scenario with several values.

use core::str::FromStr;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Vary {
    pub what: Varied,
    pub values: Vec<u32>,
}

/// A numeric property of a scenario.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Varied {
    /// How many brokers there are.
    Brokers,
    /// How many partitions each topic has.
    Partitions,
    /// How many programs each group of workers has.
    Workers,
}

impl Varied {
    const ALL: [(Varied, &'static str); 3] = [
        (Varied::Brokers, "brokers"),
        (Varied::Partitions, "partitions"),
        (Varied::Workers, "workers"),
    ];

    /// The property's name on the command line.
    pub fn name(self) -> &'static str {
        Varied::ALL[self as usize].1
    }
}

impl FromStr for Vary {
    type Err = String;

    /// Reads `brokers=3..12` and `workers=1,2,4`.
    fn from_str(text: &str) -> Result<Vary, String> {
        let names = Varied::ALL.map(|(_, name)| name).join(", ");
        let (name, values) = text.split_once('=').unwrap_or((text, ""));
        let varied = Varied::ALL.iter().find(|(_, known)| *known == name.trim());
        let (what, _) = varied.ok_or_else(|| format!("`{name}` cannot be varied; write one of {names}"))?;
        let number = |text: &str| {
            let number = text
                .trim()
                .parse::<u32>()
                .ok()
                .filter(|number| (1..=10_000).contains(number));
            number.ok_or_else(|| format!("`{text}` is no number of {name}; write `{name}=3..12` or `{name}=3,6,12`"))
        };
        let values = match values.split_once("..") {
            Some((from, to)) => (number(from)?..=number(to)?).collect(),
            None => values.split(',').map(number).collect::<Result<Vec<u32>, String>>()?,
        };
        if values.is_empty() {
            return Err(format!("`{text}` has no values: the first must not be above the last"));
        }
        Ok(Vary { what: *what, values })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn designs_are_named_by_numbers() {
        for (text, what, values) in [
            ("brokers=3..5", Varied::Brokers, vec![3, 4, 5]),
            ("workers=1,2, 4", Varied::Workers, vec![1, 2, 4]),
            ("partitions=12", Varied::Partitions, vec![12]),
        ] {
            assert_eq!(text.parse(), Ok(Vary { what, values }));
        }
        for (text, why) in [
            (
                "racks=3",
                "`racks` cannot be varied; write one of brokers, partitions, workers",
            ),
            (
                "brokers",
                "`` is no number of brokers; write `brokers=3..12` or `brokers=3,6,12`",
            ),
            (
                "brokers=0",
                "`0` is no number of brokers; write `brokers=3..12` or `brokers=3,6,12`",
            ),
            (
                "workers=5..3",
                "`workers=5..3` has no values: the first must not be above the last",
            ),
        ] {
            assert_eq!(text.parse::<Vary>(), Err(why.to_owned()));
        }
    }
}
