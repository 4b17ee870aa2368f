/** The last output of tasks. Only the edge talks to the bucket; the master decides who may. */

import { type Answer, type ErrorAnswer, messageAnswer, PLAIN_TEXT } from "../../api/answer.ts";
import { linkErrors } from "../../api/edge-errors.ts";
import { masterEndpoints } from "../../api/master-endpoints.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { outputErrors } from "../../api/output-errors.ts";
import { anyText, oneOf } from "../../api/parameters.ts";
import type { Permission } from "../../api/permission.ts";
import { type Checked, JSON_ONLY, readPost } from "../../api/request.ts";
import { requestErrors } from "../../api/request-errors.ts";
import { linkError, unreadable } from "../../ports/link-api.ts";
import {
  OUTPUT_FILES_MAX,
  OUTPUT_OWNER_BYTES,
  outputStreams,
  SKIPPED_HEADER,
} from "../../protocol/files/task-output.ts";
import type * as link from "../../protocol/link/messages.ts";
import { utf8Length } from "../../protocol/wire/utf8.ts";
import { err, ok } from "../../std/result.ts";
import type { Bucket, ObjectName, StoredOutput } from "../bucket.ts";
import { type EdgeContext, requestOf } from "../context.ts";
import { type ContextOf, readQuery } from "../handler.ts";

export const OUTPUT_HEADERS = {
  "Content-Type": PLAIN_TEXT,
  "X-Content-Type-Options": "nosniff",
  "Cache-Control": "no-store",
} as const;

export async function readOutput(context: ContextOf<"GET /task-output">): Promise<Answer> {
  const refused = await authorize(context, masterEndpoints["/task-output"].permission);
  if (refused) return refused;
  const name = readName(context);
  if (!name.ok) return name.error;
  const kept = await readKept(context, name.value);
  if (!kept.ok) return kept.error;
  const headers = { ...OUTPUT_HEADERS, [SKIPPED_HEADER]: String(kept.value.skippedBytes) };
  return { status: 200, headers, body: kept.value.data };
}

export async function readKept(
  context: EdgeContext,
  name: ObjectName,
): Promise<Checked<StoredOutput>> {
  const stored = await context.var.bucket?.read(name);
  if (stored === undefined) return err(outputErrors.NO_BUCKET());
  if (!stored.ok) return err(outputErrors.BUCKET_FAILED(stored.error));
  // A missing object has no owner, so a limited caller cannot tell it from another's.
  const action = { type: "ACCESS_SANDBOX", ...stored.value?.place } as const;
  const denied = await authorize(context, { kind: "ACTION", action });
  if (denied) return err(denied);
  return stored.value ? ok(stored.value) : err(outputErrors.OUTPUT_NOT_KEPT());
}

/** Always asks the master: access lists also bind callers without credentials. */
async function authorize(
  context: EdgeContext,
  permission: Permission,
): Promise<ErrorAnswer | undefined> {
  const { cluster, principal } = context.var;
  const refusal = await cluster.master.authorize(principal, "/task-output", permission);
  return refusal && refusedCall(refusal);
}

function readName(context: ContextOf<"GET /task-output">): Checked<ObjectName> {
  const given = readQuery(context, {
    agent: anyText,
    framework: anyText,
    task: anyText,
    container: anyText,
    stream: oneOf(outputStreams),
  });
  if (!given.ok) return given;
  const { agent = "", framework = "", task = "", container, stream = "stdout" } = given.value;
  for (const [name, id] of Object.entries({ agent, framework, task })) {
    if (id === "") return err(requestErrors.PARAMETER_MISSING(name, `specify the ${name} ID`));
  }
  return ok({ cluster: context.var.entry.id, agent, framework, task, container, stream });
}

/** Room for the longest ids and owners, with every character escaped. */
const UPLOADS_REQUEST_BYTES = OUTPUT_FILES_MAX * 8 * 1024;

export async function signUploads(context: EdgeContext): Promise<Answer> {
  const posted = await readPost(requestOf(context), "rimrock.link.OutputRequest", {
    ...JSON_ONLY,
    limit: UPLOADS_REQUEST_BYTES,
  });
  if (!posted.ok) return unreadable(posted.error);
  const { files = [], ...sender } = posted.value.message;
  const { bucket, cluster, entry, principal } = context.var;
  const allowed = await cluster.master.mayUpload(principal, sender);
  if (allowed === false) return linkError(linkErrors.REGISTER_AGAIN());
  if (allowed !== true) return linkError(refusedCall(allowed.refused));
  if (bucket === undefined) return linkError(outputErrors.NO_BUCKET());
  const problem = problemOf(files, bucket);
  if (problem !== undefined) return linkError(outputErrors.UPLOAD_INVALID(problem));
  const prefix = { cluster: entry.id, agent: sender.agent_id.value };
  const uploads = await Promise.all(files.map((file) => bucket.signUpload({ ...file, ...prefix })));
  const answer = messageAnswer("rimrock.link.OutputResponse", { uploads });
  return { ...answer, headers: { ...answer.headers, "Cache-Control": "no-store" } };
}

function problemOf(files: readonly link.OutputFile[], { tailBytes }: Bucket): string | undefined {
  if (files.length > OUTPUT_FILES_MAX) return `specify at most ${OUTPUT_FILES_MAX} files`;
  for (const { stream, bytes, owner = "", user = "" } of files) {
    if (!outputStreams.some((known) => known === stream))
      return "the stream must be stdout or stderr";
    if (bytes > tailBytes) return `a file can have at most ${tailBytes} bytes`;
    if (utf8Length(owner + user) > OUTPUT_OWNER_BYTES)
      return "the name of the task's owner is too long";
  }
  return undefined;
}
