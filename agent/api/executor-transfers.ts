/**
 * `/api/v1/executor/transfers`: a custom executor uploads and downloads the parts of its role's
 * transfers. It needs no credentials for the cluster, because the agent uses the machine's token.
 */

import type { Readable } from "node:stream";
import { executorErrors } from "../../worker/api/agent-errors.ts";
import { type ErrorAnswer, failure } from "../../worker/api/answer.ts";
import { blobErrors } from "../../worker/api/blob-errors.ts";
import { edgeErrors } from "../../worker/api/edge-errors.ts";
import type { Checked, Query } from "../../worker/api/request.ts";
import { requestErrors } from "../../worker/api/request-errors.ts";
import { PART_BYTES } from "../../worker/protocol/files/blobs.ts";
import { ERROR_CODE_HEADER } from "../../worker/protocol/trace.ts";
import { err, ok } from "../../worker/std/result.ts";
import { liveRunsOf, taskInfo } from "../core/facts.ts";
import { type PostError, refusalOf } from "../host/link/poster.ts";
import type { AgentAnswer, AgentRequest, StreamAnswer } from "./exchange.ts";
import { type ExecutorApiPorts, findCaller, readClaims } from "./executor-request.ts";

type Request = AgentRequest & { readonly query: Query; readonly incoming: Readable };

export async function answerTransfer(
  ports: ExecutorApiPorts,
  request: Request,
): Promise<AgentAnswer> {
  const passed = await pass(ports, request);
  if (passed.ok) return passed.value;
  // Many clients read the response only after they have sent the whole body.
  request.incoming.unpipe().resume();
  const { error } = passed;
  return { ...error, headers: { ...error.headers, [ERROR_CODE_HEADER]: error.code } };
}

async function pass(ports: ExecutorApiPorts, request: Request): Promise<Checked<StreamAnswer>> {
  const role = roleOfCaller(ports, request);
  if (!role.ok) return role;
  const { method, query, incoming: body, signal } = request;
  if (method !== "GET" && method !== "PUT")
    return err(requestErrors.METHOD_NOT_ALLOWED(method, "GET, PUT"));
  const length = method === "PUT" ? request.header("content-length") : "0";
  if (length === undefined) return err(blobErrors.BLOB_INVALID("a part needs a Content-Length"));
  if (Number(length) > PART_BYTES) return err(edgeErrors.BODY_TOO_LARGE(PART_BYTES));
  const passed = await ports.passTransfer({
    query: { role: role.value, id: query.id ?? "", part: query.part ?? "" },
    upload: method === "PUT" ? { body, length } : undefined,
    signal,
  });
  if (!passed.ok) return err(errorOf(passed.error));
  const size = passed.value.headers["content-length"];
  const headers = {
    "Content-Type": "application/octet-stream",
    ...(size && { "Content-Length": size }),
  };
  return ok({ status: 200, headers, pieces: () => passed.value });
}

/** The master has checked the role of a task's resources, whereas a caller could name any. */
function roleOfCaller(ports: ExecutorApiPorts, request: Request): Checked<string> {
  const claims = readClaims(ports, request);
  if (!claims.ok) return claims;
  const { framework: frameworkId = "", executor: executorId = "" } = request.query;
  const caller = findCaller(ports.state, { frameworkId, executorId }, claims.value);
  if (!caller.ok) return caller;
  const [run] = liveRunsOf(ports.state, caller.value);
  const role = run && taskInfo(ports.state, run).resources?.[0]?.allocation_info?.role;
  return role === undefined ? err(executorErrors.NO_LIVE_TASK(executorId)) : ok(role);
}

function errorOf(error: PostError): ErrorAnswer {
  if (error.code !== "STATUS")
    return executorErrors.TRANSFER_FAILED(error.code === "REFUSED" ? error.why : error.errno);
  const { code, body } = executorErrors.TRANSFER_FAILED(`HTTP ${error.status}`);
  const refusal = refusalOf(err(error));
  return failure(refusal?.code ?? code, error.status, refusal?.message ?? body);
}
