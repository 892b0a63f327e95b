//! Small charts of a trial's throughput and lag, as markup that needs no script.

use reports::numbers::{rate, thousands, time};
use reports::record::RunRecord;

/// What the charts' lines and colours mean.
pub(crate) const LEGEND: &str = "One trial of each scenario. Throughput is the records that became committed per second. \
    Lag is the total of each group. Start-up is grey, faults are amber, and a missed bound on lag is dashed.";

/// Both charts. They contain no text of the user's.
pub(crate) fn charts(record: &RunRecord) -> String {
    let to_values = |totals: Vec<u64>| totals.into_iter().map(|total| total as f64).collect();
    let lag: Vec<Vec<f64>> = record.lag_totals().into_values().map(to_values).collect();
    let misses = record
        .misses()
        .map(|(_, miss)| miss)
        .filter(|miss| miss.lag_of.is_some());
    let bounds: Vec<Bound> = misses
        .filter_map(|miss| {
            Some(Bound {
                from: miss.from,
                until: miss.until,
                value: miss.below?,
            })
        })
        .collect();
    let committed = std::slice::from_ref(&record.throughput.committed);
    let throughput = chart(record, "throughput", committed, &[], rate);
    throughput + &chart(record, "lag", &lag, &bounds, |records| thousands(records as u64))
}

struct Bound {
    from: f64,
    until: f64,
    value: f64,
}

fn chart(record: &RunRecord, name: &str, lines: &[Vec<f64>], bounds: &[Bound], show: fn(f64) -> String) -> String {
    // A lag of one record must not fill the chart.
    let peak = lines.iter().flatten().copied().fold(10.0, f64::max);
    let seconds = record.throughput.committed.len().max(1) as f64 * record.bucket_seconds;
    let x = |at: f64| (1000.0 * at / seconds) as u32;
    let y = |value: f64| (200.0 - 200.0 * value / peak) as u32;
    let shades = record
        .faults
        .iter()
        .map(|fault| format!("M{} 0H{}v200H{0}z", x(fault.from), x(fault.to).saturating_add(4)));
    let curves = lines
        .iter()
        .flat_map(|values| values.iter().enumerate())
        .map(|(bucket, value)| {
            let command = if bucket == 0 { 'M' } else { ' ' };
            format!(
                "{command}{} {}",
                x((bucket as f64 + 0.5) * record.bucket_seconds),
                y(*value)
            )
        });
    let dashes = bounds
        .iter()
        .map(|bound| format!("M{} {}H{}", x(bound.from), y(bound.value), x(bound.until)));
    let started = x(record
        .details
        .figures
        .trials()
        .first()
        .map_or(0.0, |figures| figures.from));
    let range = if lines.is_empty() {
        "no consumer".to_owned()
    } else {
        format!("0 to {}", show(peak))
    };
    format!(
        "<figure class=\"{name}\"><figcaption><span>{name}</span> <span>{range}</span></figcaption>\
         <svg viewBox=\"0 -4 1000 208\" preserveAspectRatio=\"none\" role=\"img\" aria-label=\"{name} over time\">\
         <path class=\"start\" d=\"M0 0H{started}v200H0z\"/>\
         <path class=\"faults\" d=\"{}\"/><path class=\"curve\" d=\"{}\"/><path class=\"bound\" d=\"{}\"/></svg>\
         <div><span>0 s</span> <span>{}</span></div></figure>",
        shades.collect::<String>(),
        curves.collect::<String>(),
        dashes.collect::<String>(),
        time(record.sim_seconds * 1e3),
    )
}
