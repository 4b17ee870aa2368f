/** Parses the deployment's configuration from its bindings, and reports all mistakes at once. */

import type { HookReach } from "../api/hook-reach.ts";
import { isPolicyName, policies } from "../core/allocator/policies/index.ts";
import type { MasterSettings } from "../core/state/settings.ts";
import { defaultSettings, hostedSettings } from "../core/state/settings.ts";
import { type HistoryVariables, readHistory } from "../history/settings.ts";
import { parseDomainText } from "../protocol/agents/domain-text.ts";
import { UPLOAD_LIMIT_BYTES } from "../protocol/files/blobs.ts";
import { ISOLATION_MODES } from "../protocol/tasks/isolation.ts";
import { assert } from "../std/assert.ts";
import { parseBytes } from "../std/bytes.ts";
import { parseDurationMs } from "../std/duration.ts";
import { err, ok, type Result } from "../std/result.ts";
import type { Secret } from "../std/secret.ts";
import { isIpv4 } from "../std/subnets.ts";
import { type AccessVariables, readAccess, readHookReach } from "./access.ts";
import { buildFacts, type VersionMetadata } from "./build.ts";
import { type BucketSettings, type OutputVariables, readBucket } from "./output.ts";
import { parsePrices } from "./prices.ts";

export interface Config {
  readonly master: MasterSettings;
  readonly hookReach: HookReach;
  /** The valid root secrets, newest first. */
  readonly secrets: readonly Secret[];
  readonly bucket?: BucketSettings;
  /** Infinity: no limit. */
  readonly uploadLimitBytes: number;
  /** The secret that authenticates the local front door, if there is one. */
  readonly frontDoorKey?: string;
}

export interface ConfigError {
  readonly variable: string;
  /** What is wrong and what to set, without the variable's name. */
  readonly message: string;
}

/** The raw, unchecked variables. */
export interface Variables extends AccessVariables, HistoryVariables, OutputVariables {
  /**
   * The host name that the master reports to frameworks, such as a proxy's. If host name, IP
   * address and port are all unset, a deployment reports the address that the client used.
   */
  readonly RIMROCK_HOSTNAME?: string;
  /** The IPv4 address that the master reports to frameworks. */
  readonly RIMROCK_IP?: string;
  /** The port that the master reports to frameworks. */
  readonly RIMROCK_PORT?: string | number;
  /**
   * Do not set it: `rimrock start --host 0.0.0.0` sets it unless you set the host name, IP address
   * or port. The master then reports the IPv4 address that a client used, except for loopback.
   */
  readonly RIMROCK_ADDRESS_GUESSED?: string;
  /**
   * The master withdraws an offer that a framework has held this long (default `10mins`; `none`:
   * never). Pending services, jobs and runs shorten the time.
   */
  readonly RIMROCK_OFFER_TIMEOUT?: string;
  /**
   * The longest time for which the master withholds an unchanged offer from a framework that keeps
   * declining it (default `5mins` on Cloudflare, otherwise `none`: only the time that the framework
   * asks for).
   */
  readonly RIMROCK_MAX_OFFER_BACKOFF?: string;
  /**
   * A disconnected framework keeps its tasks at least this long, even if its `failover_timeout` is
   * shorter (default `2mins` on Cloudflare, otherwise `none`). Set it behind a proxy that may cut
   * connections.
   */
  readonly RIMROCK_MIN_FAILOVER_TIMEOUT?: string;
  /** The most offers that a framework may hold at once (default 1000; `none`: no limit). */
  readonly RIMROCK_MAX_OFFERS_PER_FRAMEWORK?: string | number;
  /**
   * The allocation policy of a new cluster: `drf` (default), `priority` or `random`. Change it
   * later with `rimrock policy set`.
   */
  readonly RIMROCK_POLICY?: string;
  /**
   * The isolation mode of a new cluster: `strict` or `trusted` (default: not set). The first
   * `npm run deploy` asks for it. Change a cluster's mode with `rimrock isolation set`.
   */
  readonly RIMROCK_ISOLATION?: string;
  /**
   * How much a top-level role may store in built images and large files (default `100GB`; `none`:
   * no limit). It does not apply to operators' uploads.
   */
  readonly RIMROCK_UPLOAD_LIMIT?: string;
  /** Prices per resource-hour for usage reports, like `cpus=0.04,mem=0.005/GB`. */
  readonly RIMROCK_PRICES?: string;
  /**
   * An agent becomes unreachable after no contact for this time (default `15secs`; 1 s to 15 min)
   * multiplied by `RIMROCK_MAX_AGENT_PING_TIMEOUTS`.
   */
  readonly RIMROCK_AGENT_PING_TIMEOUT?: string;
  /** How many ping timeouts make an agent unreachable (default 5). */
  readonly RIMROCK_MAX_AGENT_PING_TIMEOUTS?: string | number;
  /** Do not set it: `rimrock start` generates this key for its local proxy at every start. */
  readonly RIMROCK_FRONT_DOOR_KEY?: string;
  /**
   * The master's fault domain, as `REGION/ZONE`. If unset, agents of all regions count as local.
   */
  readonly RIMROCK_DOMAIN?: string;
  /** The account's Workers plan, `free` or `paid` (default). `npm run deploy` sets it. */
  readonly RIMROCK_PLAN?: string;
  /** Do not set it: Cloudflare provides the Worker's version. */
  readonly RIMROCK_VERSION?: VersionMetadata;
}

