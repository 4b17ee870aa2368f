/** Logins and contexts: which cluster a command reaches, and with whose credentials. */
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { TestDeployment } from "../control-plane/deployment.ts";
import { FakeKeyboard } from "../sdk/cli/fake-cli.ts";
import { SITE, User } from "./user.ts";

const viewer = (principal: string) => ({ kind: "viewer", principal });
const terminal = () => Object.assign(new FakeKeyboard(), { isTerminal: true });

test("a login is stored for its owner only, and logout forgets it", async () => {
  const user = await User.admin();
  expect(statSync(user.contextsFile).mode & 0o777).toBe(0o600);
  expect(await user.json("whoami")).toMatchObject({ kind: "admin", url: SITE });
  expect(await user.json("context list")).toEqual([
    { name: "master.example", url: SITE, current: true },
  ]);
  await user.json("logout");
  expect(readFileSync(user.contextsFile, "utf8")).not.toContain(user.site.admin);
  expect(await user.refusal(`whoami --master ${SITE}`)).toMatch(
    /cannot authenticate.*rimrock login/,
  );
  expect((await user.run(`version --master ${SITE}`)).out).toContain("authentication required");
});

test("the prompt shows nothing, takes corrections, and restores the terminal", async () => {
  const user = new User(await TestDeployment.start());
  const keyboard = terminal();
  const input = `wrong\x15${user.site.admin}x\x7f\r`;
  expect(await user.run("login master.example", { keyboard, input })).toMatchObject({
    code: 0,
    err: "Token: \n",
  });
  expect([keyboard.isRaw, user.requests[0]?.url]).toEqual([false, `${SITE}/whoami`]);
  expect((await user.run(`login ${SITE}`, { keyboard: terminal(), input: "a\x03" })).code).toBe(
    130,
  );
});

test.each([
  [SITE, "hunter2", /not valid/],
  [SITE, "", /Authentication required/],
  [SITE, "hunter2\nhunter2", /spaces or other invalid characters/],
  [`${SITE} hunter2`, "", /only the cluster's URL/],
  ["https://me:hunter2@master.example", "", /only the cluster's URL/],
  [`${SITE} --token hunter2`, "", /can read command lines/],
  [`${SITE} --header Key:hunter2`, "", /can read a command line/],
  [`${SITE} --token-file eyJhunter2.a.b`, "", /but got a token/],
  [`${SITE} --cluster ../x`, "", /not a valid cluster name/],
  ["http://master.example", "hunter2", /unencrypted HTTP/],
])("login %s with the input %j stores nothing and quotes no secret", async (rest, input, why) => {
  const user = new User(await TestDeployment.start());
  const said = await user.refusal(`login ${rest}`, { input });
  expect(said).toMatch(why);
  expect(said).not.toContain("hunter2");
  expect(existsSync(user.contextsFile)).toBe(false);
});

test("a stored token and stored headers go to their own deployment only", async () => {
  const user = new User(await TestDeployment.start());
  await user.json(`login ${SITE} --header @${user.file("Key: k\r\n")}`, {
    env: { RIMROCK_TOKEN: user.site.admin },
  });
  const sentTo = async (master: string) => {
    await user.run(`whoami --master ${master}`);
    return ["Authorization", "Key"].filter((name) => user.requests.at(-1)?.headers.has(name));
  };
  for (const own of [`${SITE}/`, `${SITE}:443/c/blue`]) expect(await sentTo(own)).toHaveLength(2);
  for (const other of ["http://master.example", `${SITE}:8443`, `${SITE}.example`, `${SITE}/x`]) {
    expect(await sentTo(other)).toEqual([]);
  }
});

test("flags win over variables, and variables over the current context", async () => {
  const user = await User.admin();
  await user.json("cluster create blue");
  const { token } = await user.site.token(viewer("vi"), "/c/blue");
  await user.json(`login ${SITE} --cluster blue --context b`, { input: `\ufeff${token}\r\n` });
  const who = async (line: string, env = {}) => {
    const { principal, cluster } = await user.json(line, { env });
    return `${principal}@${cluster}`;
  };
  const RIMROCK_TOKEN = user.site.admin;
  expect(await who("whoami")).toBe("vi@blue");
  expect(await who("--cluster default whoami")).toBe("admin@default");
  expect(await who("whoami", { RIMROCK_CONTEXT: "master.example" })).toBe("admin@default");
  expect(await who("whoami", { RIMROCK_TOKEN })).toBe("admin@blue");
  expect(await who("--context b whoami", { RIMROCK_TOKEN, RIMROCK_MASTER: SITE })).toBe("vi@blue");
  await user.json("context use master.example --cluster blue");
  expect(await who("whoami")).toBe("admin@blue");
  expect(await user.refusal("whoami --context c")).toContain('no context "c"');
  await user.json("context use --none");
  expect(await user.refusal("whoami")).toContain("127.0.0.1:5050");
});

test("a token file is read anew, and a refusal names the context", async () => {
  const user = new User(await TestDeployment.start());
  await user.json(`login ${SITE} --token-file ${user.file(user.site.admin)}`);
  user.file(Buffer.from(`\ufeff${(await user.site.token(viewer("next"))).token}\r\n`, "utf16le"));
  expect((await user.json("whoami")).principal).toBe("next");
  user.file("stale");
  expect(await user.refusal("whoami")).toContain('context "master.example"');
  user.file("");
  expect(await user.refusal("whoami")).toMatch(/token file .* is empty\n$/);
});

test("a password works from variables and from a login", async () => {
  const user = await User.admin();
  await user.site.json("/credentials", {
    body: { credentials: [{ principal: "p", secret: "ä: b" }] },
  });
  const env = { RIMROCK_PRINCIPAL: "p", RIMROCK_PASSWORD: "ä: b" };
  expect((await user.json("whoami", { env })).principal).toBe("p");
  expect(await user.refusal("whoami", { env: { RIMROCK_PRINCIPAL: "p" } })).toContain("or both");
  await user.json(`login ${SITE} --principal p`, { input: "ä: b\n" });
  expect((await user.json("whoami")).principal).toBe("p");
});

test.each(['{"contexts": [{"token": "hunter2', "null", '{"contexts": [{"url": 1}]}'])(
  "the damaged file %s is named and kept",
  async (text) => {
    const user = await User.admin();
    writeFileSync(user.contextsFile, text);
    for (const line of ["whoami", `login ${SITE}`]) {
      expect(await user.refusal(line, { input: user.site.admin })).toContain(
        `${user.contextsFile} is not a valid contexts file`,
      );
    }
    expect(readFileSync(user.contextsFile, "utf8")).toBe(text);
    expect((await user.run("help")).code).toBe(0);
  },
);
