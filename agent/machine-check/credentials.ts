/** Whether the control plane would let this machine in. The check does not use up a join token. */

import { JOIN_ADVICE, logIn } from "../host/link/login.ts";
import { keyFile } from "../host/link/machine-key.ts";
import { linkError } from "../host/link/poll.ts";
import { createPoster, isUnauthenticated, type PostError } from "../host/link/poster.ts";
import { Outward } from "../http-client/outward.ts";
import type { Check, Finding } from "./machine.ts";

const TIMEOUT_MS = 5_000;

export const credentialsCheck: Check = {
  title: "credentials",
  run: async ({ config }) => {
    const outward = new Outward({ certificates: config.certificates, keepAlive: false });
    const poster = createPoster(config.master, outward, config.headers);
    const keys = keyFile(config.workDirectory);
    const outcome = await logIn({
      ...config,
      poster,
      keys,
      isDryRun: true,
      agentId: () => undefined,
      log: () => {},
    });
    if (!outcome.ok) return findingOf(outcome.error);
    const login = outcome.value;
    if (login.type === "TOKEN")
      return { state: "OK", detail: `already joined, with machine key ${login.keyId}` };
    if (login.type === "WOULD_JOIN")
      return { state: "OK", detail: `the join token is valid for ${config.hostname}` };
    // Nothing is at this path, but only an open control plane says so.
    const probed = await poster.post("/agent-link/v1", "{}", { timeoutMs: TIMEOUT_MS });
    if (isUnauthenticated(probed))
      return { state: "FAILED", detail: login.why, advice: JOIN_ADVICE };
    if (probed.ok || (probed.error.code === "STATUS" && probed.error.status === 404)) {
      return {
        state: "OK",
        detail: `not required, because agent authentication is disabled; ${login.why}`,
      };
    }
    return findingOf(probed.error);
  },
};

function findingOf(cause: PostError): Finding {
  const error = linkError(cause);
  const why = "why" in error ? error.why : error.code;
  if (error.code === "FAILED") return { state: "LACKING", detail: `not checked: ${why}` };
  return { state: "FAILED", detail: why };
}
