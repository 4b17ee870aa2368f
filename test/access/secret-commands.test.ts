/** `rimrock secret`, and the flags of `rimrock run` that use secrets. */
import { expect, test } from "vitest";
import { runSecrets } from "../../agent/cli/toolkit/tasks/run-secrets.ts";
import { Keys } from "../../worker/auth/keys.ts";
import { openSecret } from "../../worker/auth/sealing.ts";
import { SECRET_BYTES } from "../../worker/protocol/tasks/secrets.ts";
import { commandInfo, containerInfo } from "../../worker/sdk/run-task.ts";
import { app, openShell } from "../frameworks/api/shell.ts";
import { FakeKeyboard } from "../sdk/cli/fake-cli.ts";
import { User } from "./user.ts";

async function stored({ site }: User, name: string): Promise<Buffer> {
  const sealed = site.plane().state.tables.secret.get(name)?.sealed ?? "";
  const opened = await openSecret(new Keys(site.secrets), { clusterId: "default", name }, sealed);
  return Buffer.from(opened?.value ?? []);
}

test("a value from a file, a pipe or the prompt is stored exactly, and never shown", async () => {
  const user = await User.admin();
  const bytes = Buffer.of(0xff, 0xfe, 0, 13, 10);
  expect((await user.run(`secret set a/b --from-file ${user.file(bytes)}`)).err).toContain(
    "byte order mark",
  );
  expect(await stored(user, "a/b")).toEqual(bytes);
  expect((await user.run("secret set db", { input: "swordfish\n" })).err).toContain(
    "ends with a newline",
  );
  expect(String(await stored(user, "db"))).toBe("swordfish\n");
  const keyboard = Object.assign(new FakeKeyboard(), { isTerminal: true });
  expect(await user.run("secret set db --role web", { input: "swordfish\r", keyboard })).toEqual({
    code: 0,
    out: "secret db: version 2, usable by operators, team web\n",
    err: "Value of db (one line): \n",
  });
  expect(String(await stored(user, "db"))).toBe("swordfish");
});

test("the password of backups is replaced or deleted only after an explicit answer", async () => {
  const { start, deploy, operator } = await openShell();
  const run = (line: string, how = {}) => start(`secret ${line}`, how).end();
  const versions = async () => (await operator.secrets.list()).secrets?.map((it) => it.version);
  await run("set key", { input: "first" });
  const backup = { schedule: "0 0 29 2 *", repository: "/a", secrets: { RESTIC_PASSWORD: "key" } };
  await deploy(app("db", { volumes: [{ name: "data", size: 10 }], rimrock: { backup } }));
  const err = expect.stringContaining("password of the backups of /db");
  expect(await run("set key", { input: "second" })).toMatchObject({ code: 1, err });
  expect(await run("delete key")).toMatchObject({ code: 1, err });
  expect(await run("delete key", { answer: "n\n" })).toMatchObject({ code: 1, err });
  expect(await versions()).toEqual([1]);
  const out = expect.not.stringContaining("restart");
  expect(await run("set key", { input: "first" })).toMatchObject({ code: 0, err: "" });
  expect(await run("set key -y", { input: "second" })).toMatchObject({ code: 0, err, out });
  expect(await run("delete key", { answer: "y\n" })).toMatchObject({ code: 0, err });
  expect(await run("set key", { input: "first" })).toMatchObject({ code: 0, err: "" });
});

test("grants are added and taken back one by one", async () => {
  const user = await User.admin();
  await user.json("secret set db --role a", { input: "x" });
  await user.json("secret allow db --role b --principal p");
  await user.json("secret deny db --role a");
  expect(await user.json("secret list")).toMatchObject([
    { version: 1, roles: ["b"], principals: ["p"] },
  ]);
  expect(await user.json("secret reseal")).toEqual({ resealed: 0, unopened: [] });
  await user.json("secret delete db");
  expect(await user.json("secret list")).toEqual([]);
});

test("mistakes are explained without quoting what may be a value", async () => {
  const user = await User.admin();
  const mistakes = {
    "secret set db swordfish": "standard input",
    "secret set db=swordfish": "A secret name",
    "secret set db": "empty",
    [`secret set db --from-file ${user.home}`]: "EISDIR",
    [`secret set db --from-file ${user.file("x".repeat(SECRET_BYTES + 1))}`]:
      "larger than the limit",
    "secret allow db": "--team",
    "secret delete db": "no secret with this name",
    "run --secret db-password true": "only letters",
    "run --secret A=swordfish! true": "K=SECRET",
    "run --image-secret login true": "requires --image",
  };
  for (const [line, expected] of Object.entries(mistakes)) {
    const message = await user.refusal(line);
    expect(message).toContain(expected);
    expect(message).not.toContain("swordfish");
  }
});

test("the flags of run become references", () => {
  const secrets = runSecrets({
    secret: ["A=db:user", "TOKEN"],
    "secret-file": ["a/b=key"],
    "image-secret": "login",
  });
  const task = { command: "true", image: "alpine", ...(secrets.ok && secrets.value) };
  const container = containerInfo(task);
  expect({
    ...commandInfo(task, undefined).environment,
    ...container,
    ...container?.mesos?.image?.docker,
  }).toMatchObject({
    variables: [
      { name: "A", secret: { reference: { name: "db", key: "user" } } },
      { name: "TOKEN", secret: { reference: { name: "TOKEN" } } },
    ],
    volumes: [{ container_path: "a/b", source: { secret: { reference: { name: "key" } } } }],
    config: { reference: { name: "login" } },
  });
});

test("secret create stores a new secret, and replaces none", async () => {
  const user = await User.admin();
  expect((await user.run("secret create db", { input: "first" })).code).toBe(0);
  expect((await user.run("secret add db", { input: "second" })).err).toContain("already exists");
  expect(String(await stored(user, "db"))).toBe("first");
});
