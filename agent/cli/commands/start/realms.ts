/**
 * Decides which realms of a local cluster serve callers without credentials.
 *
 * 1. A realm is as its flag, --open or RIMROCK_OPEN says.
 * 2. Off loopback or behind a proxy, every other realm is closed.
 * 3. On loopback, the others are open if an --authenticate_http_* flag is on, as in Mesos, or if
 *    nothing asks for credentials, neither now nor at an earlier start.
 */

import { parseOpenRealms, type Realm, realms } from "../../../../worker/api/realms.ts";
import { type Flags, type FlagValues, failUsage, orFail } from "../../toolkit/command.ts";
import { isLoopbackHost } from "../../toolkit/connection/cluster-url.ts";

const mesosSwitch = (callers: string) =>
  ({
    kind: "text",
    placeholder: "",
    help: `require authentication for ${callers}`,
  }) as const;
const authenticator = (only: string) =>
  ({
    kind: "text",
    placeholder: "NAME",
    help: "accepted for Mesos compatibility; the only value",
    choices: [only],
  }) as const;

export const accessFlags = {
  "trusted-proxy": {
    kind: "texts",
    placeholder: "ADDRESS",
    help: "take client addresses from X-Forwarded-For if this IP address or network sends it",
  },
  open: {
    kind: "switch",
    help: "disable authentication (or set RIMROCK_OPEN=yes)",
  },
  credentials: {
    kind: "text",
    placeholder: "FILE",
    help: "Mesos credentials file; replaces the stored passwords",
  },
  acls: {
    kind: "text",
    placeholder: "FILE",
    help: "Mesos access control lists, as a file or inline JSON",
  },
  authenticate_http_readonly: mesosSwitch("read-only API calls"),
  authenticate_http_readwrite: mesosSwitch("API calls that change the cluster"),
  authenticate_http_frameworks: mesosSwitch("frameworks"),
  authenticate_frameworks: mesosSwitch("frameworks"),
  authenticate_agents: mesosSwitch("agents"),
  http_authenticators: authenticator("basic"),
  http_framework_authenticators: authenticator("basic"),
  authenticators: authenticator("crammd5"),
  authorizers: authenticator("local"),
} as const satisfies Flags;

export type AccessValues = FlagValues<typeof accessFlags>;

/** Gives Mesos' switches a value: `--x` becomes `--x=true`, and `--no-x` becomes `--x=false`. */
export function respellMesosSwitch(word: string): string {
  const [, no, typed, value] = /^--(no-)?(authenticate[_-][\w-]+)(=.*)?$/.exec(word) ?? [];
  if (typed === undefined || (no && value)) return word;
  const name = typed.replaceAll("-", "_").replace("slaves", "agents");
  return `--${name}${value ?? (no ? "=false" : "=true")}`;
}

export interface Openness {
  readonly open: readonly Realm[];
  /** What has decided: flags or the variable, an earlier start, or the default for loopback. */
  readonly cause: "ASKED" | "EARLIER_START" | "LOOPBACK";
}

interface Circumstances {
  readonly host: string;
  /** The value of RIMROCK_OPEN. */
  readonly variable: string | undefined;
  readonly wasClosed: boolean;
}

/** Ends the command if the flags contradict each other, or leave a public address unguarded. */
export function chooseRealms(
  values: AccessValues,
  { host, variable, wasClosed }: Circumstances,
): Openness {
  const needs = needsOf(values);
  const text = values.open ? "yes" : variable?.trim();
  const listed = text
    ? orFail(parseOpenRealms(text), (why) => failUsage(`RIMROCK_OPEN ${why}`))
    : undefined;
  const disputed = listed?.find((realm) => needs[realm]);
  if (disputed !== undefined) {
    failUsage(
      `${values.open ? "--open" : "RIMROCK_OPEN"} disables authentication for the ${disputed} ` +
        "API, but an --authenticate flag requires it; remove one of them",
    );
  }
  const isAsked =
    listed !== undefined ||
    values.credentials !== undefined ||
    realms.some((realm) => needs[realm]);
  const isProxied = values["trusted-proxy"].length > 0;
  const isPrivate = isLoopbackHost(host) && !isProxied;
  if (!isAsked && !wasClosed) {
    if (isPrivate) return { open: realms, cause: "LOOPBACK" };
    failUsage(
      `${isProxied ? "a proxy" : `--host ${host}`} would let other machines run commands here without authentication: use ` +
        "--credentials FILE for passwords, RIMROCK_OPEN=no for tokens only, or --open on a trusted network",
    );
  }
  const hasHttpFlag =
    needs.readonly || needs.readwrite || truthOf(values, "authenticate_http_frameworks");
  const mesosDefault = hasHttpFlag && isPrivate ? realms.filter((realm) => realm !== "access") : [];
  const otherwise = listed ?? mesosDefault;
  const open = realms.filter((realm) =>
    needs[realm] === undefined ? otherwise.includes(realm) : !needs[realm],
  );
  return { open, cause: isAsked ? "ASKED" : "EARLIER_START" };
}

/** Whether each realm needs credentials, as far as the flags say. */
function needsOf(values: AccessValues): { readonly [R in Realm]?: boolean | undefined } {
  // In Mesos this flag concerns the old drivers only, so switching it off opens nothing.
  const ofDrivers = truthOf(values, "authenticate_frameworks") || undefined;
  return {
    readonly: truthOf(values, "authenticate_http_readonly"),
    readwrite: truthOf(values, "authenticate_http_readwrite"),
    frameworks: truthOf(values, "authenticate_http_frameworks") ?? ofDrivers,
    agents: truthOf(values, "authenticate_agents"),
  };
}

function truthOf(
  values: AccessValues,
  name: keyof AccessValues & `authenticate_${string}`,
): boolean | undefined {
  const text = values[name];
  if (text === undefined) return undefined;
  if (/^(?:true|false|1|0)$/.test(text)) return text === "true" || text === "1";
  failUsage(`--${name} must be true or false, not "${text}"`);
}