export function readConfig(env: Variables): Result<Config, readonly ConfigError[]> {
  const errors: ConfigError[] = [];
  const address = readAddress(env, errors);
  const durations = readDurations(env, errors);
  const maxOffersPerFramework = readMaxOffers(env, errors);
  const policy = readPolicy(env, errors);
  const isolation = readIsolation(env, errors);
  const uploadLimitBytes = readUploadLimit(env, errors);
  const prices = readPrices(env, errors);
  const agentPing = readAgentPing(env, errors);
  const domain = readDomain(env, errors);
  const complain = (variable: string, message: string) => void errors.push({ variable, message });
  const { secrets, ...access } = readAccess(env, complain);
  const bucket = readBucket(env, complain);
  const hookReach = readHookReach(env, complain);
  readHistory(env, complain);
  if (env.RIMROCK_PLAN && env.RIMROCK_PLAN !== "paid" && !isFreePlan(env))
    complain("RIMROCK_PLAN", `is '${env.RIMROCK_PLAN}'; set free or paid, or leave it out.`);
  if (errors.length > 0) return err(errors);
  const build = buildFacts(env.RIMROCK_VERSION);
  const master = {
    ...defaultSettings,
    address,
    ...durations,
    maxOffersPerFramework,
    ...access,
    policy,
    isolation,
    prices,
    agentPing,
    domain,
    build,
  };
  const frontDoorKey = env.RIMROCK_FRONT_DOOR_KEY;
  return ok({
    master,
    secrets,
    bucket,
    hookReach,
    uploadLimitBytes,
    ...(frontDoorKey !== undefined && { frontDoorKey }),
  });
}

/** For the objects: the edge refuses every request of a misconfigured deployment before them. */
export function configOf(env: Variables): Config {
  const config = readConfig(env);
  assert(config.ok, config.ok ? "" : describeConfigErrors(config.error));
  return config.value;
}

export function settingsOf(env: Variables): MasterSettings {
  return configOf(env).master;
}

/** One line per mistake. */
export function describeConfigErrors(errors: readonly ConfigError[]): string {
  return errors.map(({ variable, message }) => `${variable} ${message}`).join("\n");
}

function readAddress(env: Variables, errors: ConfigError[]): MasterSettings["address"] {
  const { hostname, ip, port } = defaultSettings.address;
  const given = {
    hostname: env.RIMROCK_HOSTNAME ?? hostname,
    ip: env.RIMROCK_IP ?? ip,
    port: Number(env.RIMROCK_PORT ?? port),
  };
  if (given.hostname === "" || /[\s/]/.test(given.hostname)) {
    errors.push({ variable: "RIMROCK_HOSTNAME", message: "is not a valid hostname." });
  }
  if (!isIpv4(given.ip)) {
    const message = `is '${given.ip}'; set the IPv4 address (a.b.c.d) that clients connect to.`;
    errors.push({ variable: "RIMROCK_IP", message });
  }
  if (!Number.isInteger(given.port) || given.port < 1 || given.port > 65_535) {
    const message = `is '${env.RIMROCK_PORT}'; set a port from 1 to 65535.`;
    errors.push({ variable: "RIMROCK_PORT", message });
  }
  return given;
}

/** Whether the address is configured. If not, each client sees the address that it used. */
export function hasAddress(env: Variables): boolean {
  return [env.RIMROCK_HOSTNAME, env.RIMROCK_IP, env.RIMROCK_PORT].some((one) => one !== undefined);
}

/** The address that a request was made to; undefined: it has none that could be asked again. */
export function addressIn(url: string): MasterSettings["address"] | undefined {
  if (!URL.canParse(url)) return undefined;
  const { hostname, port, protocol } = new URL(url);
  const usual = protocol === "https:" ? 443 : 80;
  return { hostname, ip: isIpv4(hostname) ? hostname : "", port: Number(port || usual) };
}

/** The value that disables a limit. An unset variable means the default. */
const NONE = "none";

/** Cloudflare provides the version binding; `rimrock start` does so only with `--strict`. */
export function isHosted(env: Variables): boolean {
  return env.RIMROCK_VERSION !== undefined;
}

/** Whether Cloudflare's daily or spending limits apply. */
export function hasAccountLimits(env: Variables): boolean {
  return isHosted(env) || isFreePlan(env);
}

export function isFreePlan(env: Variables): boolean {
  return env.RIMROCK_PLAN === "free";
}

type Durations = Pick<
  MasterSettings,
  "offerTimeoutMs" | "maxOfferBackoffMs" | "minFailoverTimeoutMs"
>;

