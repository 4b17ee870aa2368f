/** A machine joins once with a join token, and from then on trades signed challenges for tokens. */

import { admissionErrors, credentialErrors, machineErrors } from "../../api/access-errors.ts";
import { type Answer, DONE, type ErrorAnswer, messageAnswer } from "../../api/answer.ts";
import { linkErrors } from "../../api/edge-errors.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { challengeOf } from "../../api/realms.ts";
import { JSON_ONLY, readPost } from "../../api/request.ts";
import {
  challengeTimeMs,
  isSigned,
  keyIdOf,
  newChallenge,
  PUBLIC_KEY_BYTES,
} from "../../auth/machines.ts";
import { signToken } from "../../auth/tokens.ts";
import { linkError, unreadable } from "../../ports/link-api.ts";
import type { Applied } from "../../ports/ports.ts";
import { TokenBuckets } from "../../std/token-buckets.ts";
import { type EdgeContext, requestOf } from "../context.ts";

const TOKEN_SECONDS = 3_600;
/** Strangers can send these. */
const TOKEN_REQUEST = { ...JSON_ONLY, limit: 4_096 };

/** Unknown keys from one address, each of which costs a call. A site may share the address. */
const unknownKeys = new TokenBuckets({ burst: 100, perSecond: 10 });

export const machineRoutes = { "/agent-link/v1/join": join, "/agent-link/v1/token": issueToken };

async function join(context: EdgeContext): Promise<Answer> {
  const posted = await readPost(requestOf(context), "rimrock.link.JoinRequest", JSON_ONLY);
  if (!posted.ok) return unreadable(posted.error);
  const { keys, cluster, principal } = context.var;
  if (!keys.hasSecret) return linkError(credentialErrors.NO_SIGNING_KEY());
  const request = posted.value.message;
  if (request.public_key.length !== PUBLIC_KEY_BYTES) {
    const problem = `An Ed25519 public key must have ${PUBLIC_KEY_BYTES} bytes.`;
    return linkError(credentialErrors.CREDENTIAL_INVALID({ problem }));
  }
  const keyId = await keyIdOf(request.public_key);
  const refusal = refusalIn(
    await cluster.master.admitMachine(principal, { type: "AGENT_JOIN", keyId, request }),
  );
  return refusal ? linkError(refusal) : DONE;
}

async function issueToken(context: EdgeContext): Promise<Answer> {
  const posted = await readPost(requestOf(context), "rimrock.link.TokenRequest", TOKEN_REQUEST);
  if (!posted.ok) return unreadable(posted.error);
  const { keys, cluster, entry, principal } = context.var;
  if (!keys.hasSecret) return linkError(credentialErrors.NO_SIGNING_KEY());
  const { signed, agent_id } = posted.value.message;
  const scope = entry.id;
  const challengeMs = signed && (await challengeTimeMs(keys, { scope, ...signed }));
  if (signed === undefined || challengeMs === undefined)
    return refuse(context, machineErrors.CHALLENGE());
  if (!(await isSigned(signed))) return refuse(context, admissionErrors.CREDENTIALS_WRONG());
  const source = principal.source && `${scope} ${principal.source}`;
  const waitSeconds = source && unknownKeys.waitSeconds(source, Date.now());
  if (waitSeconds)
    return linkError(admissionErrors.OVER_LIMIT({ what: "failed logins", waitSeconds }));
  const id = await keyIdOf(signed.public_key);
  const applied = await cluster.master.admitMachine(
    { ...principal, proof: { type: "STORED", id } },
    { type: "AGENT_LOGIN", challengeMs, agentId: agent_id?.value },
  );
  const refusal = refusalIn(applied);
  if (source && refusal?.code === "KEY_UNKNOWN") unknownKeys.spend(source, Date.now());
  if (refusal) return refuse(context, refusal);
  const expiresMs = Date.now() + TOKEN_SECONDS * 1_000;
  // The master takes the principal from the key's row.
  const token = await signToken(keys, { scope, kind: "agent", principal: id, id, expiresMs });
  const answer = messageAnswer("rimrock.link.TokenResponse", {
    token: token.reveal(),
    lifetime_seconds: TOKEN_SECONDS,
    key_id: id,
  });
  return { ...answer, headers: { ...answer.headers, "Cache-Control": "no-store" } };
}

/** Every 401 carries a new challenge. */
async function refuse(context: EdgeContext, error: ErrorAnswer): Promise<Answer> {
  if (error.status !== 401) return linkError(error);
  const challenge = await newChallenge(context.var.keys, context.var.entry.id);
  return linkError({ ...error, headers: { "WWW-Authenticate": challengeOf("agents") } }, challenge);
}

function refusalIn(applied: Applied): ErrorAnswer | undefined {
  if (applied.type === "FAILED") return linkErrors.MASTER_FAILED();
  return applied.reply.type === "REFUSED" ? refusedCall(applied.reply.error) : undefined;
}
