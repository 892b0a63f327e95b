//! Reads a log's segment files with an independent implementation, the record parser of kafka-python. The index files
//! are checked too.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use broker_core::log::LogConfig;
use broker_core::protocol::{BatchBuilder, Header};
use broker_core::types::{Compression, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};
use bytes::Bytes;
use codecs::CODECS;
use libtest_mimic::{Failed, Trial};
use serde_json::{Value, json};
use tests::data_folder::DataFolder;
use tests::replica::{PARTITION, Replica};

use super::TempDir;

/// The environment variable that names a Python interpreter with the package. If it is set, a missing package is a
/// failure.
const VARIABLE: &str = "KAFKA_PYTHON";
const PACKAGE: &str = "kafka-python[lz4,snappy,zstd]";

/// One test for each codec. If the package is missing, the tests are ignored with a message.
pub fn trials() -> Vec<Trial> {
    let named = std::env::var(VARIABLE).ok();
    let python = named.clone().unwrap_or_else(|| "python3".to_owned());
    let mut import = Command::new(&python);
    import.args(["-c", "import kafka.record, lz4.frame, snappy, zstandard"]);
    let has_package = import.output().is_ok_and(|output| output.status.success());
    if !has_package && named.is_none() {
        eprintln!("segment files are not read by kafka-python: {python} does not have it (pip install '{PACKAGE}')");
    }
    let trial = |codec: i16| {
        let codec = Compression::of_number(codec).expect("there are five");
        let python = python.clone();
        let test = move || match has_package {
            true => kafka_python_reads_what_a_log_writes(&python, codec),
            false => Err(format!("{VARIABLE} is {python}, which does not have {PACKAGE}").into()),
        };
        let trial = Trial::test(format!("disk::kafka-python reads segments: {codec:?}"), test);
        trial.with_ignored_flag(!has_package && named.is_none())
    };
    (0..5).map(trial).collect()
}

fn kafka_python_reads_what_a_log_writes(python: &str, codec: Compression) -> Result<(), Failed> {
    let folder = TempDir::new();
    let open = || DataFolder::open(&folder.0).expect("it is there");
    let config = LogConfig {
        segment_bytes: 6_000,
        compacts: true,
        has_indexes: true,
        ..LogConfig::PLAIN
    };
    let mut replica = Replica::start(open(), config);
    let mut records = Vec::new();
    produce(&mut replica, &mut records, codec, 400);
    let cut = 250;
    replica.truncate(Offset(cut), LeaderEpoch(1));
    records.truncate(cut as usize);
    replica.log.begin_epoch(LeaderEpoch(1));
    produce(&mut replica, &mut records, codec, 260);
    // Flush, because the log rolls no new segment until its truncation is durable.
    replica.flush();
    produce(&mut replica, &mut records, codec, 500);
    replica.flush();
    let files = segments(&folder.0);
    assert!(files.len() > 2, "{files:?}");
    let closed = files.split_last().expect("there are some").1;
    assert!(closed.iter().all(|segment| segment.with_extension("index").exists()));
    assert_eq!(read(python, &files)?, records);

    replica.restart(open());
    replica.flush();
    replica.clean();
    let files = segments(&folder.0);
    let active = files.last().expect("there are some").file_stem().expect("a name");
    let active: i64 = active.to_str().expect("digits").parse().expect("digits");
    let of_key: BTreeMap<String, Value> = records
        .iter()
        .take(active as usize)
        .map(|record| (record[4].to_string(), record[0].clone()))
        .collect();
    let before = records.len();
    records.retain(|record| {
        let is_latest = !record[4].is_null() && of_key.get(&record[4].to_string()) == Some(&record[0]);
        record[0].as_i64() >= Some(active) || is_latest
    });
    assert!(
        records.len() < before && active > 300,
        "{active}: nothing was compacted"
    );
    assert_eq!(read(python, &files)?, records);
    Ok(())
}

/// Appends batches of five records up to the offset `end`, and adds each record to `records` as the Python reader
/// prints it.
fn produce(replica: &mut Replica<DataFolder>, records: &mut Vec<Value>, codec: Compression, end: i64) {
    let epoch = replica.log.latest_epoch().unwrap_or(LeaderEpoch(0));
    let hexadecimal = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    while replica.log.log_end_offset().0 < end {
        let first = replica.log.log_end_offset().0;
        let mut builder = BatchBuilder::new();
        for offset in first..first + 5 {
            let timestamp = 1_700_000_000_000 + offset * 7 % 11;
            let key = (offset % 13 > 0).then(|| format!("key-{}", offset % 13));
            let value = (offset % 17 > 0).then(|| "value ".repeat((offset % 40) as usize));
            let headers = [Header {
                key: Bytes::from_static("größe".as_bytes()),
                value: (offset % 2 > 0).then(|| Bytes::copy_from_slice(&offset.to_be_bytes())),
            }];
            let headers = &headers[..usize::from(offset % 3 > 0)];
            let (key, value) = (key.as_deref().map(str::as_bytes), value.as_deref().map(str::as_bytes));
            builder.push(Timestamp(timestamp), key, value, headers);
            let noted = headers.iter().map(|header| {
                let value = header.value.as_deref().map(hexadecimal);
                json!([str::from_utf8(&header.key).expect("UTF-8"), value])
            });
            let (key, value) = (key.map(hexadecimal), value.map(hexadecimal));
            records.push(json!([
                offset,
                timestamp,
                epoch.0,
                7,
                key,
                value,
                noted.collect::<Vec<_>>()
            ]));
        }
        let sequence = Sequence(i32::try_from(first).expect("it is small"));
        let batch = builder.build().with_producer(ProducerId(7), ProducerEpoch(0), sequence);
        let batch = batch.compressed(codec, CODECS);
        let outcome = replica.call(|log, ctx| log.append_as_leader(ctx, &batch, epoch));
        outcome.expect("the log takes it");
    }
}

/// The segment files, sorted by name and therefore by offset.
fn segments(folder: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(folder.join(PARTITION.to_string())).expect("it is there");
    let files = files.map(|file| file.expect("it can be read").path());
    let mut segments: Vec<PathBuf> = files
        .filter(|path| path.extension().is_some_and(|end| end == "log"))
        .collect();
    segments.sort();
    segments
}

fn read(python: &str, segments: &[PathBuf]) -> Result<Vec<Value>, Failed> {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/suites/disk/read_segments.py");
    let output = Command::new(python).arg(script).args(segments).output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }
    let lines = str::from_utf8(&output.stdout)?.lines();
    Ok(lines.map(serde_json::from_str).collect::<Result<_, _>>()?)
}
