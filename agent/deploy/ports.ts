/** What `npm run deploy` needs from outside. */
import type { Transport } from "../../worker/sdk/transport.ts";
import type { Result } from "../../worker/std/result.ts";
import type { Secret } from "../../worker/std/secret.ts";
import type { Line } from "../cli/cluster-check/report.ts";
import type { Target } from "../cli/toolkit/connection/target.ts";

export interface Ports {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly wrangler: Wrangler;
  /** Reaches Cloudflare's API and the deployment. */
  openTransport(caFile?: string): Transport;
  /** Undefined without a terminal. Resolves with undefined at Ctrl-C and Ctrl-D. */
  readonly ask: ((question: string) => Promise<string | undefined>) | undefined;
  /** Runs the quick part of `rimrock cluster check`. */
  check(deployment: {
    readonly target: Target;
    readonly addresses: readonly string[];
    readonly isTokenNew: boolean;
  }): Promise<readonly Line[]>;
  say(text: string): void;
  warn(text: string): void;
  sleep(durationMs: number): Promise<void>;
}

export interface Wrangler {
  configuration(): Configuration;
  /** Undefined if nobody is logged in. */
  login(): Promise<Login | undefined>;
  /** The error is wrangler's output, which the user has seen. The upload may have succeeded. */
  deploy(upload: Upload, accountId: string): Promise<Result<void, string>>;
  /** Builds the Worker without calling the platform. */
  dryRun(upload: Upload): Promise<Result<void, string>>;
}

/** The headers that authenticate a call to Cloudflare's API. */
export type Login = Readonly<Record<string, Secret>>;

/** What wrangler.toml says. */
export interface Configuration {
  readonly name: string;
  readonly accountId: string | undefined;
  readonly variables: Readonly<Record<string, unknown>>;
  readonly migrationTags: readonly string[];
  readonly hasWorkersDev: boolean;
  readonly hasImageBucket?: boolean;
  readonly domains: readonly string[];
  /** The host names of routes that are not custom domains. */
  readonly routeHosts: readonly string[];
}

/** Variables and secrets that are not named keep their deployed values. */
export interface Bindings {
  readonly variables?: Readonly<Record<string, string>>;
  readonly secrets?: Readonly<Record<string, Secret>>;
}

export interface Upload extends Required<Bindings> {
  readonly name: string;
  /** Wrangler takes these by force, so they must belong to the Worker already. */
  readonly domains: readonly string[];
  /** The R2 bucket to bind as IMAGES. */
  readonly images?:
    | { readonly name: string; readonly jurisdiction: string | undefined }
    | undefined;
}

export function revealAll(secrets: Readonly<Record<string, Secret>>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(secrets).map(([name, secret]) => [name, secret.reveal()]),
  );
}
