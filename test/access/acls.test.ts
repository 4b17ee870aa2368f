/** Access lists: how they are read, what they decide, and `rimrock acl`. */
import { expect, test } from "vitest";
import { isAuthorized, sightOf } from "../../worker/api/authorizer.ts";
import type { Identity } from "../../worker/api/identity.ts";
import { parseAcls } from "../../worker/api/rights/acl-json.ts";
import type { Action } from "../../worker/api/rights/actions.ts";
import { rights } from "../../worker/api/rights/table.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { User } from "./user.ts";

/** Each entry is "PRINCIPALS OBJECTS": ANY, NONE, or names with commas between them. */
function list(field: string, ...entries: string[]) {
  return entries.map((entry) => {
    const [principals, objects] = entry
      .split(" ")
      .map((word) => (/^(ANY|NONE)$/.test(word) ? { type: word } : { values: word.split(",") }));
    return { principals, [field]: objects };
  });
}

function under(file: object, caller: Identity = { value: "p", kind: "mesos" }) {
  const acls = parseAcls(JSON.stringify(file));
  if (!acls.ok) throw new Error(acls.error);
  return (action: Action) => isAuthorized({ ...caller, acls: acls.value }, action);
}

test.each([
  [true, ["p a", "NONE a"], "p:a p:b p:a/x q:b q:a/x :b :a/x"],
  [true, ["p a,b", "p NONE"], "p:a p:b q:a q:b q:a/x :a :b :a/x"],
  [true, ["NONE ANY", "p ANY"], ""],
  [true, ["p ANY", "NONE ANY"], "p:a p:b p:a/x"],
  [false, ["p a"], "p:a"],
  [false, ["ANY b"], "p:b q:b :b"],
  [false, ["p,q b,a/%"], "p:b p:a/x q:b q:a/x"],
])("with permissive %s, the entries %j allow '%s'", (permissive, entries, expected) => {
  const file = { permissive, register_frameworks: list("roles", ...entries) };
  const allowed = ["p", "q", undefined].flatMap((value) =>
    ["a", "b", "a/x"]
      .filter((role) => under(file, { value })({ type: "REGISTER_FRAMEWORK", roles: [role] }))
      .map((role) => `${value ?? ""}:${role}`),
  );
  expect(allowed.join(" ")).toBe(expected);
});

test("each role of a framework needs an entry, but not the same one", () => {
  const may = under({ permissive: false, register_frameworks: list("roles", "p a", "p b") });
  expect(
    [["a", "b"], ["a", "c"], []].map((roles) => may({ type: "REGISTER_FRAMEWORK", roles })),
  ).toEqual([true, false, false]);
});

test("a user that may be root needs its own entry where root is denied", () => {
  const may = under({ run_tasks: list("users", "p 1000", "NONE root") });
  const users = ["", "0", "00", "+0", " root", "root:root", "root", "1000", "ann", "2fa"];
  expect(users.filter((user) => may({ type: "RUN_TASK", user }))).toEqual(["1000", "ann", "2fa"]);
});

test("Rimrock's own actions obey the nearest list of Mesos", () => {
  const may = under({
    update_weights: list("roles", "NONE prod/%"),
    teardown_frameworks: list("framework_principals", "NONE db"),
  });
  expect(
    ["prod/a", "dev"].map((role) => may({ type: "UPDATE_PRIORITIES", roles: [role] })),
  ).toEqual([false, true]);
  expect(["db", "web"].map((owner) => may({ type: "KILL_TASK", owner }))).toEqual([false, true]);
  for (const type of ["UPDATE_POLICY", "MANAGE_ACCESS", "MANAGE_SECRETS"] as const)
    expect(may({ type }), type).toBe(false);
});

test("lists add no rights, and take none from the administrator", () => {
  const actions = Object.keys(rights).map((type) => ({ type }) as Action);
  const allowed = (caller: Identity, file: object) =>
    actions.filter(under(file, caller)).map(({ type }) => type);
  const generous = { view_flags: list("flags", "ANY ANY") };
  expect(allowed({ kind: "agent" }, generous)).toEqual(["REGISTER_AGENT", "READ_ENDPOINTS"]);
  expect(allowed({ kind: "join" }, generous)).toEqual(["JOIN"]);
  const kindless: Identity = { proof: { type: "ROOT", id: "x" } };
  expect(allowed(kindless, generous)).toEqual([]);
  expect(sightOf(kindless)?.({ type: "VIEW_AGENT" })).toBe(false);
  expect(allowed({ kind: "admin" }, { permissive: false, manage_access: [] })).toEqual(
    Object.keys(rights).filter((type) => type !== "JOIN" && type !== "REGISTER_AGENT"),
  );
});

