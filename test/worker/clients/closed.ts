import { env } from "cloudflare:workers";
import { expect, test } from "vitest";
import worker from "../../../worker/index.ts";

test.each([undefined, "agents"])(
  "with RIMROCK_OPEN=%s and no secret, every call gets 503",
  async (RIMROCK_OPEN) => {
    for (const path of ["/health", "/state", "/agent-link/v1/register"]) {
      const answer = await worker.fetch(new Request(`http://master${path}`), {
        ...env,
        RIMROCK_OPEN,
      });
      expect([answer.status, await answer.text()]).toEqual([
        503,
        expect.stringContaining("RIMROCK_SECRET"),
      ]);
    }
  },
);
