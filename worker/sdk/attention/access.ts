/** The webhooks and tokens that have stopped working, or will within two weeks. */

import {
  EXPIRY_WARNING_MS,
  HOOK_ADVICE,
  TOKEN_ADVICE,
  tokenLabel,
  tokenWarningMs,
} from "../../protocol/records/expiry.ts";
import type { ListedHook } from "../../protocol/records/hooks.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { formatCount, formatSpan } from "../../std/readable.ts";
import type { Get } from "../get.ts";
import { type Concern, concern } from "./concerns.ts";

/** Asking as another kind of caller would fill the audit log with denials. */
const MANAGERS = ["admin", "operator", "anonymous"];
const HOOKS = { about: { kind: "hooks" } } as const;
const TOKENS = { about: { kind: "tokens" } } as const;

/** Makes no request unless `metrics` count a problem. Only managers get more than the counts. */
export async function surveyAccess(
  get: Get,
  metrics: Readonly<Record<string, number>>,
  nowMs: number,
): Promise<Concern[]> {
  const of = (name: string): number => metrics[`rimrock/${name}`] ?? 0;
  const stopped = of("hooks/failing") + of("hooks/disabled");
  const [expiring, tokenCount] = [of("hooks/expiring"), of("tokens/expiring")];
  if (stopped + expiring + tokenCount === 0) return [];
  const isManager = MANAGERS.includes((await get("GET /whoami", {})).kind);
  const [hooks, tokens] = await Promise.all([
    isManager && stopped + expiring > 0 ? get("GET /hooks", {}).catch(ifDenied) : undefined,
    isManager && tokenCount > 0 ? get("GET /tokens", {}).catch(ifDenied) : undefined,
  ]);
  return [
    ...(hooks?.hooks.flatMap((hook) => hookConcerns(hook, nowMs)) ?? [
      ...counted(stopped, "webhook", "cannot deliver events"),
      ...counted(expiring, "webhook", "will stop within two weeks"),
    ]),
    ...(tokens?.tokens?.flatMap((token) => tokenConcerns(token, nowMs)) ??
      counted(tokenCount, "token", "will expire within two weeks")),
  ];
}

function ifDenied(error: Error): undefined {
  if ("status" in error && (error.status === 401 || error.status === 403)) return undefined;
  throw error;
}

function counted(count: number, noun: "webhook" | "token", trouble: string): Concern[] {
  const facts = {
    some: formatCount(count, noun),
    trouble,
    nouns: `${noun}s`,
    noun: noun === "token" ? noun : "hook",
  };
  const why = `An operator who may manage ${noun}s can see the details`;
  const details = { ...(noun === "token" ? TOKENS : HOOKS), why };
  return count > 0 ? [concern("access.counted", facts, details)] : [];
}

function hookConcerns(hook: ListedHook, nowMs: number): Concern[] {
  const { name, origin, owner, disabled, failure, expires } = hook;
  const leftMs = expires === undefined ? Infinity : Date.parse(expires) - nowMs;
  if (disabled) {
    const { since, reason } = disabled;
    const changesOwner = owner === undefined || leftMs <= 0;
    const why = changesOwner
      ? `${reason}. Enable it only if ${origin} may see what you see`
      : reason;
    return [concern("hook.disabled", { name }, { ...HOOKS, why, since })];
  }
  if (failure) {
    const { since, problem: why } = failure;
    return [concern("hook.failing", { name }, { ...HOOKS, why, since })];
  }
  if (leftMs > EXPIRY_WARNING_MS) return [];
  const why = `It sends to ${origin}, and its owner's token expires. ${HOOK_ADVICE}`;
  return [concern("hook.expiring", { name, time: formatSpan(leftMs) }, { ...HOOKS, why })];
}

function tokenConcerns(token: rimrock.Token, nowMs: number): Concern[] {
  const expiresMs = Math.round((token.expires ?? 0) * 1_000);
  const warningMs = tokenWarningMs({ createdMs: Math.round(token.created * 1_000), expiresMs });
  if (warningMs === undefined || warningMs > nowMs || token.uses_left === 0) return [];
  const facts = { token: tokenLabel(token), time: formatSpan(expiresMs - nowMs) };
  return [concern("token.expiring", facts, { ...TOKENS, why: TOKEN_ADVICE })];
}
