/** A pod: containers that share an agent, a network and volumes, and start and end together. */

import type { RunFile } from "../runs/runs.ts";
import type { Check, Command, PodHealthCheck } from "./checks.ts";
import type {
  KillSelection,
  RimrockOptions,
  UnreachableStrategy,
  UpgradeStrategy,
} from "./policies.ts";
import type {
  Artifact,
  Labels,
  LinuxInfo,
  Network,
  PersistentDisk,
  ResourceLimits,
  Secrets,
  Sizes,
  Variables,
  Written,
} from "./task-fields.ts";

/** As stored: plain JSON with every default. Its version is kept beside it. */
export interface Pod {
  readonly id: string;
  readonly role: string;
  readonly user?: string | undefined;
  readonly labels: Labels;
  readonly environment: Variables;
  readonly secrets: Secrets;
  readonly containers: readonly PodContainer[];
  readonly volumes: readonly PodVolume[];
  readonly networks: readonly Network[];
  readonly scaling: { readonly kind: "fixed"; readonly instances: number };
  readonly scheduling: Scheduling;
  readonly executorResources: Omit<Sizes, "gpus">;
  readonly linuxInfo?: LinuxInfo | undefined;
  readonly legacySharedCgroups?: boolean | undefined;
  readonly rimrock: RimrockOptions;
}

export interface Scheduling {
  /** Times are in seconds. */
  readonly backoff: {
    readonly backoff: number;
    readonly backoffFactor: number;
    readonly maxLaunchDelay: number;
  };
  readonly upgrade: UpgradeStrategy;
  readonly placement: {
    readonly constraints: readonly PodConstraint[];
    readonly acceptedResourceRoles?: readonly string[] | undefined;
  };
  readonly killSelection: KillSelection;
  readonly unreachableStrategy: UnreachableStrategy;
}

interface PodConstraint {
  readonly fieldName: string;
  readonly operator: string;
  readonly value?: string | undefined;
}

/** With only a name, a directory that lasts as long as the instance's tasks. */
export interface PodVolume {
  readonly name: string;
  readonly host?: string | undefined;
  readonly persistent?: PersistentDisk | undefined;
  readonly secret?: string | undefined;
}

export interface PodContainer {
  readonly name: string;
  readonly resources: Sizes;
  readonly resourceLimits?: ResourceLimits | undefined;
  readonly exec?:
    | { readonly command: Command; readonly overrideEntrypoint?: boolean | undefined }
    | undefined;
  readonly image?: PodImage | undefined;
  readonly endpoints: readonly PodEndpoint[];
  readonly environment: Variables;
  readonly user?: string | undefined;
  readonly labels: Labels;
  readonly healthCheck?: PodHealthCheck | undefined;
  readonly check?: Check | undefined;
  readonly volumeMounts: readonly VolumeMount[];
  readonly artifacts: readonly Artifact[];
  readonly lifecycle?: { readonly killGracePeriodSeconds?: number | undefined } | undefined;
  readonly tty?: boolean | undefined;
  readonly linuxInfo?: LinuxInfo | undefined;
}

interface PodImage {
  readonly kind: "DOCKER" | "APPC";
  readonly id: string;
  readonly pullConfig?: { readonly secret: string } | undefined;
  readonly forcePull?: boolean | undefined;
  readonly labels?: Labels | undefined;
}

export interface PodEndpoint {
  readonly name: string;
  readonly containerPort?: number | undefined;
  readonly hostPort?: number | undefined;
  readonly protocol: readonly string[];
  readonly labels: Labels;
  readonly networkNames?: readonly string[] | undefined;
}

interface VolumeMount {
  readonly name: string;
  readonly mountPath: string;
  readonly readOnly?: boolean | undefined;
}

/** As sent. */
export type PodFile = Written<Omit<Pod, "containers">> &
  Pick<Pod, "id"> & {
    /** The containers, which start and end together. */
    readonly containers?: readonly (Written<PodContainer> & {
      /** Files or folders to copy into this container's sandbox, as in a service's `files`. */
      readonly files?: readonly (string | RunFile)[];
    })[];
  };
