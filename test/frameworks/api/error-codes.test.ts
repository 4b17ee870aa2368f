/** The built-in frameworks reject a request with a code, so that no client has to read the text. */
import { expect, test } from "vitest";
import { app, openShell } from "./shell.ts";

test.each([
  ["INVALID_DEFINITION", "POST /services", { id: "web", cmd: "serve", cpus: "many" }],
  ["ROLE_DENIED", "POST /services", app("web", { role: "other" })],
  ["PARAMETER_UNKNOWN", "GET /services?nonsense=1"],
  ["INVALID_DEFINITION", "POST /jobs", { name: "nightly" }],
  ["NO_SUCH_OBJECT", "GET /runs/none"],
  ["FORBIDDEN", "POST /runs", { command: "work", role: "other" }],
])("%s is the code for %s", async (code, route, body) => {
  const { cluster } = await openShell({ secure: true });
  const token = await cluster.token({ kind: "framework", principal: "ann", roles: ["team"] });
  const { headers, text } = await cluster.request(...route.split(" "), body, { token });
  expect(headers.get("Rimrock-Error"), text).toBe(code);
});
