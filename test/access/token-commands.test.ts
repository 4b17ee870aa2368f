/** `rimrock token`, `cluster`, `issuer` and `audit`, against the production edge. */

import { expect, test } from "vitest";
import { importPasswords, readPasswords } from "../../agent/cli/toolkit/access/passwords.ts";
import { descendantsOf } from "../../worker/protocol/access/token-lineage.ts";
import { Operator } from "../../worker/sdk/operator.ts";
import { inProcessTransport } from "../../worker/sdk/transport.ts";
import { SITE, User } from "./user.ts";
import { Lab } from "./walk/lab.ts";

test("a token stands alone on stdout and works until revoked; the audit shows its refusal", async () => {
  const user = await User.admin();
  const { out, err } = await user.run("token create --kind viewer --principal vi --lifetime 30d");
  expect(out).toMatch(/^eyJ\S+\n$/);
  expect(err).toContain(`rimrock login ${SITE}`);
  expect(err).not.toContain(out.trim());
  const env = { RIMROCK_TOKEN: out };
  const { credential } = await user.json("whoami", { env });
  expect(await user.json("token revoke vi")).toEqual([credential]);
  expect(await user.refusal("whoami", { env })).toContain("revoked");
  expect((await user.run("audit")).out).toMatch(
    new RegExp(`vi +192.0.2.1 +${credential} +WHOAMI +denied: CREDENTIALS_REVOKED`),
  );
});

/** alice's token creates bob's, which creates carol's. dave's comes from the administrator. */
async function withLineage() {
  const user = await User.admin();
  const create = (principal: string, by?: { token: string }, lifetime = "30d") =>
    user.json(`token create --kind operator --principal ${principal} --lifetime ${lifetime}`, {
      env: by && { RIMROCK_TOKEN: by.token },
    });
  const alice = await create("alice");
  const bob = await create("bob", alice, "1h");
  const [carol] = [await create("carol", bob), await create("dave")];
  const left = async () =>
    (await user.json("token list")).map((it: { principal: string }) => it.principal);
  return { user, create, alice, bob, carol, left };
}

test("revoke lists the tokens that the revoked one created, which stay valid", async () => {
  const { user, bob, carol, left } = await withLineage();
  const { code, err } = await user.run("token revoke alice");
  expect([code, await left()]).toEqual([0, ["bob", "carol", "dave"]]);
  expect(err).toContain(`${carol.id} of carol: operator token`);
  expect(err).toContain(`rimrock token revoke --recursive ${bob.id} ${carol.id}\n`);
  expect(await user.json(`token revoke --recursive ${bob.id} ${carol.id}`)).toEqual([
    bob.id,
    carol.id,
  ]);
});

test("--recursive revokes them in one call, also if it is the caller's own token", async () => {
  const { user, alice, bob, carol, left } = await withLineage();
  const env = { RIMROCK_TOKEN: alice.token };
  expect(await user.json("token revoke alice --recursive", { env })).toEqual([
    alice.id,
    bob.id,
    carol.id,
  ]);
  expect(user.requests.filter(({ method }) => method === "DELETE")).toHaveLength(1);
  expect(await left()).toEqual(["dave"]);
});

test.each(["revoked", "expired", "expired and deleted"])(
  "a token in between that is %s hides nothing",
  async (end) => {
    const { user, create, alice, carol, left } = await withLineage();
    if (end === "revoked") await user.json("token revoke bob");
    else user.site.clock.nowMs += 2 * 3_600_000;
    if (end === "expired and deleted") await create("erin");
    expect(await user.json("token revoke alice --recursive")).toEqual([alice.id, carol.id]);
    expect(await left()).not.toContain("carol");
  },
);

test("a token of an earlier release counts for its creator's older tokens; a key for its join token's creator", () => {
  const root = { id: "a", principal: "alice", created: 10 };
  const all = [
    { id: "before", principal: "x", created: 5, created_by: "alice" },
    { id: "after", principal: "x", created: 15, created_by: "alice" },
    { id: "other", principal: "x", created: 15, created_by: "alice", created_with: "a2" },
    { id: "key", principal: "x", created: 20, created_with: "a", joined_with: "expired" },
  ];
  expect(descendantsOf(root, all).map(({ id }) => id)).toEqual(["key", "after"]);
});

test("a join token comes with the install line of its cluster", async () => {
  const user = await User.admin();
  await user.json("cluster create blue");
  const { out, err } = await user.run("token create --cluster blue --kind join --uses 2");
  expect(err).toContain(`${SITE}/c/blue/agent/install | sudo sh -s -- --join ${out}`);
  expect((await user.run("tokens --cluster blue")).out).toContain("2 uses left");
  expect(await user.json("token list")).toEqual([]);
});

test("revoke changes nothing if one name is unknown or ambiguous", async () => {
  const user = await User.admin();
  const create = () => user.json("token create --kind viewer --principal vi --lifetime forever");
  const [{ id, token }] = [await create(), await create()];
  expect(await user.refusal(`token revoke ${id} vi`)).toContain("matches 2 credentials");
  expect(await user.refusal(`token revoke ${id} ${id.slice(0, 8)}`)).toContain("no credential");
  expect(await user.json("token list")).toMatchObject([{ expires: null }, { expires: null }]);
  expect(await user.json(`token revoke ${token}`)).toEqual([id]);
});

