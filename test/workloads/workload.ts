import type { Site } from "./site.ts";

/** A real program, deployed from its documented files, and the proof that it works. */
export interface Workload {
  readonly name: string;
  /** What it installs, in docs/examples. Commands run in the first. Default: its name. */
  readonly examples?: readonly string[];
  readonly machines: number;
  /** Of each agent. Default: 4 CPUs and 4 GB. */
  readonly resources?: string;
  /** The first three bytes of the machines' addresses. Default: 10.77.0. May be in 127.0.0.0/8. */
  readonly network?: string;
  /** How long one command or wait may take. Default: 10 minutes. */
  readonly patienceMs?: number;
  /** A directory that the client and all machines have in common, and agents share with tasks. */
  readonly sharedDirectory?: string;
  /** Keeps the agents' work directories on the host, for `powerOn`. */
  readonly reboots?: boolean;
  readonly agentFlags?: readonly string[];
  /** Runs on the host after the installation, which has the package registries. */
  readonly build?: () => void | Promise<void>;
  /** Checks a result, removes a machine, and checks again. Throws if anything is wrong. */
  readonly prove: (site: Site) => Promise<void>;
}
