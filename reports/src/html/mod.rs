//! The HTML report of a trial, the index of a run, and exports for other tools.
//!
//! Everything is drawn from the files in a folder, so a stored run can be drawn again. Equal files give equal bytes. The
//! page's scripts and styles are in `page/`, and `page/data.d.ts` describes the data that they read.
//!
//! | module | contents |
//! | --- | --- |
//! | [`timeline`] | events, messages and the cluster's state over time: the file `timeline.json` |
//! | [`picture`] | the part of that file from which the picture of the cluster is drawn |
//! | [`trial`] | reads a trial's folder, and writes `report.html`, `series.csv` and `trace.json` |
//! | [`index`] | writes a run's `index.html` |
//! | [`text`] | finds names and numbers in the sentences of findings |

mod error;
pub mod index;
pub mod page;
mod perfetto;
pub mod picture;
mod series;
pub mod text;
mod thumbnail;
pub mod timeline;
pub mod trial;

pub use error::Error;
