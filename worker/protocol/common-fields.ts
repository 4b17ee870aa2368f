// Generated from worker/frameworks/task/common-fields.ts by `npm run generate`; do not edit.

export interface CommonFields {
  /** CPU cores. */
  readonly cpus?: number;
  /** Memory in MiB. Default: 128, or in a run 32, and 256 with `gang.launcher`. */
  readonly mem?: number;
  /** Disk space in MiB. */
  readonly disk?: number;
  /** The number of GPUs. Default: 0. */
  readonly gpus?: number;
  /** Uses only GPUs whose name contains this text, ignoring case, such as `a100`. */
  readonly gpuModel?: string;
  /** The least memory of each GPU, in MiB or as a size such as `40G`. */
  readonly gpuMemory?: number;
  /** The number of other devices by kind, such as `{example.com/fuse: 1}`. */
  readonly devices?: Readonly<Record<string, number>>;
  /** Runs the image as Docker would: as PID 1, and with Docker's capabilities, seccomp filter and
   * masked paths. An agent needs Docker or an OCI runtime (crun) for that. Default: false. */
  readonly dockerDefaults?: boolean;
}
