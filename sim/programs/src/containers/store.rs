//! The container images that this process uses. Each name is looked up once, so that all trials get the same image.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use reports::escape::terminal;
use sim_scenario::scenario::ImageName;

use crate::images::{Cache, Error, Image, Limits};

const LIMIT_VARIABLE: &str = "TRIAL_CONTAINER_CACHE_GIB";

static IMAGES: Mutex<BTreeMap<(ImageName, PathBuf), Arc<Image>>> = Mutex::new(BTreeMap::new());

/// Opens an image, unpacking it unless it is cached. The path of an image file is relative to `directory`.
pub fn image(name: &ImageName, directory: &Path) -> io::Result<Arc<Image>> {
    let mut images = IMAGES.lock().unwrap_or_else(PoisonError::into_inner);
    let key = (name.clone(), directory.to_owned());
    if let Some(image) = images.get(&key) {
        return Ok(Arc::clone(image));
    }
    let shown = terminal(&name.to_string());
    let progress = |step: &str| progress(format!("{step} {shown}"));
    let opened = match name {
        ImageName::File { path, tag, .. } => {
            Image::from_file(&directory.join(path), tag.as_deref(), &cache()?, &progress)
        }
        _ => Image::from_engine(&name.to_string(), &cache()?, &progress),
    };
    let image = opened.map_err(|cause| {
        let kind = if cause.is_missing() {
            io::ErrorKind::NotFound
        } else if matches!(cause, Error::EnginesFailed(_)) {
            io::ErrorKind::NotConnected
        } else {
            io::ErrorKind::Other
        };
        io::Error::new(kind, format!("cannot use the image `{shown}`: {cause}"))
    })?;
    Ok(Arc::clone(images.entry(key).or_insert(Arc::new(image))))
}

pub(super) fn cache() -> io::Result<Cache> {
    let mut limits = Limits::default();
    if let Some(given) = std::env::var_os(LIMIT_VARIABLE).filter(|given| !given.is_empty()) {
        let gibibytes = given.to_str().and_then(|text| text.parse::<u32>().ok());
        let refusal = || {
            io::Error::other(format!(
                "{LIMIT_VARIABLE} is {given:?}\n  hint: set it to a whole number"
            ))
        };
        limits.cache_bytes = u64::from(gibibytes.ok_or_else(refusal)?) << 30;
    }
    let folder = crate::databases::cache_folder("containers").and_then(|folder| folder.canonicalize());
    let folder = folder.map_err(|cause| {
        io::Error::other(format!(
            "cannot create the cache of images: {cause}\n  hint: set XDG_CACHE_HOME to a folder that you can write to"
        ))
    })?;
    Ok(Cache::new(folder, limits))
}

/// Shows a progress bar until the result is dropped. Prints one line instead if stderr is not a terminal.
pub(super) fn progress(message: String) -> ProgressBar {
    let style = ProgressStyle::with_template("{spinner} {msg} {wide_bar} {elapsed}");
    let bar = ProgressBar::no_length().with_style(style.expect("the template is right"));
    if bar.is_hidden() {
        let _ = writeln!(io::stderr(), "note: {message}, once");
    } else {
        bar.enable_steady_tick(Duration::from_millis(200));
    }
    bar.with_message(message)
}
