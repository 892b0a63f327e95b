// Numbers and times as text. The reader's locale is ignored, so that the page agrees with the command's output.

const WHOLE_NUMBER = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const THREE_DIGITS = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3 });
const NATURAL_ORDER = new Intl.Collator("en-US", { numeric: true });

/** @param {number} value */
function formatNumber(value) {
  return (Math.abs(value) >= 100 ? WHOLE_NUMBER : THREE_DIGITS).format(value);
}

/** @param {number} count @param {string} noun */
function formatCount(count, noun) {
  return `${formatNumber(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** @param {number} seconds */
function formatTime(seconds, digits = 3) {
  return `${seconds.toFixed(digits)} s`;
}

/** @param {number} seconds */
function formatDuration(seconds) {
  return seconds >= 1 ? `${formatNumber(seconds)} s` : `${formatNumber(seconds * 1e3)} ms`;
}

/** @typedef {{ from: number, to: number }} Span */

/** @param {Span} span */
function formatSpan({ from, to }) {
  return to > from ? `${formatTime(from)} to ${formatTime(to)} (${formatDuration(to - from)})` : formatTime(from);
}

/** @param {number} value @param {string} unit @returns {string} */
function formatValue(value, unit) {
  if (unit === "ms" && value >= 600e3)
    return value >= 3600e3 ? `${formatNumber(value / 3600e3)} h` : `${formatNumber(value / 60e3)} min`;
  if (unit === "ms") return formatDuration(value / 1e3);
  if (unit === "bytes/s") return `${formatValue(value, "bytes")}/s`;
  if (unit !== "bytes") return `${formatNumber(value)} ${unit}`;
  const power = clamp(Math.floor(Math.log10(value) / 3), 0, 4);
  return `${formatNumber(value / 1e3 ** power)} ${["B", "kB", "MB", "GB", "TB"][power]}`;
}

/** @param {Chance} chance */
function formatChance({ failed, trials }) {
  return `${formatNumber(failed)} of ${formatCount(trials, "rerun")}`;
}

/** @param {number} value @param {number} low @param {number} high */
function clamp(value, low, high) {
  return Math.min(Math.max(value, low), high);
}

/** The smallest of 1, 2 or 5 times a power of ten that is at least `value`. @param {number} value */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 5].find((factor) => factor * power >= value) ?? 10);
}
