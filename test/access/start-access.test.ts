/** What `rimrock start` opens, and its root secret. Nothing is started here. */
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { type AccessValues, chooseRealms } from "../../agent/cli/commands/start/realms.ts";
import { start } from "../../agent/cli/commands/start/start.ts";
import { parseCommandLine } from "../../agent/cli/toolkit/command-line/parse.ts";
import { adminTokenPath, takeRootSecrets, writeAdminToken } from "../../agent/dev/root-secret.ts";
import { realms } from "../../worker/api/realms.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { User } from "./user.ts";

const ALL = realms.join();
const outside = { host: "0.0.0.0" };

function opened(flags: string, circumstances: object): string {
  const line = parseCommandLine(`start ${flags}`.trim().split(" "), [start], {});
  if (!line.ok || line.value.kind !== "RUN") throw new Error(line.ok ? "" : line.error.message);
  const usual = { host: "127.0.0.1", variable: undefined, wasClosed: false };
  // The parser has made the values from the same flags.
  return chooseRealms(line.value.values as AccessValues, {
    ...usual,
    ...circumstances,
  }).open.join();
}

test.each([
  ["", {}, ALL],
  ["", { host: "::1", variable: "" }, ALL],
  ["", { wasClosed: true }, ""],
  ["", { ...outside, variable: "no" }, ""],
  ["--open", { ...outside, wasClosed: true }, ALL],
  ["--credentials f", {}, ""],
  ["--trusted-proxy ::1", { variable: "no" }, ""],
  ["--trusted-proxy ::1 --authenticate_http_readwrite", {}, ""],
  ["--credentials f", { variable: "agents" }, "agents"],
  ["--credentials f --authenticate_frameworks --authenticate_slaves", {}, ""],
  ["--credentials f --no-authenticate_frameworks", {}, ""],
  ["--credentials f --no-authenticate_http_readonly", {}, "readonly"],
  ["--credentials f --authenticate_http_readonly=false", outside, "readonly"],
  ["--authenticate_http_readwrite=true", {}, "readonly,frameworks,agents"],
  ["--authenticate_http_readwrite=true", outside, ""],
  [
    "--authenticate-http-frameworks --http_framework_authenticators=basic",
    {},
    "readonly,readwrite,agents",
  ],
])("'%s' with %j opens '%s'", (flags, circumstances, open) => {
  expect(opened(flags, circumstances)).toBe(open);
});

test.each([
  ["", outside, "--credentials FILE"],
  ["--trusted-proxy 127.0.0.1", {}, "a proxy would let other machines"],
  ["", { host: "" }, "--credentials FILE"],
  ["", { host: "127.example" }, "--credentials FILE"],
  ["--acls f --no-authenticate_http_readonly", outside, "--credentials FILE"],
  ["--open --authenticate_http_readonly", {}, "requires it"],
  ["--authenticate_agents", { variable: "yes" }, "requires it"],
  ["", { variable: "true" }, "set it to yes, no"],
  ["--authenticate_http_readonly=", {}, "true or false"],
  ["--no-authenticate_http_readonly=true", {}, "unknown flag"],
  ["--http_authenticators=kerberos", {}, "basic"],
])("'%s' with %j is refused", (flags, circumstances, why) => {
  expect(() => opened(flags, circumstances)).toThrow(why);
});

test("the folder's root secret is private and lasts; a damaged one is not replaced", async () => {
  const user = new User(await TestDeployment.start());
  expect(takeRootSecrets(user.home, {})).toEqual(takeRootSecrets(user.home, {}));
  expect(statSync(join(user.home, "root-secret")).mode & 0o777).toBe(0o600);
  user.file("", "root-secret");
  expect(() => takeRootSecrets(user.home, {})).toThrow("corrupt");
});

test("the folder's root secret stays valid beside the second one, until it is retired", async () => {
  const { home } = new User(await TestDeployment.start());
  const second = { RIMROCK_SECRET_2: "new" };
  expect(takeRootSecrets(home, { ...second })).toEqual(second);
  const first = takeRootSecrets(home, {});
  expect(Object.entries(takeRootSecrets(home, { ...second }))).toEqual(
    Object.entries({ ...second, ...first }),
  );
  expect(takeRootSecrets(home, { RIMROCK_SECRET_3: "newer" })).toEqual({
    RIMROCK_SECRET_3: "newer",
  });
});

test("the environment's newest root secret signs, and no credential stays there", async () => {
  const { site, home } = new User(await TestDeployment.start());
  const environment = {
    RIMROCK_SECRET: "old",
    RIMROCK_SECRET_2: site.secrets[0]?.reveal(),
    RIMROCK_TOKEN: "t",
    PATH: "p",
  };
  await writeAdminToken(home, takeRootSecrets(home, environment));
  expect(environment).toEqual({ PATH: "p" });
  expect(
    await site.status("/clusters", { as: readFileSync(adminTokenPath(home), "utf8").trim() }),
  ).toBe(200);
});
