/** Whose everyAgent services the master serves first on an agent that enters service. */

import { expect, test } from "vitest";
import { app, openShell } from "./shell.ts";

test("an operator's service passes the queue, until its author is only a tenant", async () => {
  const { cluster, start } = await openShell({ agents: 1, secure: true });
  const deploy = async (id: string, token: string) => {
    const input = app(id, { cpus: 0.1, role: "a", rimrock: { everyAgent: true } });
    await start("service deploy -", { input, environment: { RIMROCK_TOKEN: token } }).end();
    await cluster.advance(3_000);
  };
  const first = () => cluster.plane.state.tables.everyAgent.rows().map(({ id }) => id);
  await deploy(
    "/tenants",
    await cluster.token({ kind: "framework", principal: "ann", roles: ["a"] }),
  );
  await deploy("/logs", await cluster.token({ kind: "operator", principal: "bob" }));
  expect(first()).toEqual(["service:/logs"]);
  await cluster.token({ kind: "framework", principal: "bob", roles: ["a"] });
  const { id } = cluster.plane.state.tables.credential
    .rows()
    .find(({ principal, kind }) => principal === "bob" && kind === "operator");
  const environment = { RIMROCK_TOKEN: cluster.site.admin };
  expect((await start(`token revoke ${id}`, { environment }).end()).code).toBe(0);
  await deploy("/other", cluster.site.admin);
  expect(first()).toEqual(["service:/other"]);
});
