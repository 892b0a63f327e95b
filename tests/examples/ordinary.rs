//! Writes ordinary scenario files:
//! `cargo run -p tests --example ordinary -- FOLDER COUNT FIRST_SEED [--libraries | --autoscalers | --sound]`.

use std::error::Error;
use std::fs;
use std::path::Path;

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments: Vec<String> = std::env::args().skip(1).collect();
    let generate = match arguments.pop_if(|last| last.starts_with("--")).as_deref() {
        Some("--libraries") => tests::ordinary::scenario_with_libraries,
        Some("--autoscalers") => tests::ordinary::scenario_with_autoscalers,
        Some("--sound") => tests::ordinary::sound_scenario,
        Some(flag) => return Err(format!("unknown flag {flag}").into()),
        None => tests::ordinary::scenario,
    };
    let [folder, count, first_seed] = &arguments[..] else {
        return Err("usage: ordinary FOLDER COUNT FIRST_SEED [--libraries | --autoscalers | --sound]".into());
    };
    let seeds = (first_seed.parse::<u64>()?..).take(count.parse()?);
    fs::create_dir_all(folder)?;
    for seed in seeds {
        fs::write(Path::new(folder).join(format!("{seed}.toml")), generate(seed))?;
    }
    Ok(())
}