test("a framework destroys only the volumes in its roles that are its own or nobody's", () => {
  const may = under({}, { value: "p", kind: "framework", roles: ["a"] });
  expect(
    ["p", undefined, "q"].map((owner) => may({ type: "DESTROY_VOLUME", role: "a", owner })),
  ).toEqual([true, true, false]);
  expect(may({ type: "DESTROY_VOLUME", role: "b", owner: "p" })).toBe(false);
  expect(may({ type: "TEARDOWN_FRAMEWORK", owner: undefined })).toBe(false);
});

const file = { permissive: true, run_tasks: list("users", "system ANY", "NONE root") };

test.each([
  ["use 'run_tasks'", { run_task: [] }],
  ["use 'teardown_frameworks'", { shutdown_frameworks: [] }],
  ["run_tasks[0] has the unknown key 'roles'", { run_tasks: list("roles", "p a") }],
  ["run_tasks[0].users is missing", { run_tasks: [{ principals: {} }] }],
  ["unknown key 'value'", { run_tasks: [{ principals: { value: ["p"] } }] }],
  ["put names in 'values'", { run_tasks: [{ principals: { type: "admin" } }] }],
  ["list of strings", { run_tasks: [{ principals: { values: [1] } }] }],
  ["ANY or NONE", { view_flags: list("flags", "p port") }],
  ["may only name", { get_endpoints: list("paths", "p /state") }],
  ["true or false", { permissive: "no" }],
  ["unknown key '__proto__'", '{"__proto__":{}}'],
  ["JSON object", "[]"],
  ["not valid", ""],
  ["10000 names", { run_tasks: list("users", `p ${"u,".repeat(10_000)}`) }],
  ["500000 characters", `{}${" ".repeat(500_000)}`],
])("a bad file changes nothing: %s", async (problem, body) => {
  const site = await TestDeployment.start();
  await site.json("/acls", { method: "PUT", body: `\ufeff${JSON.stringify(file)}` });
  await expect(site.json("/acls", { method: "PUT", body })).rejects.toThrow(problem);
  expect(await site.json("/acls")).toEqual(file);
});

test("lists bind anonymous callers, survive a restart, and cannot lock out their sender", async () => {
  const site = await TestDeployment.start({ openRealms: ["readonly"] });
  const { token: as } = await site.token({ kind: "operator", principal: "o" });
  expect(await site.status("/acls", { as, method: "PUT", body: { permissive: false } })).toBe(200);
  site.plane().master.evict();
  expect(await site.status("/flags")).toBe(403);
  expect(
    await site.status("/acls", {
      as,
      method: "PUT",
      body: { manage_access: list("access", "o NONE") },
    }),
  ).toBe(409);
  expect(await site.status("/acls", { as, method: "PUT", body: {} })).toBe(200);
  expect(await site.status("/flags")).toBe(200);
});

test("acl set takes a file as Windows saves it, show prints it, and the audit has its entries", async () => {
  const user = await User.admin();
  await user.json(
    `acl set ${user.file(Buffer.from(`\ufeff${JSON.stringify(file)}\r\n`, "utf16le"))}`,
  );
  expect(await user.json("acl show")).toEqual(file);
  expect((await user.run("audit")).out).toMatch(/run_tasks\[1\].*"NONE" on \["root"\]/);
  expect(await user.refusal(`acl set ${user.file('{\n"run_tasks": [,]}')}`)).toContain("line 2");
  expect(await user.refusal("acl set -")).toContain("empty");
  expect((await user.run("acl set -", { input: '{"permissive":"false"}' })).err).toContain(
    "register_agents",
  );
});

test("acl check names what decides, and can try a file", async () => {
  const user = await User.admin();
  await user.site.token({ kind: "framework", principal: "batch", roles: ["a"] });
  const check = (words: string) => user.run(`acl check --principal batch ${words}`);
  expect(await check(`run_tasks root --file ${user.file(JSON.stringify(file))}`)).toMatchObject({
    code: 1,
    out: "denied for batch (framework, a): run_tasks[1] denies it\n",
  });
  expect((await check("RUN_TASK root")).code).toBe(0);
  expect((await check("register_frameworks b")).out).toContain("does not have this permission");
  expect((await check("register_frameworks b --kind mesos")).code).toBe(0);
  expect((await check("run_tasks")).err).toContain("also specify the object");
  expect((await check("veiw_flags")).err).toContain("view_flags");
});
