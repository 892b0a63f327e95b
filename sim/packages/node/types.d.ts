/// <reference lib="esnext.disposable" />

export interface Options {
  /** The scenario file. Without one, the cluster has three brokers and Kafka's defaults. */
  scenario?: string;
  /** Further flags of `trial serve`. */
  args?: string[];
}

/** What Trial's checks made of a cluster's traffic. */
export interface Verdict {
  /** Whether the trial came out as its scenario expects. */
  ok: boolean;
  /** What Trial printed, with the findings and the report's path. */
  text: string;
  /** The HTML report, if one was written. */
  report: string | undefined;
  /** The line of `--json`. It is empty if the trial was not judged. */
  result: {
    verdict?: string;
    findings?: { check: string; ruling: string; count: number; evidence: string }[];
    [field: string]: unknown;
  };
}

export interface State {
  brokers: { id: number; state: "running" | "starting" | "fenced" | "paused" | "down" }[];
  partitions: { topic: string; partition: number; leader: number | null; replicas: number[]; isr: number[] }[];
  controller: number | null;
  faults: { id: number; name: string; active: boolean; took_effect: boolean }[];
  [field: string]: unknown;
}

/** An injected fault. With `await using`, it ends with the block. */
export interface Fault extends AsyncDisposable {
  /** Ends the fault. A killed broker begins to restart. */
  heal(): Promise<void>;
}

export interface Cluster extends AsyncDisposable {
  /** The variables that `run --exec` gives a program, such as `KAFKA_BOOTSTRAP_SERVERS`. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The value of a client's `bootstrap.servers`. */
  readonly bootstrapServers: string;
  /** The same as a list, for KafkaJS. */
  readonly brokers: string[];
  /** Injects any fault: `"wipe broker 2 for 5s"`, or the keys of a `[[faults]]` entry. */
  fault(fault: string | Record<string, unknown>): Promise<Fault>;
  /** Kills a node, such as `"leader of orders/0"` or `"broker 2"`. */
  kill(target: string): Promise<Fault>;
  /** Freezes a node, as a long garbage collection does. */
  pause(target: string): Promise<Fault>;
  /** Cuts a node's power, which may lose what it has not flushed. */
  powerLoss(target: string): Promise<Fault>;
  /** Cuts a node off from the other brokers and controllers. */
  isolate(target: string): Promise<Fault>;
  /** Applies the clients' requests of an API, such as `"Produce"`, and loses the responses. */
  dropResponses(api: string): Promise<Fault>;
  /** Ends the faults that were injected through this object. */
  heal(): Promise<void>;
  state(): Promise<State>;
  /** Heals and stops the cluster, and runs the checks. Inside `run --exec` it only heals. */
  stop(): Promise<Verdict | undefined>;
  /** Stops the cluster. Rejects if the verdict is bad, and removes its files otherwise. */
  close(): Promise<void>;
}

/** Starts a cluster on free ports. Inside `run --exec` it uses that trial's cluster, and the run gives the verdict. */
export function startCluster(options?: Options): Promise<Cluster>;

/** Runs a test with a cluster of its own. Rejects, and keeps the report, if the test fails or the verdict is bad. */
export function withCluster<T>(options: Options, test: (kafka: Cluster) => T | Promise<T>): Promise<T>;
