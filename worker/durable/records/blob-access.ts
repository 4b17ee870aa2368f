/** Which roles' built images and uploaded files a machine may download. */

import { blobErrors } from "../../api/blob-errors.ts";
import type { Checked } from "../../api/request.ts";
import { credentialOf } from "../../core/facts/credential.ts";
import { err, ok } from "../../std/result.ts";
import type { QueryContext } from "./query.ts";

/** Those of its tasks. Where agents need no credentials, only the digest protects a blob. */
export function checkBlobAccess({ state, principal }: QueryContext, role: string): Checked<true> {
  if (principal.proof === undefined) return ok(true);
  const agentId = credentialOf(state, principal.proof)?.machine?.agentId;
  const tasks = agentId === undefined ? [] : state.index.tasksOfAgent(agentId);
  return tasks.some((task) => task.role === role)
    ? ok(true)
    : err(blobErrors.BLOB_ROLE_DENIED(role));
}
