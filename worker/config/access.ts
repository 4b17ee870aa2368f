/** The variables that decide who may call a deployment, how much, and where its objects live. */

import { type HookReach, PUBLIC_HTTPS, parseHookReach } from "../api/hook-reach.ts";
import { parseOpenRealms, type Realm } from "../api/realms.ts";
import {
  defaultSettings,
  type MasterSettings,
  type PrincipalLimits,
} from "../core/state/settings.ts";
import {
  JURISDICTIONS,
  jurisdictionProblem,
  LOCATIONS,
  rootSecretNames,
} from "../protocol/deployment.ts";
import { Secret } from "../std/secret.ts";

export interface AccessVariables {
  /**
   * The root secret, of 32 characters or more, which `npm run deploy` creates. A rotation adds
   * `RIMROCK_SECRET_2`, `_3`, …; the newest two are valid. Without a root secret, a deployment
   * responds with 503 unless authentication is disabled entirely.
   */
  readonly RIMROCK_SECRET?: string;
  /**
   * `hex` accepts only root secrets of 64 or more hexadecimal digits without a repeating pattern.
   * The first build of a deploy button sets it, because there a person enters the secret.
   */
  readonly RIMROCK_SECRET_FORMAT?: string;
  /**
   * Disables authentication: `yes`, `no` (default), or a list of realms such as `readonly,agents`.
   * `npm run deploy` sets it from `--open` and `--close`.
   */
  readonly RIMROCK_OPEN?: string;
  /**
   * The rate limits of each principal and machine. Name any of the defaults to change them:
   * `calls:2000;bytes:16777216;registrations:50;streams:500`. `streams` counts open streams; the
   * others are per second, and allow a burst of ten seconds' worth.
   */
  readonly RIMROCK_PRINCIPAL_LIMITS?: string;
  /** Allowed webhook targets besides public HTTPS, like `http,private,loopback,10.1.0.0/16`. */
  readonly RIMROCK_HOOK_ALLOW?: string;
  /**
   * The region in which new objects are created. `npm run deploy` stores it as a secret, so that no
   * upgrade drops it.
   */
  readonly RIMROCK_LOCATION?: string;
  /**
   * The jurisdiction of all objects, also stored as a secret. Another value would hide every
   * existing object, so the Worker rejects all requests while it contradicts `RIMROCK_PLACE`.
   */
  readonly RIMROCK_JURISDICTION?: string;
  /** Where the data is, as `npm run deploy` has recorded it. */
  readonly RIMROCK_PLACE?: string;
}

interface Access extends Pick<MasterSettings, "openRealms" | "principalLimits"> {
  readonly secrets: readonly Secret[];
}

type Complain = (variable: string, message: string) => void;

const SECRET_LENGTH_MIN = 32;
/** 64 random digits have about 56 different pairs of neighbors, and practically never so few. */
const HEX_PAIRS_MIN = 36;

export function readAccess(env: AccessVariables, complain: Complain): Access {
  const places = [
    ["RIMROCK_LOCATION", LOCATIONS],
    ["RIMROCK_JURISDICTION", JURISDICTIONS],
  ] as const;
  for (const [variable, known] of places) {
    const text = env[variable];
    if (text && !known.includes(text)) complain(variable, `must be one of ${known.join(", ")}.`);
  }
  const moved = jurisdictionProblem(env.RIMROCK_JURISDICTION, env.RIMROCK_PLACE);
  if (moved) complain("RIMROCK_JURISDICTION", moved);
  return {
    secrets: readSecrets(env, complain),
    openRealms: readOpenRealms(env, complain),
    principalLimits: readLimits(env, complain),
  };
}

export function readHookReach(env: AccessVariables, complain: Complain): HookReach {
  const reach = parseHookReach(String(env.RIMROCK_HOOK_ALLOW ?? ""));
  if (!reach.ok) complain("RIMROCK_HOOK_ALLOW", reach.error);
  return reach.ok ? reach.value : PUBLIC_HTTPS;
}

function readSecrets(env: AccessVariables, complain: Complain): readonly Secret[] {
  const format = env.RIMROCK_SECRET_FORMAT;
  if (format && format !== "hex") complain("RIMROCK_SECRET_FORMAT", "must be hex, or left out.");
  const given = new Map<string, unknown>(Object.entries(env).filter(([, value]) => value !== ""));
  return rootSecretNames([...given.keys()])
    .slice(0, 2)
    .map((variable) => {
      const text = String(given.get(variable));
      if (format === "hex" && !looksRandom(text)) {
        complain(
          variable,
          "must be 64 random hexadecimal digits; generate a value with: openssl rand -hex 32",
        );
      } else if (text.length < SECRET_LENGTH_MIN) {
        complain(
          variable,
          `must have at least ${SECRET_LENGTH_MIN} random characters; generate a value with: ` +
            "openssl rand -hex 32",
        );
      }
      return new Secret(text);
    });
}

function looksRandom(text: string): boolean {
  const pairs = new Set(Array.from(text, (_, at) => text.slice(at, at + 2)));
  return /^[0-9a-f]{64,}$/i.test(text) && pairs.size >= HEX_PAIRS_MIN;
}

function readOpenRealms(
  { RIMROCK_OPEN = "" }: AccessVariables,
  complain: Complain,
): readonly Realm[] {
  const open = parseOpenRealms(String(RIMROCK_OPEN));
  if (!open.ok) complain("RIMROCK_OPEN", open.error);
  return open.ok ? open.value : [];
}

function readLimits(env: AccessVariables, complain: Complain): PrincipalLimits {
  const limits = { ...defaultSettings.principalLimits };
  for (const part of String(env.RIMROCK_PRINCIPAL_LIMITS ?? "").split(/[;,]/)) {
    const [, name = "", value] = /^\s*(\w+)\s*[:=]\s*([1-9]\d{0,14})\s*$/.exec(part) ?? [];
    if (Object.hasOwn(limits, name)) Object.assign(limits, { [name]: Number(value) });
    else if (part.trim() !== "") {
      const names = Object.keys(limits).join(", ");
      complain(
        "RIMROCK_PRINCIPAL_LIMITS",
        `contains the invalid entry '${part}'; write NAME:NUMBER, where NAME is one of ${names}.`,
      );
    }
  }
  return limits;
}
