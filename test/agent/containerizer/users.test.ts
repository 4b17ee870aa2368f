/** Users missing from /etc/passwd; a fake `getent` records its queries. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeEach, expect, test, vi } from "vitest";
import {
  accountToBecome,
  findUser,
  homeOf,
} from "../../../agent/containerizer/supervisor/users.ts";
import { accountNames } from "../../../agent/host/files.ts";
import { requirement } from "../../support/require.ts";
import { cleanUp, temporaryDirectory } from "../host/agent-process.ts";

let folder: string;
beforeEach(() => {
  folder = temporaryDirectory();
  vi.stubEnv("PATH", `${folder}:${process.env.PATH}`);
});
afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});
afterAll(() => cleanUp());

function directory(script: string): void {
  const text = `#!/bin/sh\necho "$*" >>${folder}/asked\n${script}\n`;
  writeFileSync(join(folder, "getent"), text, { mode: 0o755 });
}
const asked = (): string[] =>
  existsSync(join(folder, "asked"))
    ? readFileSync(join(folder, "asked"), "utf8").trim().split("\n")
    : [];

const root = requirement("root");
test.skipIf(root.missing)(
  root.title("a directory user is looked up once for many launches, by its alias too"),
  async () => {
    directory("echo 'jane@corp.example:*:70001:70002:Jane:/h/jane:/bin/sh'");
    expect(accountToBecome("Jane")).toMatchObject({ error: { code: "USER_UNKNOWN" } });
    await Promise.all([findUser("Jane"), findUser("Jane")]);
    expect(findUser("Jane")).toBeUndefined();
    expect(accountToBecome("Jane")).toEqual({ ok: true, value: { userId: 70001, groupId: 70002 } });
    expect(asked()).toEqual(["passwd -- Jane"]);
  },
);

test("users in /etc/passwd need no lookup, and a number is not a name", () => {
  directory("echo 'root:x:0:0:root:/root:/bin/sh'");
  expect(["root", "", undefined, "0"].map(findUser)).toEqual([1, 2, 3, 4].map(() => undefined));
  expect(accountToBecome("0")).toMatchObject({ ok: false });
  expect(asked()).toEqual([]);
});

test.skipIf(root.missing)(
  root.title("a user is kept while the directory is down, and forgotten once removed"),
  async () => {
    const later = (ms: number): void => {
      const nowMs = performance.now();
      vi.spyOn(performance, "now").mockReturnValue(nowMs + ms);
    };
    directory("echo 'joe:*:70003:70003::/:/bin/sh'");
    await findUser("joe");
    directory("exit 3");
    later(61_000);
    await findUser("joe");
    expect(accountToBecome("joe")).toMatchObject({ value: { userId: 70003 } });
    directory("exit 2");
    await findUser("joe");
    expect(accountToBecome("joe")).toMatchObject({ error: { code: "USER_UNKNOWN" } });
  },
);

test("a machine without getent has the users of its files", async () => {
  vi.stubEnv("PATH", folder);
  await findUser("nobody-here");
  expect(accountToBecome("nobody-here")).toMatchObject({ error: { code: "USER_UNKNOWN" } });
  expect((await accountNames("passwd", ["0", "70009"])).get("0")).toBe("root");
});

test("ids missing from the files are looked up together, and once", async () => {
  directory("echo 'domain users:*:70002:jane'; exit 2");
  const names = await accountNames("group", ["0", "70002", "70004"]);
  expect(["0", "70002", "70004"].map((id) => names.get(id))).toEqual([
    ...["root", "domain users", undefined],
  ]);
  await accountNames("group", ["70002", "70004"]);
  expect(asked()).toEqual(["group -- 70002 70004"]);
});

test("HOME is the account's home directory, or / for an unknown one", () => {
  const homes = [undefined, "root", "no-such-user"].map(homeOf);
  expect(homes).toEqual([userInfo().homedir, "/root", "/"]);
});
