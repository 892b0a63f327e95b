//! `trial fault`: a client of the control endpoint.

use reports::escape::terminal;
use sim_programs::gateway::control;
use sim_world::world::external::Control;

use super::CONTROL_PORT;
use crate::args::live::FaultArgs;
use crate::exit::Exit;
use crate::printer::Printer;

/// Injects or heals a fault in a running trial, or prints its state.
pub fn fault(args: &FaultArgs) -> Exit {
    let mut printer = Printer::new(false, false);
    let exit = match call(args) {
        Ok(text) => {
            printer.say(text);
            Exit::AsExpected
        }
        Err(error) => {
            let lines: Vec<_> = error.lines().map(terminal).collect();
            printer.report(format!("error: {}", lines.join("\n")));
            Exit::Usage
        }
    };
    printer.end(exit)
}

fn call(args: &FaultArgs) -> Result<String, String> {
    let url = args.control.clone().or_else(|| std::env::var("TRIAL_CONTROL").ok());
    let url = url.unwrap_or_else(|| format!("http://127.0.0.1:{CONTROL_PORT}"));
    let address = control::address(&url).ok_or(format!(
        "`{url}` is not a URL on loopback, such as http://127.0.0.1:{CONTROL_PORT}"
    ))?;
    let request = match (&args.fault, &args.lasts, args.heal) {
        (Some(fault), Some(lasts), _) if fault.contains('=') => {
            Control::Inject(format!("{fault}, for = {}", toml::Value::from(lasts.as_str())))
        }
        (Some(fault), Some(lasts), _) => Control::Inject(format!("{fault} for {lasts}")),
        (Some(fault), None, _) => Control::Inject(fault.clone()),
        (None, _, Some(id)) => Control::Heal(id),
        (None, _, None) => Control::State,
    };
    let token = control::Token::from_environment();
    let state = control::call(address, token.as_ref(), &request).map_err(|error| {
        format!("failed to reach {url}: {error}\n  hint: start `trial serve`, and pass the `control=` URL that it prints to --control")
    })??;
    Ok(match request {
        Control::State => format!("{state:#}"),
        Control::Heal(_) => "healed".to_owned(),
        Control::Inject(_) => {
            let mut faults = state["faults"].as_array().into_iter().flatten();
            let name = faults
                .find(|fault| fault["id"] == state["injected"])
                .and_then(|fault| fault["name"].as_str());
            format!("fault {}: {}", state["injected"], terminal(name.unwrap_or("scheduled")))
        }
    })
}
