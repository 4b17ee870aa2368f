import { get } from "node:http";
import { afterEach, expect, test } from "vitest";
import { closeDoors, doorBefore } from "./door.ts";

afterEach(closeDoors);

test("other sites may link to the web UI, and to nothing else", async () => {
  const port = await doorBefore((_request, response) => response.end());
  const headers = { "Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "document" };
  const statuses = {
    "/c/blue/ui/tasks": 200,
    "/session/callback?code=x": 200,
    "/state": 403,
    "/ui/%2e%2e/logging/toggle": 403,
  };
  for (const [path, status] of Object.entries(statuses)) {
    const answer = await new Promise((resolve) =>
      get({ host: "127.0.0.1", port, path, headers, agent: false }, resolve),
    );
    expect(answer.resume().statusCode, path).toBe(status);
  }
});
