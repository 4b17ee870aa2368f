/** The parts of a definition that describe one task, as stored. The names are Marathon's. */

import type { CommonFields } from "../common-fields.ts";

/** A stored shape as people write it: a field may be left out, at any depth. */
export type Written<Stored> = Stored extends readonly unknown[]
  ? { readonly [Index in keyof Stored]: Written<Stored[Index]> }
  : Stored extends object
    ? { readonly [Field in keyof Stored]?: Written<Stored[Field]> | undefined }
    : Stored;

export type Labels = Readonly<Record<string, string>>;
/** `secret` is a key of the definition's `secrets`. */
export type Variables = Readonly<Record<string, string | { readonly secret: string }>>;
export type Secrets = Readonly<Record<string, { readonly source: string }>>;

/** `mem` and `disk` are in MiB. */
export interface Sizes {
  /** CPU cores. */
  readonly cpus: number;
  /** Memory in MiB. */
  readonly mem: number;
  /** Disk space in MiB. */
  readonly disk: number;
  /** The number of GPUs. Default: 0. */
  readonly gpus: number;
}

export interface ResourceLimits {
  /** CPU cores, or `unlimited`. */
  readonly cpus?: number | "unlimited" | undefined;
  /** Memory in MiB, or `unlimited`. */
  readonly mem?: number | "unlimited" | undefined;
}

export interface Artifact {
  /** What to download: a URL, a path on the agent, or a `data:` URI with the file's content. */
  readonly uri: string;
  /** Unpacks an archive. Default: true. */
  readonly extract: boolean;
  /** Makes the file executable. Default: false. */
  readonly executable: boolean;
  /** Keeps a copy on the agent for later launches. Default: false. */
  readonly cache: boolean;
  /** The file's path in the sandbox. Default: the last part of the URI. */
  readonly destPath?: string | undefined;
}

/** A field, an operator in upper case, and a value if the operator takes one. */
export type Constraint = readonly string[];

export interface Network {
  /**
   * `host`: the agent's network. `container/bridge`: a private address on the agent's bridge.
   * `container`, the default within an entry: the network `name`.
   */
  readonly mode: "host" | "container/bridge" | "container";
  /** The name of a CNI network, or of a Docker network for a container of type `DOCKER`. */
  readonly name?: string | undefined;
  /** For a job or run on `rimrock-private`: the group whose services it reaches, like `/shop`. */
  readonly project?: string | undefined;
  /**
   * On `rimrock-private`: it reaches only the tasks that share one of these, or that have no
   * `segments`. Names and ports then work as in Docker's networks. Default: the whole project.
   */
  readonly segments?: readonly Segment[] | undefined;
  /** With `segments`: it can connect to nothing outside them. Default: false. */
  readonly internal?: boolean | undefined;
  /** With `segments`: more names that only this task has for services, like `{database: db}`. */
  readonly links?: Labels | undefined;
  /** With `segments`: the domain that completes its hostname in its own `/etc/hosts`. */
  readonly domain?: string | undefined;
  /** Passed to the CNI plugins. Docker ignores them. */
  readonly labels?: Labels | undefined;
}

export interface Segment {
  /** Every name in the segment also resolves with a dot and this name. Required. */
  readonly name: string;
  /**
   * More names for a service in this segment, which others may have too. `web-*` names its
   * instances `web-1`, `web-2` and so on.
   */
  readonly aliases?: readonly string[] | undefined;
}

export type PortProtocol = "tcp" | "udp" | "udp,tcp";

export interface PortDefinition {
  /**
   * The port for load balancers; 0, the default, assigns one from 10000 to 24999. With
   * `requirePorts`, it is also the port on the agent.
   */
  readonly port: number;
  /** Default: `tcp`. */
  readonly protocol: PortProtocol;
  /** The task finds the port's number in the variable `PORT_NAME`. */
  readonly name?: string | undefined;
  /** Labels for load balancers. */
  readonly labels: Labels;
}

/** A port of a job or run on its agent's network. */
export interface HostPort {
  /** 0 means any free port. */
  readonly port: number;
  readonly protocol: PortProtocol;
  readonly name?: string | undefined;
}

export interface PortMapping {
  /** The port inside the container. 0, the default, means the same number as on the agent. */
  readonly containerPort: number;
  /**
   * The port on the agent; 0 means any free port. Default: 0 on the bridge, none on other networks.
   */
  readonly hostPort?: number | undefined;
  /** The port for load balancers; 0, the default, assigns one from 10000 to 24999. */
  readonly servicePort: number;
  /** Default: `tcp`. */
  readonly protocol: PortProtocol;
  /** The task finds the port's number in the variable `PORT_NAME`. */
  readonly name?: string | undefined;
  /** Labels for load balancers. */
  readonly labels: Labels;
  /** The network that `hostPort` leads into. Required with `hostPort` and several networks. */
  readonly networkNames?: readonly string[] | undefined;
}

export interface PersistentDisk {
  /** The kind of disk to use. Default: `root`, the agent's work directory. */
  readonly type: "root" | "path" | "mount";
  /** MiB. */
  readonly size: number;
  /** The largest `mount` disk to accept, in MiB. */
  readonly maxSize?: number | undefined;
  /** Not supported. */
  readonly profileName?: string | undefined;
  /** `[path, LIKE, EXPRESSION]` or `UNLIKE`: chooses among `path` or `mount` disks. */
  readonly constraints: readonly Constraint[];
}

export interface ExternalDisk {
  /** The name of the Docker volume. */
  readonly name: string;
  /** Must be `dvdi`. */
  readonly provider: string;
  /** Not supported. */
  readonly size?: number | undefined;
  /** `{dvdi/driver: NAME}` names the Docker volume driver. */
  readonly options: Labels;
  /** Lets several instances mount it at once. Default: false. */
  readonly shared: boolean;
}

