/** Uploads one file to a signed URL. The link's token and extra headers never go to the bucket. */

import { describeBucketAnswer } from "../../../worker/protocol/files/task-output.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import { USER_AGENT } from "../../../worker/protocol/user-agent.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { Outward } from "../../http-client/outward.ts";
import { sendRequest } from "../../http-client/send.ts";
import { errnoOf } from "../../system/files.ts";

const TIMEOUT_MS = 120_000;
const ANSWER_LENGTH = 4_096;

/** The error is a clause without the URL, which is a credential. */
export async function putSigned(
  outward: Outward,
  upload: link.OutputUpload,
  data: Uint8Array,
): Promise<Result<void, string>> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  try {
    const url = new URL(upload.url);
    const headers = Object.fromEntries([
      ["user-agent", USER_AGENT],
      ...(upload.headers ?? []).map(({ key, value }) => [key, value]),
    ]);
    const options = { method: "PUT", headers, signal, agent: outward.agentFor(url) };
    const answer = await sendRequest(url, { ...options, body: data, isRepeatable: true });
    let body = "";
    for await (const piece of answer) if (body.length < ANSWER_LENGTH) body += piece;
    const { statusCode: status = 0 } = answer;
    if (status >= 200 && status < 300) return ok(undefined);
    return err(`the bucket ${describeBucketAnswer(status, body)}`);
  } catch (cause) {
    return err(`the bucket cannot be reached (${signal.aborted ? "ETIMEDOUT" : errnoOf(cause)})`);
  }
}
