// Uses everything that 0.11.0 offers. It only has to type-check: an error here means that a released API broke.
import { startCluster, withCluster } from "trial-kafka";
import type { Cluster, Fault, Options, State, Verdict } from "trial-kafka";

const options: Options = { scenario: "cluster.toml", args: ["--quiet"] };
[startCluster(), startCluster({}), startCluster(options)] satisfies Promise<Cluster>[];
withCluster(options, (kafka) => kafka.brokers) satisfies Promise<string[]>;
withCluster(options, async (kafka) => kafka.bootstrapServers) satisfies Promise<string>;

declare const kafka: Cluster;
declare const fault: Fault;
declare const text: string;
kafka.environment satisfies Readonly<Record<string, string | undefined>>;
[kafka.fault(text), kafka.fault({ kill: text }), kafka.dropResponses(text)] satisfies Promise<Fault>[];
[kafka.kill(text), kafka.pause(text), kafka.powerLoss(text), kafka.isolate(text)] satisfies Promise<Fault>[];
[fault.heal(), kafka.heal(), kafka.close()] satisfies Promise<void>[];
[fault, kafka] satisfies AsyncDisposable[];

const state: State = await kafka.state();
state.brokers satisfies { id: number; state: "running" | "starting" | "fenced" | "paused" | "down" }[];
state.partitions satisfies { topic: string; partition: number; leader: number | null }[];
state.partitions satisfies { replicas: number[]; isr: number[] }[];
state.controller satisfies number | null;
state.faults satisfies { id: number; name: string; active: boolean; took_effect: boolean }[];

const verdict: Verdict | undefined = await kafka.stop();
verdict satisfies { ok: boolean; text: string; report: string | undefined } | undefined;
verdict?.result.verdict satisfies string | undefined;
verdict?.result.findings satisfies { check: string; ruling: string; count: number; evidence: string }[] | undefined;
