/** Whose rights a launch has, and who may pose as a built-in framework: nobody. */
import { expect, test } from "vitest";
import type { Identity } from "../../../worker/api/identity.ts";
import { authorInRole } from "../../../worker/core/facts/authors.ts";
import { mayChange, maySee, saveRefusal } from "../../../worker/frameworks/core/rights.ts";
import { startKeeper, type Wish } from "./keeper.ts";

const ci = { kind: "framework", principal: "ci", roles: ["web"] };
const ofCi = { principals: { values: ["ci"] } };
const secret = { type: "REFERENCE", reference: { name: "key" } } as const;
const withSecret = {
  command: {
    value: "serve",
    environment: { variables: [{ name: "KEY", type: "SECRET", secret }] },
  },
} as const;

/** A task runs for an author whose token lasts a minute. */
async function begin(
  terms: typeof ci = ci,
  task: Wish["task"] = { command: { value: "serve", user: "www" } },
) {
  const c = await startKeeper({ secure: true });
  await c.site.json("/secrets/key", { method: "PUT", body: { value: "eA==" } });
  const { id, token } = await c.site.token({ ...terms, lifetime_seconds: 60 });
  await c.wish({ id: "a", role: "web", task }, token);
  const revoke = (tokenId = id) => c.site.json(`/tokens/${tokenId}`, { method: "DELETE" });
  const relaunch = async () => {
    expect(c.tasks()).toHaveLength(1);
    c.tasks()[0]?.end();
    await c.advance(1_000);
    return (await c.wishes())[0]?.error ?? `${c.tasks().length} running`;
  };
  return { c, token, revoke, relaunch };
}

test("a service outlives the expiry of its author's token, also once the token's row is gone", async () => {
  const { c, relaunch } = await begin();
  await c.advance(61_000);
  await c.token({ kind: "viewer", principal: "other" });
  expect(c.plane.state.tables.credential.size).toBe(1);
  expect(await relaunch()).toBe("1 running");
});

test("a service outlives a rotation in either order, but not its author's last token", async () => {
  const { c, revoke, relaunch } = await begin();
  const second = await c.site.token(ci);
  await revoke();
  expect(await relaunch()).toBe("1 running");
  await revoke(second.id);
  const third = await c.site.token(ci);
  expect(await relaunch()).toBe("1 running");
  await revoke(third.id);
  await c.token({ kind: "viewer", principal: "ci" });
  await c.advance(61_000);
  await c.restartMaster();
  expect(await relaunch()).toContain("'ci', who no longer has access to the cluster");
});

test.each([
  [["other"], "may no longer use the role 'web'"],
  [["web"], "principal 'ci' has no permission to use it"],
])(
  "an operator that is left with the roles %s loses other roles and secrets",
  async (roles, refusal) => {
    const { c, revoke, relaunch } = await begin({ ...ci, kind: "operator", roles: [] }, withSecret);
    await c.token({ ...ci, roles });
    await revoke();
    expect(await relaunch()).toContain(refusal);
  },
);

test("a restore undoes no revocation of an author", async () => {
  const { c, revoke, relaunch } = await begin();
  const then = new Date(Date.now() - 1_000);
  c.plane.recovery.mark(then.toISOString());
  await revoke();
  await c.site.json("/restore", { body: { to: then.getTime() / 1_000 } });
  await c.advance(30_000);
  expect(await relaunch()).toContain("revoked");
});

test("the authors of an issuer launch until the issuer is removed", async () => {
  const { c } = await begin();
  const issuer = {
    name: "staff",
    issuer: "https://issuer.example",
    rules: [{ claims: { sub: "s" }, kind: "operator", principal: "p" }],
  };
  const author = {
    value: "p",
    kind: "operator",
    proof: { type: "ISSUER", id: "issuer:staff" },
  } as const;
  for (const audience of ["a", "b"])
    await c.site.json("/issuers", { method: "PUT", body: { ...issuer, audience } });
  expect(authorInRole(c.plane.state, author, "web").ok).toBe(true);
  await c.site.json("/issuers/staff", { method: "DELETE" });
  expect(authorInRole(c.plane.state, author, "web").ok).toBe(false);
});

