/**
 * Transfers: temporary data that a framework and its executors exchange through the blobs' bucket.
 * A framework needs the right to upload to the role. An agent, which acts for its executors, needs
 * a task in the role. Nothing here buffers or verifies the content: that is the receiver's job.
 */

import * as v from "valibot";
import { blobErrors } from "../../api/blob-errors.ts";
import { edgeErrors } from "../../api/edge-errors.ts";
import { rolesProblem } from "../../api/identity.ts";
import { anyText } from "../../api/parameters.ts";
import { requestErrors } from "../../api/request-errors.ts";
import { linkError } from "../../ports/link-api.ts";
import { PART_BYTES } from "../../protocol/files/blobs.ts";
import { deleteBelow, TRANSFER } from "../blobs/store.ts";
import type { EdgeAnswer, EdgeContext } from "../context.ts";
import { EMPTY, type Handlers, type Outcome, readQuery } from "../handler.ts";
import { queryMaster } from "../query.ts";
import {
  asUploader,
  download,
  limitError,
  prune,
  storeError,
  type Upload,
  valid,
} from "./blobs.ts";

const id = v.pipe(v.string(), v.regex(/^[\da-f]{32}$/, "must be 32 hexadecimal digits"));
const part = v.pipe(v.string(), v.regex(/^[\w.-]{1,120}$/, "must match [\\w.-]{1,120}"));
const OF_PART = v.object({ id, part });
const OF_ANY = v.object({ id, part: v.optional(part) });
const QUERY = { role: anyText, id: anyText, part: anyText };

export const transferRoutes = {
  "PUT /transfers": (context) =>
    asUploader(context, readQuery(context, QUERY), (_, upload) => put(context, upload)),
  "GET /transfers": (context) =>
    asUploader(context, readQuery(context, QUERY), (_, upload) => get(context, upload)),
  "DELETE /transfers": (context) =>
    asUploader(context, readQuery(context, QUERY), (_, upload) => remove(context, upload)),
} satisfies Partial<Handlers>;

export async function agentTransferRoute(context: EdgeContext): Promise<EdgeAnswer> {
  const answer = await answerAgent(context);
  return "code" in answer ? linkError(answer) : answer;
}

async function answerAgent(context: EdgeContext): Promise<Outcome<undefined> | Response> {
  const [{ method }, { blobs: bucket }] = [context.req, context.var];
  if (method !== "GET" && method !== "PUT")
    return requestErrors.METHOD_NOT_ALLOWED(method, "GET, PUT");
  const role = context.req.query().role ?? "";
  const allowed = await queryMaster(context, "DOWNLOAD_BLOB", role);
  if (!allowed.ok) return allowed.error;
  // Where agents need no credentials, the master has not looked at the role.
  if (rolesProblem([role])) return blobErrors.BLOB_INVALID("'role' is not a valid role name");
  if (bucket === undefined) return blobErrors.NO_BLOB_STORE();
  const handle = method === "GET" ? get : put;
  return await handle(context, { bucket, role, hasLimit: true }).catch(storeError);
}

async function put(context: EdgeContext, upload: Upload): Promise<Outcome<undefined>> {
  const query = valid(OF_PART, context.req.query());
  if (!query.ok) return query.error;
  const length = Number(context.req.header("Content-Length"));
  if (length > PART_BYTES) return edgeErrors.BODY_TOO_LARGE(PART_BYTES);
  if (!(length >= 0)) return blobErrors.BLOB_INVALID("a part needs a Content-Length");
  const refused = await limitError(context, upload, length);
  if (refused) return refused;
  await upload.bucket.put(keyOf(context, upload, query.value), context.req.raw.body);
  return EMPTY;
}

async function get(context: EdgeContext, upload: Upload): Promise<Outcome<undefined> | Response> {
  const query = valid(OF_PART, context.req.query());
  if (!query.ok) return query.error;
  const body = (await upload.bucket.get(keyOf(context, upload, query.value)))?.body;
  if (body) return download(body);
  const what = `the part '${query.value.part}' of this transfer`;
  return blobErrors.BLOB_NOT_FOUND(what, upload.role, "Upload it again.");
}

async function remove(context: EdgeContext, upload: Upload): Promise<Outcome<undefined>> {
  const query = valid(OF_ANY, context.req.query());
  if (!query.ok) return query.error;
  const [{ bucket, role }, { uploadLimit, entry, nowMs }] = [upload, context.var];
  const [key, isWhole] = [keyOf(context, upload, query.value), query.value.part === undefined];
  await (isWhole ? deleteBelow(bucket, key) : bucket.delete(key));
  await uploadLimit.noteDeletion({ bucket, id: entry.id, nowMs }, role);
  // A cluster may never get a blob, whose upload would prune. The caller's deletion has succeeded.
  if (isWhole) await prune(context, bucket).catch(() => {});
  return EMPTY;
}

/** Without `part`, the prefix of all the transfer's keys. */
function keyOf(context: EdgeContext, { role }: Upload, name: v.InferOutput<typeof OF_ANY>): string {
  const transfer = `${context.var.entry.id}/${encodeURIComponent(role)}/${TRANSFER}${name.id}`;
  return `${transfer}/part-${name.part ?? ""}`;
}
