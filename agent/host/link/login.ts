/**
 * Gets the machine a token: by its key, or else by joining.
 *
 * 1. A key is on disk before the master hears of it, so a lost answer or a crash wastes no use.
 * 2. A join token that the machine had while its key was valid never undoes a revocation.
 * 3. A revoked key is not used for another join, because it may have been stolen.
 */
import { createHash } from "node:crypto";
import type * as link from "../../../worker/protocol/link/messages.ts";
import { decodeJson, encodeJson } from "../../../worker/protocol/wire/json.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { Secret } from "../../../worker/std/secret.ts";
import {
  type KeyStore,
  type MachineKey,
  newMachineKey,
  publicKeyOf,
  signChallenge,
} from "./machine-key.ts";
import { type PostError, type Poster, refusalOf } from "./poster.ts";

export interface LoginOptions extends Pick<link.JoinRequest, "hostname" | "attributes"> {
  readonly poster: Poster;
  readonly keys: KeyStore;
  readonly joinToken: Secret | undefined;
  /** Neither joins nor writes. */
  readonly isDryRun?: true;
  agentId(): string | undefined;
  log(line: string): void;
}

export type Login =
  | {
      readonly type: "TOKEN";
      readonly token: Secret;
      readonly lifetimeMs: number;
      readonly keyId: string;
    }
  /** Only in a dry run. */
  | { readonly type: "WOULD_JOIN" }
  /** The agent can only try without credentials. `why` is a clause. */
  | { readonly type: "NONE"; readonly why: string };

type Outcome = Result<Login, PostError>;

export const JOIN_ADVICE =
  "create a new token with `rimrock token create --kind join`, and pass it with --join";
const TIMEOUT_MS = 10_000;

export async function logIn(options: LoginOptions): Promise<Outcome> {
  const outcome = await useKeyOrJoin(options);
  const code = refusalOf(outcome)?.code;
  if (code !== "NOT_FOUND" && code !== "NO_SIGNING_KEY") return outcome;
  return ok({ type: "NONE", why: "the control plane does not issue tokens" });
}

async function useKeyOrJoin(options: LoginOptions): Promise<Outcome> {
  const { keys, joinToken } = options;
  const stored = keys.read();
  if (!stored.ok) return cannot(stored.error);
  const key = stored.value;
  const outcome = key && (await useKey(options, key));
  if (outcome && refusalOf(outcome)?.code !== "KEY_UNKNOWN") return outcome;
  if (joinToken !== undefined && digestOf(joinToken) !== key?.usedToken) return join(options, key);
  const why = key?.usedToken
    ? "this machine's key was revoked, or belongs to another cluster"
    : "this machine has not joined the cluster";
  return ok({ type: "NONE", why });
}

async function join(options: LoginOptions, stored: MachineKey | undefined): Promise<Outcome> {
  const key = stored !== undefined && stored.usedToken === undefined ? stored : newMachineKey();
  // A wrong token or address must not cost the machine the key that it has.
  const tried = await sendJoin(options, key, { dry_run: true });
  if (!tried.ok) return tried;
  if (options.isDryRun) return ok({ type: "WOULD_JOIN" });
  const written = options.keys.write(key);
  if (!written.ok) return cannot(written.error);
  const joined = await sendJoin(options, key, { dry_run: false });
  if (!joined.ok) return joined;
  options.log(`joined the cluster as ${options.hostname}`);
  return useKey(options, key);
}

async function sendJoin(
  { poster, hostname, attributes, joinToken: token }: LoginOptions,
  key: MachineKey,
  { dry_run }: Pick<link.JoinRequest, "dry_run">,
): Promise<Result<unknown, PostError>> {
  const request = { public_key: publicKeyOf(key), hostname, attributes, dry_run };
  const body = encodeJson("rimrock.link.JoinRequest", request);
  const posted = await poster.post("/agent-link/v1/join", body, { timeoutMs: TIMEOUT_MS, token });
  const problem = tokenProblems.get(refusalOf(posted)?.code ?? "");
  return problem ? cannot(`the join token ${problem}; ${JOIN_ADVICE}`) : posted;
}

const tokenProblems = new Map([
  ["CREDENTIALS_WRONG", "is not valid for the cluster at this address"],
  ["CREDENTIALS_EXPIRED", "has expired"],
  ["CREDENTIALS_REVOKED", "was revoked"],
  ["JOIN_TOKEN_SPENT", "has no uses left"],
]);

async function useKey(options: LoginOptions, key: MachineKey): Promise<Outcome> {
  const posted = await answerChallenge(options, key);
  if (!posted.ok) return posted;
  const answer = decodeJson("rimrock.link.TokenResponse", posted.value);
  // The decoder's message may quote the token, and Node throws on a malformed header.
  if (!answer.ok || !/^[\w.-]+$/.test(answer.value.token))
    return cannot("the login response contains no token");
  const usedToken = options.joinToken ? digestOf(options.joinToken) : (key.usedToken ?? "none");
  if (usedToken !== key.usedToken && !options.isDryRun) {
    const written = options.keys.write({ ...key, usedToken });
    if (!written.ok) options.log(written.error);
  }
  const { token, lifetime_seconds, key_id: keyId } = answer.value;
  return ok({
    type: "TOKEN",
    token: new Secret(token),
    lifetimeMs: lifetime_seconds * 1_000,
    keyId,
  });
}

/** A second challenge follows if the first answer arrived twice, or too late. */
async function answerChallenge({ poster, agentId }: LoginOptions, key: MachineKey) {
  const value = agentId();
  const ask = (signed?: link.SignedChallenge) => {
    const body = encodeJson("rimrock.link.TokenRequest", {
      signed,
      ...(value && { agent_id: { value } }),
    });
    return poster.post("/agent-link/v1/token", body, { timeoutMs: TIMEOUT_MS });
  };
  let posted = await ask();
  for (let round = 0; round < 2; round++) {
    const { code, challenge } = refusalOf(posted) ?? {};
    if (code !== "CHALLENGE" || challenge === undefined) break;
    posted = await ask(signChallenge(key, challenge));
  }
  return posted;
}

function digestOf(token: Secret): string {
  return createHash("sha256").update(token.reveal()).digest("hex");
}

function cannot(why: string): Result<never, PostError> {
  return err({ code: "REFUSED", why });
}
