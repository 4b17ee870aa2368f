/**
 * Service, job and run files as people write them: the short fields that all three share, beside
 * each kind's own. The comments here are what editors show and what the reference lists.
 */

import type { Build } from "./files/image-build.ts";
import type { Job, Schedule } from "./jobs/job.ts";
import type { RunFile, RunSettings, RunTask, RunVolume } from "./runs/runs.ts";
import type { App } from "./services/app.ts";
import type { GroupFile } from "./services/group.ts";
import type { PodFile } from "./services/pod.ts";
import type { Container, Docker, PortMapping, Written } from "./services/task-fields.ts";

/** MiB, or a string with a unit: `256M`, `1.5G`. */
export type Size = number | string;

export interface ShortPort {
  /** The task finds the port's number in the variable `PORT_NAME`. */
  readonly name?: string;
  /** The port that the program listens on. Default: any free port. */
  readonly port?: number;
  /** The agent's port that leads to `port`. Default: any free port in bridge mode. */
  readonly hostPort?: number;
  /** Default: `tcp`. */
  readonly protocol?: "tcp" | "udp" | "udp,tcp";
}

/** A directory that outlives the task, and ties the instance to its agent. Services only. */
export interface ShortPersistentVolume {
  /** The directory's name in the sandbox, which is the task's working directory. */
  readonly name: string;
  /** The disk space to reserve. */
  readonly size: Size;
  /** Also mounts it at this path, such as `/var/lib/postgresql/data` in an image. */
  readonly path?: string;
}

/** A persistent directory that the services of a group mount together. Services only. */
export interface ShortSharedVolume {
  /** Its name within the group and role. */
  readonly shared: string;
  /** Where it is mounted. While it is empty, it is filled from this directory of the image. */
  readonly path: string;
  /** Read-only or read-write. Default: `RW`. */
  readonly mode?: "RO" | "RW";
  /** The disk space to reserve when it is created. Default: 256 MiB. */
  readonly size?: Size;
}

export interface ShortSecretVolume {
  /** The name of a stored secret. `NAME:KEY` picks one key of a secret that is a JSON object. */
  readonly secret: string;
  /** The file that holds the value. A relative path is in the sandbox. */
  readonly path: string;
}

export interface ShortTask {
  /**
   * A container image, such as `nginx:1.27`. It runs in Docker or in the agent's own `cgroups`
   * runtime. In a service or job, a `command` list needs Docker, unless you add
   * `container: {type: MESOS}` or `dockerDefaults: true`. A run always uses `cgroups`.
   */
  readonly image?: string;
  /**
   * Instead of `image`: a folder with a Dockerfile. The `rimrock` command builds it with Docker,
   * and uploads the image to the cluster. The API does not take this field.
   */
  readonly build?: string | Build;
  /**
   * A line for `sh -c`, or a list of a program and its arguments. It replaces the image's
   * entrypoint. Required without `image`.
   */
  readonly command?: string | readonly (string | number | boolean)[];
  /** Environment variables. `{secret: NAME}` takes the value from a stored secret. */
  readonly env?: Readonly<Record<string, string | number | boolean | { readonly secret: string }>>;
  /** CPU cores for each instance. Default: 1 in a service, 0.1 in a job or run. */
  readonly cpus?: number;
  /** Memory for each instance, such as `256M`. Default: 128 MiB, or 32 MiB in a run. */
  readonly mem?: Size;
  /** Disk space for each instance's sandbox. Default: 0, which reserves none. */
  readonly disk?: Size;
  /**
   * The ports that the program listens on: a name (`http`: any free port, in `$PORT_HTTP`), a
   * number (`80`, `53/udp`), or `HOST:CONTAINER`. In bridge mode, the default for an image in a
   * service or job, a number is published on a free port of the agent. On the host's network, the
   * agent must offer that very port. In a service without `image` and `command`, a list of numbers
   * is Marathon's field of service ports.
   */
  readonly ports?: readonly (number | string | ShortPort)[];
  /** Host paths (`/srv/site:/site:ro`), persistent volumes, and secrets as files. */
  readonly volumes?: readonly (
    | string
    | ShortPersistentVolume
    | ShortSharedVolume
    | ShortSecretVolume
    | RunVolume
  )[];
  /**
   * Files or folders to copy into the sandbox: `PATH` or `PATH:NAME`, relative to the definition
   * file. The `rimrock` command reads them; the API takes only `{name, base64}`. A run's files are
   * deleted from the control plane when it succeeds.
   */
  readonly files?: readonly (string | RunFile)[];
}

interface Header<Kind> {
  /** What the file describes. `rimrock apply` needs it only if no other field shows the kind. */
  readonly kind?: Kind;
  /** The JSON Schema for editors. Rimrock ignores it. */
  readonly $schema?: string;
}

/** Marathon's deprecated fields. Each is converted to the field that replaced it. */
interface OldFields {
  /** Deprecated: use `fetch`. */
  readonly uris?: readonly string[];
  /** Deprecated: use `networks`. */
  readonly ipAddress?: Readonly<Record<string, unknown>>;
  /** Container settings beyond `image`, `ports` and `volumes`. */
  readonly container?: Written<Omit<Container, "docker">> & {
    /** The image and its settings. */
    readonly docker?: Written<Docker> & {
      /** Deprecated: use `networks`. */
      readonly network?: "BRIDGE" | "HOST" | "USER";
      /** Deprecated: use `ports`. */
      readonly portMappings?: readonly Written<PortMapping>[];
    };
  };
}

interface ServiceName extends Partial<Pick<App, "id">> {
  /** The same as `id`. One of the two is required. */
  readonly name?: string;
}

/** A service in the short form, in Marathon's long form, or in a mix of both. */
export type ShortService = Header<"service"> &
  ServiceName &
  ShortTask &
  OldFields &
  Written<Omit<App, keyof ShortTask | "container" | "id">>;

/** A job in the short form, in the long form, or in a mix of both. */
export type ShortJob = Header<"job"> &
  Pick<Job, "name"> & {
    /**
     * When the job runs: a cron expression or an ISO 8601 interval, alone or with a time zone. A
     * job with neither a schedule nor `parents` runs only when it is started manually.
     */
    readonly schedule?: Schedule | string;
  } & ShortTask &
  Written<Omit<Job, keyof ShortTask | "name" | "schedule">>;

/** A definition in the short form, without defaults. To apply it, pass `JSON.stringify(file)`. */
export type WrittenFile = Readonly<Record<string, unknown>>;

/** What the published JSON Schemas describe. */
export interface DefinitionFiles {
  readonly service: ShortService | PodFile | GroupFile;
  readonly job: ShortJob;
  readonly run: ShortRun;
}

type ShortRunTask = ShortTask & Omit<RunTask, keyof ShortTask>;

/** A run: one task, or a group of `tasks`. */
export type ShortRun = Header<"run"> &
  RunSettings &
  ShortRunTask & {
    /**
     * Up to 16 tasks instead of one. They start together on one agent, and all are stopped if one
     * fails. The group takes another 0.01 CPUs, 32 MiB of memory and 1 MiB of disk.
     */
    readonly tasks?: readonly ShortRunTask[];
  };
