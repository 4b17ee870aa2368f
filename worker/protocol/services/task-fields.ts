/** The parts of a definition that describe one task, as stored. The names are Marathon's. */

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
  readonly cpus: number;
  readonly mem: number;
  readonly disk: number;
  readonly gpus: number;
}

export interface ResourceLimits {
  readonly cpus?: number | "unlimited" | undefined;
  readonly mem?: number | "unlimited" | undefined;
}

export interface Artifact {
  readonly uri: string;
  readonly extract: boolean;
  readonly executable: boolean;
  readonly cache: boolean;
  readonly destPath?: string | undefined;
}

/** A field, an operator in upper case, and a value if the operator takes one. */
export type Constraint = readonly string[];

export interface Network {
  readonly mode: "host" | "container/bridge" | "container";
  readonly name?: string | undefined;
  readonly labels?: Labels | undefined;
}

export type PortProtocol = "tcp" | "udp" | "udp,tcp";

export interface PortDefinition {
  /** The service port. With `requirePorts` it is the host port too. */
  readonly port: number;
  readonly protocol: PortProtocol;
  readonly name?: string | undefined;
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
  /** 0 stands for the number of the host port. */
  readonly containerPort: number;
  /** 0 stands for any offered port. Without it, the task takes no port of the agent. */
  readonly hostPort?: number | undefined;
  readonly servicePort: number;
  readonly protocol: PortProtocol;
  readonly name?: string | undefined;
  readonly labels: Labels;
  readonly networkNames?: readonly string[] | undefined;
}

export interface PersistentDisk {
  readonly type: "root" | "path" | "mount";
  /** MiB. */
  readonly size: number;
  readonly maxSize?: number | undefined;
  readonly profileName?: string | undefined;
  readonly constraints: readonly Constraint[];
}

export interface ExternalDisk {
  readonly name: string;
  readonly provider: string;
  readonly size?: number | undefined;
  readonly options: Labels;
  readonly shared: boolean;
}

/** Has exactly one of `hostPath`, `persistent`, `external` and `secret`. */
export interface Volume {
  readonly containerPath: string;
  /** Only a secret's volume may lack it. */
  readonly mode?: "RO" | "RW" | undefined;
  readonly hostPath?: string | undefined;
  readonly persistent?: PersistentDisk | undefined;
  readonly external?: ExternalDisk | undefined;
  readonly secret?: string | undefined;
}

export interface LinuxInfo {
  readonly seccomp?:
    | { readonly profileName?: string | undefined; readonly unconfined: boolean }
    | undefined;
  readonly ipcInfo?:
    | { readonly mode: "PRIVATE" | "SHARE_PARENT"; readonly shmSize?: number | undefined }
    | undefined;
}

export interface Docker {
  readonly image: string;
  readonly forcePullImage: boolean;
  readonly privileged: boolean;
  readonly parameters: readonly { readonly key: string; readonly value: string }[];
  readonly pullConfig?: { readonly secret: string } | undefined;
}

export interface Container {
  readonly type: "DOCKER" | "MESOS";
  readonly docker?: Docker | undefined;
  /** Absent on the host's network. */
  readonly portMappings?: readonly PortMapping[] | undefined;
  readonly volumes: readonly Volume[];
  readonly linuxInfo?: LinuxInfo | undefined;
}

/** What runs, with what, and where. An app adds what keeps it running. */
export interface TaskFields extends Sizes {
  readonly cmd?: string | undefined;
  readonly args: readonly string[];
  readonly user?: string | undefined;
  readonly env: Variables;
  readonly secrets: Secrets;
  readonly labels: Labels;
  readonly fetch: readonly Artifact[];
  readonly resourceLimits?: ResourceLimits | undefined;
  readonly container?: Container | undefined;
  readonly networks: readonly Network[];
  readonly constraints: readonly Constraint[];
  readonly taskKillGracePeriodSeconds?: number | undefined;
  readonly tty?: boolean | undefined;
}
