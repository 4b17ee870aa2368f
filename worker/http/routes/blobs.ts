/**
 * Built images and large files. Callers upload to the roles in which they may run tasks, and only
 * agents and exports download blobs; `transfers.ts` has the data that callers may read back. The
 * master authorizes each request, but no content passes a Durable Object.
 */

import * as v from "valibot";
import { admissionErrors, entranceErrors } from "../../api/access-errors.ts";
import type { ErrorAnswer } from "../../api/answer.ts";
import { defaultRoleOf, mayUseRole } from "../../api/authorizer.ts";
import { blobErrors } from "../../api/blob-errors.ts";
import { edgeErrors } from "../../api/edge-errors.ts";
import { isTenant, rolesProblem } from "../../api/identity.ts";
import { masterEndpoints } from "../../api/master-endpoints.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { anyText } from "../../api/parameters.ts";
import { type Checked, decoded } from "../../api/request.ts";
import { linkError } from "../../ports/link-api.ts";
import {
  BLOB_BYTES,
  DIGEST,
  IMAGE_BLOBS_MAX,
  type OfRole,
  PARTS_MAX,
  UPLOAD_METRICS,
} from "../../protocol/files/blobs.ts";
import { REQUEST_BYTES, REQUEST_JSON } from "../../protocol/limits.ts";
import { parseJson } from "../../protocol/wire/json-text.ts";
import { NO_ROOM } from "../../runtime/reservation.ts";
import { formatBytes } from "../../std/readable.ts";
import { err, ok } from "../../std/result.ts";
import { nearlyFullRoles, topRoleOf } from "../blobs/limit.ts";
import { pruneBlobs } from "../blobs/prune.ts";
import { type BlobBucket, StoredBlob } from "../blobs/store.ts";
import { type EdgeAnswer, type EdgeContext, readText } from "../context.ts";
import { EMPTY, type Handlers, NO_STORE, readQuery, reply } from "../handler.ts";
import { queryMaster } from "../query.ts";
import { isCrossSite } from "../shown.ts";

const digest = v.pipe(v.string(), v.regex(DIGEST, "must be sha256: and 64 hexadecimal digits"));
const digests = (max: number) => v.pipe(v.array(digest), v.maxLength(max));
const OF_ROLE = { role: anyText };
const OF_BLOB = { ...OF_ROLE, digest: anyText };
const COMMIT = v.object({
  parts: digests(PARTS_MAX),
  layers: digests(IMAGE_BLOBS_MAX),
  inSteps: v.optional(v.boolean()),
});

export interface Upload {
  readonly bucket: BlobBucket;
  /** Operators have no limit, so that an import always fits. */
  readonly hasLimit: boolean;
  readonly role: string;
}

export const blobRoutes = {
  "POST /blobs/check": (context) =>
    asUploader(context, readQuery(context, OF_ROLE), async (blobOf) => {
      const body = await readValid(context, v.object({ digests: digests(IMAGE_BLOBS_MAX) }));
      if (!body.ok) return body.error;
      const missing = [...new Set(body.value.digests)].map(async (each) => {
        if (await blobOf(each).keep(context.var.nowMs)) return [];
        return { digest: each, parts: await blobOf(each).uploadedParts(), maxBytes: BLOB_BYTES };
      });
      return reply(context, { missing: (await Promise.all(missing)).flat() });
    }),
  "PUT /blobs/part": (context) =>
    asUploader(
      context,
      readQuery(context, { ...OF_BLOB, part: anyText }),
      async (blobOf, upload) => {
        const query = valid(v.object({ digest, part: digest }), context.req.query());
        if (!query.ok) return query.error;
        const length = Number(context.req.header("Content-Length"));
        if (length > REQUEST_BYTES) return edgeErrors.BODY_TOO_LARGE(REQUEST_BYTES);
        if (!length) return blobErrors.BLOB_INVALID("a part needs a body with a Content-Length");
        const refused = await limitError(context, upload, length);
        if (refused) return refused;
        const put = await blobOf(query.value.digest).putPart(
          query.value.part,
          context.req.raw.body,
        );
        return put.ok ? EMPTY : put.error;
      },
    ),
  "POST /blobs/commit": (context) =>
    asUploader(context, readQuery(context, OF_BLOB), async (blobOf) => {
      const query = valid(v.object({ digest }), context.req.query());
      if (!query.ok) return query.error;
      const body = await readValid(context, COMMIT);
      if (!body.ok) return body.error;
      const blob = blobOf(query.value.digest);
      if (await blob.keep(context.var.nowMs)) return EMPTY;
      const committed = await blob.commit(body.value, async (bytes) => {
        const { reservation } = context.var;
        // Other large requests get their turn between two parts.
        reservation?.release();
        const isTaken = (await reservation?.take({ lane: "LARGE", bytes })) ?? true;
        return isTaken ? ok(undefined) : err(admissionErrors.OVER_LIMIT(NO_ROOM));
      });
      if (!committed.ok) return committed.error;
      return committed.value.remaining > 0 ? reply(context, committed.value) : EMPTY;
    }),
  "POST /blobs/prune": (context) =>
    asUploader(context, readQuery(context, OF_ROLE), async (_, { bucket }) =>
      reply(context, { deleted: await prune(context, bucket) }),
    ),
  "GET /blobs/content": async (context) => {
    const { cluster, principal } = context.var;
    const { permission } = masterEndpoints["/blobs/content"];
    const caller = await cluster.master.admit(principal, "EXPORT_BLOB", permission);
    if (!caller.ok) return refusedCall(caller.error);
    const query = readQuery(context, { ...OF_BLOB, part: anyText });
    if (!query.ok) return query.error;
    const read = await readBlob(context, {
      ...query.value,
      role: query.value.role ?? defaultRoleOf(caller.value),
    });
    return read.ok ? read.value : read.error;
  },
} satisfies Partial<Handlers>;