export interface SharedDisk {
  /** Services of one group and role that give the same name get the same directory. */
  readonly name: string;
  /** The MiB to reserve when the volume is created. Default: 256. */
  readonly size?: number | undefined;
  /** Mounts only this folder or file of the volume. A missing folder is created. Needs an image. */
  readonly subPath?: string | undefined;
  /** Does not fill an empty volume from the image. Needs an image. Default: false. */
  readonly noCopy?: boolean | undefined;
  /** For Compose projects: the entry of `files` from which `subPath` is updated before a start. */
  readonly archive?: string | undefined;
}

/** Has exactly one of `hostPath`, `persistent`, `shared`, `external` and `secret`. */
export interface Volume {
  /** Where the volume appears in the task. A relative path is in the sandbox. */
  readonly containerPath: string;
  /** Read-only or read-write. Required, except for a secret. */
  readonly mode?: "RO" | "RW" | undefined;
  /** A path on the agent, or the `containerPath` of one of the task's persistent volumes. */
  readonly hostPath?: string | undefined;
  /** Makes it a persistent volume, which ties the instance to its agent. */
  readonly persistent?: PersistentDisk | undefined;
  /** Mounts a persistent volume of the service's group, which ties its users to one agent. */
  readonly shared?: SharedDisk | undefined;
  /** Mounts a Docker volume. */
  readonly external?: ExternalDisk | undefined;
  /** The secret whose value becomes the file's content. */
  readonly secret?: string | undefined;
}

export interface LinuxInfo {
  /**
   * `{profileName}` chooses one of the agent's seccomp profiles; `{unconfined: true}` uses none.
   */
  readonly seccomp?:
    | { readonly profileName?: string | undefined; readonly unconfined: boolean }
    | undefined;
  /** `{mode: PRIVATE, shmSize}` gives the task its own IPC namespace and /dev/shm. */
  readonly ipcInfo?:
    | { readonly mode: "PRIVATE" | "SHARE_PARENT"; readonly shmSize?: number | undefined }
    | undefined;
}

export interface Docker {
  /** The container image. */
  readonly image: string;
  /** Pulls the image for every launch. Default: false. */
  readonly forcePullImage: boolean;
  /**
   * Runs a privileged container, if the agent allows it. Only with Docker or `dockerDefaults`.
   * Default: false.
   */
  readonly privileged: boolean;
  /** Options of `docker run`, as `{key, value}`. Only in a container of type `DOCKER`. */
  readonly parameters: readonly { readonly key: string; readonly value: string }[];
  /** `{secret: NAME}`: the secret that holds the registry login, as a Docker `config.json`. */
  readonly pullConfig?: { readonly secret: string } | undefined;
}

export interface Container {
  /**
   * `DOCKER`, the default, needs an image and allows `portMappings`, `docker.parameters` and
   * `docker.privileged`. `MESOS` never uses Docker, and allows `linuxInfo` and `tty`.
   */
  readonly type: "DOCKER" | "MESOS";
  /** The image and its settings. */
  readonly docker?: Docker | undefined;
  /** The long form of `ports` on a bridge or named network. Absent on the agent's network. */
  readonly portMappings?: readonly PortMapping[] | undefined;
  /** The long form of `volumes`. */
  readonly volumes: readonly Volume[];
  /** Seccomp and IPC settings. Only with the type `MESOS`. */
  readonly linuxInfo?: LinuxInfo | undefined;
}

/** What runs, with what, and where. An app adds what keeps it running. */
export interface TaskFields extends Sizes, Omit<CommonFields, keyof Sizes> {
  /** The long form of `command`: a line for `sh -c`. */
  readonly cmd?: string | undefined;
  /**
   * A program and its arguments. With an image, these are arguments for its entrypoint; in a
   * `MESOS` container without an entrypoint, for the program of its `CMD`.
   */
  readonly args: readonly string[];
  /** The Unix user that runs the task. Default: the agent's user. */
  readonly user?: string | undefined;
  /** Environment variables. `{secret: NAME}` takes the value from `secrets`. */
  readonly env: Variables;
  /**
   * Local names for stored secrets: `{db: {source: prod/db}}`. The source `prod/db:password` picks
   * one key of a JSON secret. Without an entry, `{secret: NAME}` names a stored secret.
   */
  readonly secrets: Secrets;
  /** Your own names and values, which each task carries. */
  readonly labels: Labels;
  /** Files to download into the sandbox before each launch. */
  readonly fetch: readonly Artifact[];
  /** How much CPU and memory the task may burst to, above what it requests. */
  readonly resourceLimits?: ResourceLimits | undefined;
  /** Container settings beyond `image`, `ports` and `volumes`. */
  readonly container?: Container | undefined;
  /**
   * The task's networks. Default: the agent's own, or the bridge if `ports` has `HOST:CONTAINER` or
   * an image's port number.
   */
  readonly networks: readonly Network[];
  /**
   * Placement rules: `[FIELD, OPERATOR, VALUE]`. FIELD is `hostname`, `@region`, `@zone` or an
   * agent attribute. OPERATOR is `IS`, or `LIKE` or `UNLIKE` with an RE2 expression; services also
   * have `UNIQUE`, `CLUSTER`, `GROUP_BY` and `MAX_PER`.
   */
  readonly constraints: readonly Constraint[];
  /** The time from SIGTERM to SIGKILL when the task is stopped. Default: the agent's setting. */
  readonly taskKillGracePeriodSeconds?: number | undefined;
  /** Gives the task a terminal. Not with Docker. */
  readonly tty?: boolean | undefined;
}
