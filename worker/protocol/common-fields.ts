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
}