export async function downloadBlob(context: EdgeContext): Promise<EdgeAnswer> {
  const allowed = await queryMaster(context, "DOWNLOAD_BLOB", context.req.query().role ?? "");
  const read = allowed.ok ? await readBlob(context, context.req.query()) : allowed;
  return read.ok ? read.value : linkError(read.error);
}

/** The roles near their upload limit, as far as the caller may know them. */
export async function uploadMetrics(context: EdgeContext): Promise<[string, number][]> {
  const { blobs: bucket, entry, cluster, principal, nowMs } = context.var;
  const roles = bucket ? [...(await nearlyFullRoles({ bucket, id: entry.id, nowMs }))] : [];
  if (roles.length === 0) return [];
  const { permission } = masterEndpoints["/metrics"];
  const caller = await cluster.master.admit(principal, "GET_METRICS", permission);
  return roles
    .filter(([role]) => caller.ok && (!isTenant(caller.value) || mayUseRole(caller.value, role)))
    .map(([role, percent]) => [UPLOAD_METRICS + role, percent]);
}

export async function limitError(
  context: EdgeContext,
  { bucket, hasLimit, role }: Upload,
  bytes: number,
): Promise<ErrorAnswer | undefined> {
  const { uploadLimit, entry, nowMs } = context.var;
  const fits = () => uploadLimit.admits({ bucket, id: entry.id, nowMs }, role, bytes);
  if (!hasLimit || (await fits())) return undefined;
  // A client prunes only after an upload has succeeded.
  if ((await prune(context, bucket)) > 0 && (await fits())) return undefined;
  return blobErrors.UPLOAD_LIMIT_REACHED(topRoleOf(role), formatBytes(uploadLimit.bytes));
}

export async function prune(context: EdgeContext, bucket: BlobBucket): Promise<number> {
  const { entry, cluster, nowMs, uploadLimit } = context.var;
  const deleted = await pruneBlobs(bucket, { id: entry.id, cluster, nowMs });
  if (deleted > 0) await uploadLimit.refresh({ bucket, id: entry.id, nowMs });
  return deleted;
}

/** Without `part`, the response lists the blob's parts. */
async function readBlob(context: EdgeContext, given: unknown): Promise<Checked<Response>> {
  const { blobs, entry } = context.var;
  if (blobs === undefined) return err(blobErrors.NO_BLOB_STORE());
  const query = valid(v.object({ role: v.string(), digest, part: v.optional(digest) }), given);
  if (!query.ok) return query;
  const { part = "index", ...name } = query.value;
  const body = await new StoredBlob(blobs, { ...name, cluster: entry.id }).read(part);
  if (body === undefined) return err(blobErrors.BLOB_NOT_FOUND(name.digest, name.role));
  return ok(download(body));
}

export function download(body: ReadableStream): Response {
  const headers = { "Content-Type": "application/octet-stream", ...NO_STORE };
  return new Response(body, { headers });
}

export async function asUploader<T>(
  { req, var: { cluster, principal, blobs, entry } }: EdgeContext,
  query: Checked<OfRole>,
  handle: (blobOf: (digest: string) => StoredBlob, upload: Upload) => Promise<T>,
): Promise<T | ErrorAnswer> {
  if (principal.proof === undefined && isCrossSite(req.raw.headers, req.url))
    return entranceErrors.CROSS_SITE_CHANGE();
  const { permission } = masterEndpoints["/blobs/part"];
  const caller = await cluster.master.admit(principal, "UPLOAD_BLOB", permission);
  if (!caller.ok) return refusedCall(caller.error);
  if (!query.ok) return query.error;
  const role = query.value.role ?? defaultRoleOf(caller.value);
  if (rolesProblem([role])) return blobErrors.BLOB_INVALID("'role' is not a valid role name");
  if (!mayUseRole(caller.value, role)) return blobErrors.BLOB_ROLE_DENIED(role);
  if (blobs === undefined) return blobErrors.NO_BLOB_STORE();
  const blobOf = (each: string) => new StoredBlob(blobs, { cluster: entry.id, role, digest: each });
  const upload = { bucket: blobs, hasLimit: isTenant(caller.value), role };
  return await handle(blobOf, upload).catch(storeError);
}

/** R2 also throws when two uploads write one key within a second. */
export function storeError(cause: unknown): ErrorAnswer {
  return blobErrors.BLOB_STORE_FAILED(String(cause));
}

async function readValid<T>(context: EdgeContext, schema: v.GenericSchema<T>): Promise<Checked<T>> {
  const text = await readText(context);
  const json = text.ok ? decoded(parseJson(text.value, REQUEST_JSON)) : text;
  return json.ok ? valid(schema, json.value) : json;
}

export function valid<T>(schema: v.GenericSchema<T>, given: unknown): Checked<T> {
  const parsed = v.safeParse(schema, given, { abortEarly: true });
  if (parsed.success) return ok(parsed.output);
  const [issue] = parsed.issues;
  const problem = `${v.getDotPath(issue) ?? "the body"}: ${issue.message.slice(0, 200)}`;
  return err(blobErrors.BLOB_INVALID(problem));
}