test.each([
  ["web", "www", "1 running"],
  ["other", "www", "may no longer use the role 'web'"],
  ["web", "other", "Not authorized to run tasks as user 'www'"],
])(
  "restrictive access lists that grant the author role %s and user %s: %s",
  async (role, user, outcome) => {
    const { c, relaunch } = await begin();
    await c.advance(10_000);
    await c.restartMaster();
    const frameworks = c.plane.state.tables.framework.rows();
    const body = {
      permissive: false,
      register_frameworks: [{ ...ofCi, roles: { values: [role] } }],
      run_tasks: [{ ...ofCi, users: { values: [user] } }],
    };
    await c.site.json("/acls", { method: "PUT", body });
    expect(await relaunch()).toContain(outcome);
    expect(c.plane.state.tables.framework.rows()).toEqual(frameworks);
  },
);

test("only its author finds a task and its announcements, whatever the task's labels say", async () => {
  const forged = { labels: { labels: [{ key: "rimrock.author", value: "rival" }] } };
  const { c, token, relaunch } = await begin(ci, forged);
  const rival = await c.token({ ...ci, principal: "rival" });
  await relaunch();
  await c.wish({ id: "b", task: forged });
  expect(c.tasks().map(({ info }) => info.labels?.labels?.map(({ value }) => value))).toEqual([
    ["ci"],
    undefined,
  ]);
  const found = async (as: string) => [
    (await c.site.json("/tasks/search", { as })).tasks.length,
    await c.announced(as),
  ];
  expect([await found(token), await found(rival)]).toEqual([
    [2, ["a"]],
    [0, []],
  ]);
});

test("saving takes the role, and a grant of each secret", async () => {
  const { c, token } = await begin();
  const refusal = async (claims: object) =>
    saveRefusal((await c.wish([], token)).json.caller, { role: "web", users: [""], ...claims });
  expect(await refusal({ role: "other" })).toContain("role 'other'");
  expect(await refusal({ secrets: ["key"] })).toContain("Secret 'key'");
  await c.site.json("/secrets/key", { method: "PUT", body: { allow: { roles: ["web"] } } });
  expect(await refusal({ secrets: ["key"], hasPersistentVolumes: true })).toBeUndefined();
});

test.each<[Identity, boolean, boolean]>([
  [{ kind: "framework", value: "ci", roles: ["web"] }, true, true],
  [{ kind: "framework", value: "ci", roles: ["other"] }, true, false],
  [{ kind: "framework", value: "rival", roles: ["web"] }, false, false],
  [{ kind: "viewer", value: "ci" }, true, false],
  [{ kind: "agent", value: "ci" }, false, false],
  [{ kind: "operator", value: "ops" }, true, true],
  [{ kind: "operator", value: "ops", acls: { permissive: false, lists: {} } }, false, false],
])("%j sees a definition: %s, and changes it: %s", (caller, sees, changes) => {
  const owned = { role: "web", owner: "ci" };
  expect([maySee(caller, owned), mayChange(caller, owned)]).toEqual([sees, changes]);
});

test("even an open cluster keeps the principal, id and stream of a built-in framework from others", async () => {
  const c = await startKeeper();
  await c.wish({ id: "a" });
  const [stream] = c.plane.state.tables.stream.rows();
  const [id, principal] = [{ value: stream?.frameworkId }, "rimrock:marathon"];
  const call = (body: object, headers = {}) =>
    c.request("POST", "/api/v1/scheduler", body, { token: "", headers });
  for (const claim of [{ principal }, { id }, { id, principal }]) {
    const subscribe = { framework_info: { name: "marathon", user: "", ...claim } };
    expect((await call({ type: "SUBSCRIBE", framework_id: claim.id, subscribe })).text).toContain(
      "as a built-in framework",
    );
  }
  expect(
    (await call({ type: "TEARDOWN", framework_id: id }, { "Mesos-Stream-Id": stream?.id })).status,
  ).toBe(403);
  await expect(c.token({ kind: "framework", principal })).rejects.toThrow(
    "reserved for a built-in",
  );
  expect(c.plane.state.tables.stream.rows()).toEqual([stream]);
});