test.each([
  ["token create", "--kind"],
  ["token create --kind viewer", "--principal"],
  ["token create --kind viewer --principal v --lifetime 500ms", "from 1s"],
  ["token create --kind viewer --principal v --uses 2", "only on join tokens"],
  ["token create --kind join --lifetime forever", "must expire"],
  ["token revoke admin", "root secret"],
  ['token import {"credentials":[]}', "as a file"],
  ["cluster create default", "already exists"],
  ["cluster hosts red", "no cluster"],
  ["issuer delete x", "no issuer"],
  ["issuer set x --issuer https://i.example --audience a", "--rules FILE"],
])("%s is refused", async (line, why) => {
  expect(await (await User.admin()).refusal(line)).toContain(why);
});

test("both forms of Mesos' file are imported, and --replace revokes only passwords", async () => {
  const user = await User.admin();
  await user.json("token create --kind viewer --principal vi");
  await user.json(`token import file://${user.file("# a\r\nold/%ä s1\r\n\r\n")}`);
  expect(await user.site.status("/whoami", { as: ["old/%ä", "s1"] })).toBe(200);
  const json = Buffer.from('\ufeff{"credentials":[{"principal":"p","secret":"s"}]}', "utf16le");
  expect(await user.json(`token import ${user.file(json)} --replace`)).toEqual({
    imported: 1,
    revoked: ["old/%ä"],
  });
  expect(await user.json("token list")).toMatchObject([
    { principal: "vi" },
    { principal: "p", kind: "mesos" },
  ]);
});

test("a large file is sent whole, in calls that the edge accepts", async () => {
  const user = await User.admin();
  const path = user.file(Array.from({ length: 250 }, (_, at) => `p${at} s\n`).join(""));
  const sizes: number[] = [];
  const transport = inProcessTransport(async (request) => {
    sizes.push(JSON.parse(await request.text()).credentials.length);
    return new Response();
  });
  await importPasswords(new Operator({ master: SITE, transport }), {
    credentials: readPasswords(path),
  });
  expect(sizes).toEqual([100, 100, 50]);
});

test.each([
  ["", "contains no credentials"],
  ["a b\nhunter2", "line 2"],
  ["a:hunter2 b", "entry 1"],
  ['{"credentials":\n[{"secret": hunter2', "line 2"],
  ['{"credentials":["hunter2"]}', "expected JSON like"],
  ['{"credentials":[{"principal":"hunter2"}]}', "no secret"],
  ["a hunter2\xe4", "UTF-8"],
])("the file %j is refused without quoting it", async (text, why) => {
  const user = await User.admin();
  const said = await user.refusal(`token import ${user.file(Buffer.from(text, "latin1"))}`);
  expect(said).toContain(why);
  expect(said).not.toContain("hunter2");
});

test("host names are shown unless new ones or --none are given", async () => {
  const user = await User.admin();
  await user.json("cluster create blue --host a.example");
  expect(await user.json("cluster hosts blue")).toEqual(["a.example"]);
  expect(await user.json("cluster hosts blue b.example")).toEqual(["b.example"]);
  await user.json("cluster hosts blue --none");
  expect((await user.json("clusters"))[1]).toMatchObject({ url: `${SITE}/c/blue`, hosts: [] });
});

test("an issuer's rules hold for the cluster that was called, unless they name one", async () => {
  const user = await User.admin();
  await user.json("cluster create blue");
  const set = "issuer set ci --cluster blue --issuer https://i.example --audience a";
  await user.json(`${set} --claim ref=main --kind viewer --principal {sub}`);
  expect((await user.run("issuers")).out).toMatch(/blue +viewer +\{sub\} +- +ref=main/);
  const rule = { claims: { ref: "*" }, kind: "viewer", principal: "p" };
  const withRules = (...rules: object[]) => `${set} --rules ${user.file(JSON.stringify(rules))}`;
  await user.json(withRules(rule, { ...rule, cluster: "default" }));
  expect(await user.refusal(withRules({ ...rule, clusters: "red" }))).toContain(
    'unknown field "clusters"',
  );
  expect(await user.json("issuer list")).toMatchObject([
    { rules: [{ cluster: "blue" }, { cluster: "default" }] },
  ]);
  await user.json("issuer delete ci");
  expect(await user.json("issuer list")).toEqual([]);
});

test.for(["fleet", "join"])("whoami works with a %s token until it is revoked", async (kind) => {
  const user = await User.admin();
  const { id, token } = await user.json(`token create --kind ${kind}`);
  const options = { env: { RIMROCK_TOKEN: token } };
  expect(await user.json("whoami", options)).toMatchObject({ kind, credential: id });
  await user.json(`token revoke ${id}`);
  expect(await user.refusal("whoami", options)).toContain("revoked");
});

test("a machine's own token may ask who it is, but does not log in", async () => {
  const user = await User.admin();
  const options = { env: { RIMROCK_TOKEN: (await Lab.start(user.site)).tokens.agent } };
  expect(await user.json("whoami", options)).toMatchObject({ kind: "agent" });
  expect(await user.refusal(`login ${SITE}`, options)).toContain("cannot log in with an agent's");
});

test("a fleet token logs in until it is revoked, although it may read nothing", async () => {
  const user = await User.admin();
  const { token } = await user.json("token create --kind fleet");
  const options = { env: { RIMROCK_TOKEN: token } };
  const login = `login ${SITE} --context runner`;
  expect(await user.refusal("agent list", options)).toContain("Permission denied");
  const revoked = await user.json("token create --kind fleet");
  await user.json(`token revoke ${revoked.id}`);
  expect(await user.refusal(login, { env: { RIMROCK_TOKEN: revoked.token } })).toContain("revoked");
  expect((await user.run(login, options)).out).toContain("as fleet-runner (fleet)");
});
