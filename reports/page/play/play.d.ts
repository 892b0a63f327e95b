// What the page of `trial play` gets from its server, as `sim/cli/src/play` serialises it.

/** A scenario that the page offers. Seeds are strings, because JavaScript's numbers have 53 bits. */
interface Choice { name: string; lesson: string; text: string; seed: string; history?: unknown }

/** `records` is null if the count is unknown. A cost counts something else, which its name says. */
interface PlayCount { name: string; records: number | null; is_exact: boolean; is_anomaly: boolean; is_cost?: boolean }

interface Summary {
  seed: string;
  outcome: string;
  severity: Severity;
  verdict: string;
  digest: string;
  counts: PlayCount[];
}

interface Control { owner: string; label: string; value: string; values: string[] }

interface Run extends Summary {
  /** The scenario after the change. */
  text: string;
  /** How the text came about. Only the server reads it. */
  history: unknown;
  /** Where the seeds that are tried begin. */
  first_seed: string;
  /** The lines that the change removed and added. */
  differences: string[];
  notes: string[];
  controls: Control[];
  faults: { text: string; at: number; until: number | null }[];
  /** Value `i` is of the time from `i * step` to `(i + 1) * step`. */
  curves: { step: number; committed: number[]; lag: number[] };
  /** What is downloaded: the same text, with those among its seeds. */
  file: { name: string; text: string; seeds: string };
  command: string;
  /** The address of its report. */
  report: string;
}
