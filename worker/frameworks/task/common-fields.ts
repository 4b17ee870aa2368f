/**
 * The task fields that services, jobs and runs all store in the same form. Declare a new field
 * here, and run `npm run generate` and `npm run docs`: its type and comment go to the SDK, the
 * editors and the reference.
 *
 * Each field is optional and has no default. Stored definitions lack a new field, so a default
 * would restart every service whose file is applied again.
 */

import * as v from "valibot";
import { GPU_MODEL_LENGTH } from "../../protocol/claim-limits.ts";
import { amount, filledText, flag, mapOf, megabytes, spelled, whole } from "./schema.ts";

export const commonEntries = {
  /** CPU cores. */
  cpus: v.optional(amount(0.001)),
  /** Memory in MiB. Default: 128, or in a run 32, and 256 with `gang.launcher`. */
  mem: v.optional(megabytes(amount(0))),
  /** Disk space in MiB. */
  disk: v.optional(megabytes(amount(0))),
  /** The number of GPUs. Default: 0. */
  gpus: v.optional(whole(0)),
  /** Uses only GPUs whose name contains this text, ignoring case, such as `a100`. */
  gpuModel: v.optional(
    spelled(
      v.pipe(
        filledText,
        v.maxLength(GPU_MODEL_LENGTH, `must not exceed ${GPU_MODEL_LENGTH} characters`),
      ),
    ),
  ),
  /** The least memory of each GPU, in MiB or as a size such as `40G`. */
  gpuMemory: v.optional(megabytes(amount(1))),
  /** The number of other devices by kind, such as `{example.com/fuse: 1}`. */
  devices: v.optional(mapOf(whole(1))),
  /**
   * Runs the image as Docker would: as PID 1, and with Docker's capabilities, seccomp filter and
   * masked paths. An agent needs Docker or an OCI runtime (crun) for that. Default: false.
   */
  dockerDefaults: v.optional(flag),
} satisfies Record<string, v.OptionalSchema<v.GenericSchema, undefined>>;

/** `generate.mjs` publishes this type as `CommonFields`. */
export type DeclaredFields = v.InferOutput<v.ObjectSchema<typeof commonEntries, undefined>>;