function readDurations(env: Variables, errors: ConfigError[]): Durations {
  const defaults: Durations = { ...defaultSettings, ...(isHosted(env) && hostedSettings) };
  const read = (variable: keyof Variables, setting: keyof Durations): number | undefined => {
    const text = String(env[variable] ?? "");
    if (text === "") return defaults[setting];
    if (text === NONE) return undefined;
    const parsed = parseDurationMs(text);
    if (parsed.ok && parsed.value > 0) return parsed.value;
    const message = `is '${text}'; set a duration such as 30secs or 5mins, '${NONE}', or leave it out.`;
    errors.push({ variable, message });
    return undefined;
  };
  return {
    offerTimeoutMs: read("RIMROCK_OFFER_TIMEOUT", "offerTimeoutMs"),
    maxOfferBackoffMs: read("RIMROCK_MAX_OFFER_BACKOFF", "maxOfferBackoffMs"),
    minFailoverTimeoutMs: read("RIMROCK_MIN_FAILOVER_TIMEOUT", "minFailoverTimeoutMs"),
  };
}

function readMaxOffers(env: Variables, errors: ConfigError[]): number | undefined {
  const text = String(env.RIMROCK_MAX_OFFERS_PER_FRAMEWORK ?? "");
  if (text === "") return defaultSettings.maxOffersPerFramework;
  if (text === NONE) return undefined;
  const most = Number(text);
  if (Number.isSafeInteger(most) && most >= 1) return most;
  const message = `is '${text}'; set a whole number of 1 or more, '${NONE}', or leave it unset.`;
  errors.push({ variable: "RIMROCK_MAX_OFFERS_PER_FRAMEWORK", message });
  return undefined;
}

function readUploadLimit(env: Variables, errors: ConfigError[]): number {
  const text = String(env.RIMROCK_UPLOAD_LIMIT ?? "");
  if (text === "") return UPLOAD_LIMIT_BYTES;
  if (text === NONE) return Infinity;
  const parsed = parseBytes(text);
  if (parsed.ok && parsed.value > 0) return parsed.value;
  const message = `is '${text}'; set a size such as 500GB, '${NONE}', or leave it out.`;
  errors.push({ variable: "RIMROCK_UPLOAD_LIMIT", message });
  return UPLOAD_LIMIT_BYTES;
}

function readPolicy(env: Variables, errors: ConfigError[]): string {
  const name = env.RIMROCK_POLICY;
  if (name === undefined || name === "") return defaultSettings.policy;
  if (isPolicyName(name)) return name;
  const message = `is '${name}'; set one of ${Object.keys(policies).join(", ")}, or leave it out.`;
  errors.push({ variable: "RIMROCK_POLICY", message });
  return defaultSettings.policy;
}

function readIsolation(env: Variables, errors: ConfigError[]): MasterSettings["isolation"] {
  const text = env.RIMROCK_ISOLATION;
  const mode = ISOLATION_MODES.find((known) => known === text);
  const message = `is '${text}'; set strict or trusted, or leave it out.`;
  if (text && mode === undefined) errors.push({ variable: "RIMROCK_ISOLATION", message });
  return mode;
}

function readPrices(env: Variables, errors: ConfigError[]): MasterSettings["prices"] {
  if (!env.RIMROCK_PRICES) return undefined;
  const parsed = parsePrices(String(env.RIMROCK_PRICES));
  if (parsed.ok) return parsed.value;
  errors.push({ variable: "RIMROCK_PRICES", message: parsed.error });
  return undefined;
}

/** Bounds as in Mesos. */
const PING_TIMEOUT_MS = { least: 1_000, most: 900_000 };

function readAgentPing(env: Variables, errors: ConfigError[]): MasterSettings["agentPing"] {
  const given = { ...defaultSettings.agentPing };
  const timeout = env.RIMROCK_AGENT_PING_TIMEOUT;
  if (timeout !== undefined && timeout !== "") {
    const parsed = parseDurationMs(timeout);
    const { least, most } = PING_TIMEOUT_MS;
    if (parsed.ok && parsed.value >= least && parsed.value <= most) given.timeoutMs = parsed.value;
    else {
      const message = `is '${timeout}'; set a duration from 1secs to 15mins, or leave it out.`;
      errors.push({ variable: "RIMROCK_AGENT_PING_TIMEOUT", message });
    }
  }
  const count = env.RIMROCK_MAX_AGENT_PING_TIMEOUTS;
  if (count !== undefined && count !== "") {
    given.maxTimeouts = Number(count);
    if (
      !Number.isInteger(given.maxTimeouts) ||
      given.maxTimeouts < 1 ||
      given.maxTimeouts > 1_000
    ) {
      const message = `is '${count}'; set a whole number from 1 to 1000, or leave it out.`;
      errors.push({ variable: "RIMROCK_MAX_AGENT_PING_TIMEOUTS", message });
    }
  }
  return given;
}

function readDomain(env: Variables, errors: ConfigError[]): MasterSettings["domain"] {
  const text = env.RIMROCK_DOMAIN;
  if (text === undefined || text === "") return undefined;
  const parsed = parseDomainText(text);
  if (parsed.ok) return parsed.value;
  errors.push({ variable: "RIMROCK_DOMAIN", message: `'${text}' ${parsed.error}.` });
  return undefined;
}
