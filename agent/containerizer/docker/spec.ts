/** The Docker part of a container spec. Imports only types, because the pure core builds it. */

import type { DockerOverrides } from "../../../worker/protocol/docker/parameters.ts";

export type DockerNetwork =
  | { readonly mode: "host" | "bridge" | "none" }
  /** A network from `docker network create`. */
  | { readonly mode: "user"; readonly name: string };

export interface DockerPortMapping {
  readonly hostPort: number;
  readonly containerPort: number;
  /** Like "tcp". */
  readonly protocol: string;
}

export interface DockerVolume {
  readonly source: /** Absolute; made by Docker when it is missing. */
    | { readonly type: "HOST"; readonly path: string }
    /** Below the sandbox. */
    | { readonly type: "SANDBOX"; readonly path: string }
    /** `driver`: "local" when absent. */
    | {
        readonly type: "NAMED";
        readonly name: string;
        readonly driver?: string;
        readonly options: Readonly<Record<string, string>>;
      };
  /** Absolute. */
  readonly containerPath: string;
  readonly readOnly: boolean;
}

export interface DockerSpec {
  /** Set for a container on spare CPUs. Default: the daemon's. */
  readonly cgroupParent?: string;
  /** As the task names it: a name with a tag or a digest. */
  readonly image: string;
  /** The task's registry credentials: JSON as `docker login` writes it. */
  readonly credentials?: string;
  /** Pulled even when this machine has it. */
  readonly forcePull: boolean;
  /** The task has run in this sandbox before, so it may have left symlinks there. */
  readonly isRestart?: boolean;
  readonly network: DockerNetwork;
  readonly hostname?: string;
  readonly portMappings: readonly DockerPortMapping[];
  readonly volumes: readonly DockerVolume[];
  /** Whole GPUs. */
  readonly gpus: number;
  readonly privileged: boolean;
  /** The settings that weaken isolation, each like "the parameter 'cap-add'". */
  readonly privileges: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
  readonly overrides: DockerOverrides;
}

/** Where a task's sandbox is in its container, as in Mesos. */
export const DOCKER_SANDBOX = "/mnt/mesos/sandbox";

/** Holds the names of the secret variables as a JSON list, so that recovery knows them too. */
export const SECRETS_LABEL = "org.rimrock.secrets";

export interface DockerOptions {
  readonly socketPath: string;
  /** Registry credentials, as a path or as JSON. Default: Docker's own files. */
  readonly config?: string;
  /** Whether tasks may weaken their container's isolation. */
  readonly allowPrivileged: boolean;
  /** Whether to accept versions with known container escapes. */
  readonly allowVulnerable: boolean;
  /** A pull fails after this long without progress. */
  readonly pullStallMs: number;
}
