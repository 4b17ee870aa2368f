/** The options and results of `rimrock/compose`. */

import type { Deployment, Plan } from "../../worker/protocol/services/answers.ts";
import type { OperationCallbacks } from "../../worker/sdk/operation.ts";

/** Which project to apply, and how. */
export interface ProjectOptions {
  /** Compose files to merge in order, or one directory in which Compose finds its own. */
  readonly files: readonly string[];
  /** Only these services and their dependencies. Default: all of the active profiles. */
  readonly services?: readonly string[] | undefined;
  /** Updates the images from their registries. */
  readonly pull?: boolean | undefined;
  /** Pushes built images to this repository instead of the cluster. */
  readonly registry?: string | undefined;
  /** Ends a deployment in progress, and continues from the running instances. */
  readonly force?: boolean | undefined;
  /** Deploys even a service that cannot run on this cluster yet. */
  readonly anyway?: boolean | undefined;
}

/** The options of `planCompose` and `applyCompose`. Warnings go to `console.warn` by default. */
export interface ComposeOptions extends ProjectOptions, OperationCallbacks {
  /** All variables for Compose and Docker, including `PATH`. Default: `process.env`. */
  readonly environment?: Readonly<Record<string, string | undefined>> | undefined;
  /** Receives what Docker prints, such as the log of a build. */
  onOutput?(bytes: Uint8Array): void;
}

/** What applying a project would change, or has changed. */
export interface ComposeResult {
  /** The group of its services, such as `/shop`. */
  readonly project: string;
  /** Its changed fields are named by the Compose file's keys. */
  readonly plan: Plan;
  /** Missing after `planCompose`, and if nothing had to change. */
  readonly deployment?: Deployment | undefined;
}
