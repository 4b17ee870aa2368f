/** The operator's options for images in MESOS containers. */
import type { Agent } from "node:http";
import type { Result } from "../../../worker/std/result.ts";
import type { LaunchError } from "../containerizer.ts";
import type { ImageSpec, OciRuntime } from "./spec.ts";

/** For image names without a registry. */
export const DEFAULT_REGISTRY = "https://registry-1.docker.io";

/** The values of `--oci-runtime`. */
export const RUNTIME_CHOICES = ["auto", "crun", "runc", "none"] as const;
export type RuntimeChoice = (typeof RUNTIME_CHOICES)[number];

export type ImageSource =
  /** The registry for names without one. Default: Docker Hub. */
  | { readonly kind: "REGISTRY"; readonly url: URL | undefined }
  /** A directory of `docker save` archives, named after their images. */
  | { readonly kind: "FOLDER"; readonly path: string };

/** Pulls images ahead of a launch. */
export interface ImageFetcher {
  /** Resolves when the image is stored. `signal` cancels the wait. */
  fetchImage(request: ImageRequest): Promise<Result<void, LaunchError>>;
}

export interface ImageRequest {
  readonly image: ImageSpec;
  /** Receives progress lines, and may contain credentials. */
  readonly sandboxDirectory: string;
  readonly signal: AbortSignal;
}

export interface ImageOptions {
  /** Absolute; made if missing. */
  readonly storeDirectory: string;
  /** The work directory. Only one agent may use a store. */
  readonly owner: string;
  readonly source: ImageSource;
  /** Registry credentials, as a path or as JSON. Default: Docker's own files. */
  readonly dockerConfig: string | undefined;
  readonly outward: ImageOutward;
  /** A pull fails after this long without a byte. */
  readonly stallMs: number;
  /** The error says why this machine has none, as a clause. Default: none. */
  readonly runtime?: Result<OciRuntime, string>;
  /** Looks for a runtime while there is none. It gets the AppArmor profile of containers. */
  readonly findRuntime?: (profile: string | undefined) => Promise<Result<OciRuntime, string>>;
  readonly log?: (line: string) => void;
  /** Called after each download. */
  readonly pulled?: (tookMs: number) => void;
}

/** Implemented by `agent/http-client`, which applies the operator's proxies and certificates. */
export interface ImageOutward {
  agentFor(url: URL): Agent;
}
