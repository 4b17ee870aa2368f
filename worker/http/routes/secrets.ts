/** The secrets of tasks. The edge seals and opens them, so no object ever sees a value. */

import { credentialErrors } from "../../api/access-errors.ts";
import { type Answer, type ErrorAnswer, messageAnswer } from "../../api/answer.ts";
import { linkErrors } from "../../api/edge-errors.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { JSON_ONLY, readPost } from "../../api/request.ts";
import { secretErrors } from "../../api/secret-errors.ts";
import { openSecret, sealSecret } from "../../auth/sealing.ts";
import { linkError, unreadable } from "../../ports/link-api.ts";
import { DEFAULT_CLUSTER } from "../../protocol/deployment.ts";
import type * as link from "../../protocol/link/messages.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { SECRET_BYTES, SECRETS_PER_CLUSTER } from "../../protocol/tasks/secrets.ts";
import { type EdgeContext, requestOf } from "../context.ts";
import {
  type ContextOf,
  type Handlers,
  type Reply,
  readName,
  reply,
  suffixOf,
  withBody,
} from "../handler.ts";
import { resealIssuers } from "./issuers.ts";
import { changeRimrock, readRimrock, replyToRead } from "./master-api.ts";

export const secretRoutes = {
  "GET /secrets": listSecrets,
  "PUT /secrets/:name": withBody(putSecret),
  "POST /secrets/compare": withBody(compare),
  "POST /secrets/reseal": reseal,
  "DELETE /secrets/:name": (context) =>
    changeRimrock(context, {
      type: "REMOVE_SECRET",
      remove_secret: { name: readName(context, "name") },
    }),
} satisfies Partial<Handlers>;

function invalid(problem: string): ErrorAnswer {
  return secretErrors.SECRET_INVALID({ problem });
}

async function listSecrets(context: ContextOf<"GET /secrets">): Promise<Reply<"GET /secrets">> {
  if (suffixOf(context) !== "")
    return invalid("Secret values cannot be read back. GET /secrets lists the names.");
  return await replyToRead(context, { type: "GET_SECRETS" }, ({ secrets = {} }) => secrets);
}

async function putSecret(
  context: ContextOf<"PUT /secrets/:name">,
  { value, allow, deny, if_changed, keep_old }: rimrock.PutSecret,
): Promise<Reply<"PUT /secrets/:name">> {
  if (!value && !allow && !deny)
    return invalid("The request must set 'value' (in base64), 'allow' or 'deny'.");
  if (value && (value.length === 0 || value.length > SECRET_BYTES)) {
    return invalid(`A secret's value must have 1 to ${SECRET_BYTES} bytes.`);
  }
  const { keys, entry } = context.var;
  if (!keys.hasSecret) return credentialErrors.NO_SIGNING_KEY();
  const name = readName(context, "name");
  const place = { clusterId: entry.id, name };
  let sealed = value && (await sealSecret(keys, place, value));
  if (if_changed) {
    const read = await readRimrock(context, { type: "GET_SEALED_SECRETS" });
    if (!read.ok) return read.error;
    if (value && (await hasValue(context, read.value, { name, value }))) sealed = undefined;
  }
  const set_secret = { name, sealed, allow, deny, keep_old };
  return changeRimrock(context, { type: "SET_SECRET", set_secret });
}

/** Only for those who manage secrets, who could read any value with a task anyway. */
async function compare(
  context: ContextOf<"POST /secrets/compare">,
  asked: rimrock.CompareSecret,
): Promise<Reply<"POST /secrets/compare">> {
  const read = await readRimrock(context, { type: "GET_SEALED_SECRETS" });
  if (!read.ok) return read.error;
  return reply(context, { same: await hasValue(context, read.value, asked) });
}

async function hasValue(
  { var: { keys, entry } }: EdgeContext,
  { sealed_secrets }: rimrock.Answer,
  { name, value }: rimrock.CompareSecret,
): Promise<boolean> {
  const stored = sealed_secrets?.secrets?.find((secret) => secret.name === name);
  const opened = stored && (await openSecret(keys, { clusterId: entry.id, name }, stored.sealed));
  return opened?.value.join() === value.join();
}

/** Moves every secret that an older root secret has sealed to the newest one. */
async function reseal(
  context: ContextOf<"POST /secrets/reseal">,
): Promise<Reply<"POST /secrets/reseal">> {
  if (suffixOf(context) !== "reseal") return invalid("Set a secret with PUT /secrets/NAME.");
  const read = await readRimrock(context, { type: "GET_SEALED_SECRETS" });
  if (!read.ok) return read.error;
  const { keys, entry } = context.var;
  const secrets: rimrock.SealedSecret[] = [];
  const unopened: string[] = [];
  for (const { name, sealed } of read.value.sealed_secrets?.secrets ?? []) {
    const place = { clusterId: entry.id, name };
    const opened = await openSecret(keys, place, sealed);
    if (opened === undefined) unopened.push(name);
    else if (!opened.isCurrent) {
      secrets.push({ name, sealed: await sealSecret(keys, place, opened.value), replaces: sealed });
    }
  }
  if (secrets.length > 0) {
    const stored = await changeRimrock(context, {
      type: "RESEAL_SECRETS",
      reseal_secrets: { secrets },
    });
    if ("code" in stored) return stored;
  }
  // Issuers belong to no cluster, and the default one always exists.
  const issuers = entry.id === DEFAULT_CLUSTER ? await resealIssuers(context) : undefined;
  const resealed = secrets.length + (issuers?.resealed ?? 0);
  return reply(context, { resealed, unopened, unopened_issuers: issuers?.unopened });
}

/** Room for the longest names of all secrets. */
const SECRETS_REQUEST_BYTES = 300 * SECRETS_PER_CLUSTER;

/** Omits a secret that the agent may not have, and the value of one that cannot be opened. */
export async function deliverSecrets(context: EdgeContext): Promise<Answer> {
  const posted = await readPost(requestOf(context), "rimrock.link.SecretsRequest", {
    ...JSON_ONLY,
    limit: SECRETS_REQUEST_BYTES,
  });
  if (!posted.ok) return unreadable(posted.error);
  const { keys, entry, cluster, principal } = context.var;
  const found = await cluster.master.sealedSecrets(principal, posted.value.message);
  if (found === undefined) return linkError(linkErrors.REGISTER_AGAIN());
  if ("refused" in found) return linkError(refusedCall(found.refused));
  const secrets: link.SecretValue[] = [];
  for (const { name, sealed } of found) {
    const opened = await openSecret(keys, { clusterId: entry.id, name }, sealed);
    secrets.push({ name, value: opened?.value });
  }
  const answer = messageAnswer("rimrock.link.SecretsResponse", { secrets });
  return { ...answer, headers: { ...answer.headers, "Cache-Control": "no-store" } };
}
