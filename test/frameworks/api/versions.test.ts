import { afterEach, expect, test, vi } from "vitest";
import { app, openShell } from "./shell.ts";

afterEach(() => vi.restoreAllMocks());

type Shell = Awaited<ReturnType<typeof openShell>>;

const labelled = (label: number) => app("web", { labels: { at: String(label) } });
const numbersOf = async ({ services }: Shell) =>
  (await services.versions("web")).versions.map(({ number }) => number);
const labelAt = async ({ services }: Shell, version: number) =>
  (await services.definition("web", { version: String(version) })).labels.at;

test("versions have numbers and authors, and a roll-back takes a number or a timestamp", async () => {
  const { cluster, deploy, run, services } = await openShell({ secure: true });
  const as = async (principal: string) => ({
    environment: { RIMROCK_TOKEN: await cluster.token({ kind: "operator", principal }) },
  });
  const [ci, ops] = [await as("ci"), await as("ops")];
  const first = await run("deploy -f -", { ...ci, input: app("web", { cmd: "one" }) });
  expect(first.out).toContain("Saved /web as version 1.\n");
  const second = app("web", { cmd: "two" });
  expect((await deploy(second, "--dry-run")).out).not.toContain("Saved");
  expect((await run("deploy --file -", { ...ops, input: second })).out).toContain("as version 2.");
  expect((await deploy(second)).out).not.toContain("Saved");
  expect((await run("rollback web --to 1", ci)).out).toContain("Saved /web as version 3.");
  expect(cluster.tasks().map(({ info }) => info.command?.value)).toEqual(["one"]);

  const { out } = await run("versions web");
  expect(out).toMatch(/^VERSION +SAVED +AUTHOR +CHANGED\n3 .* ci +cmd\n2 .* ops +cmd\n1 .* ci\n$/);
  expect((await run("history web")).out).toBe(out);
  expect((await run("show web")).out).toMatch(/version +3, saved by ci\n/);
  expect(JSON.parse((await run("show web --at 2")).out).cmd).toBe("two");
  expect(await run("rollback web --to 9")).toMatchObject({
    code: 1,
    err: expect.stringContaining("oldest stored version is 1 and the newest is 3"),
  });

  const { version } = (await services.versions("web")).versions[1];
  await run(`rollback web --to ${version}`);
  expect(await services.get("web")).toMatchObject({
    version_number: 4,
    definition: { cmd: "two" },
  });
  expect((await cluster.request("GET", "/marathon/v2/apps/web/versions")).json.versions).toContain(
    version,
  );

  cluster.onLaunch = () => {};
  await run("deploy -", { ...ci, input: app("web", { cmd: "hangs" }) });
  await run("cancel web", ops);
  expect((await services.versions("web", { limit: 2 })).versions).toMatchObject([
    { number: 6, author: "ops" },
    { number: 5, author: "ci" },
  ]);
});

test("numbers stay when old versions are dropped, also those of an earlier release", async () => {
  const states = {};
  const shell = await openShell({
    observeFramework: (name) => (state) => () => void Object.assign(states, { [name]: state }),
  });
  await shell.deploy(app("other"));
  const { definitions } = states.services.cold;
  const put = definitions.put.bind(definitions);
  const earlierRelease = vi
    .spyOn(definitions, "put")
    .mockImplementation((key, row) => put(key, Object.assign(row, { number: undefined })));
  for (let at = 1; at <= 5; at++) await shell.deploy(labelled(at));
  expect(earlierRelease).toHaveBeenCalledTimes(5);
  expect(states.services.services.get("/web").number).toBeUndefined();
  earlierRelease.mockRestore();
  expect(await numbersOf(shell)).toEqual([5, 4, 3, 2, 1]);
  expect((await shell.services.get("web")).version_number).toBe(5);
  for (let at = 6; at <= 53; at++) await shell.deploy(labelled(at));
  expect(await numbersOf(shell)).toEqual(Array.from({ length: 50 }, (_, at) => 53 - at));
  expect([await labelAt(shell, 4), await labelAt(shell, 53)]).toEqual(["4", "53"]);
  await expect(labelAt(shell, 3)).rejects.toThrow("has no version '3'");
});

test("a service that is created again starts at 1, unless its deletion is cancelled", async () => {
  const shell = await openShell();
  const { cluster, deploy, run } = shell;
  for (const at of [1, 2]) await deploy(labelled(at));
  await run("delete web");
  await deploy(labelled(3));
  expect(await numbersOf(shell)).toEqual([1]);
  cluster.onKill = () => {};
  await run("delete web");
  expect((await run("cancel web")).code).toBe(0);
  expect(await numbersOf(shell)).toEqual([2, undefined, 1]);
});

test("an old version of another user is hidden, also in Marathon's API", async () => {
  const { cluster, deploy, services } = await openShell({ secure: true });
  await deploy(app("web", { user: "red", cmd: "private" }));
  await deploy(app("web", { user: "blue", cmd: "shared" }));
  const [current, old] = (await services.versions("web")).versions.map(({ version }) => version);
  const token = await cluster.token({ kind: "viewer", principal: "guest" });
  const view_tasks = [{ principals: { type: "NONE" }, users: { values: ["red"] } }];
  await cluster.site.json("/acls", { method: "PUT", body: { view_tasks } });
  const read = async (version: string) =>
    (
      await cluster.request("GET", `/marathon/v2/apps/web/versions/${version}`, undefined, {
        token,
      })
    ).status;
  expect([await read(current), await read(old)]).toEqual([200, 404]);
});

test("a rollback that restarts nothing marks no field as restarting", async () => {
  const { cluster, deploy, run } = await openShell();
  await deploy(app("web", { cmd: "one" }));
  cluster.onLaunch = (task) => task.end("TASK_FAILED");
  await deploy(app("web", { cmd: "crashes" }));
  const { out } = await run("rollback web");
  expect(out).toContain("no restarts needed");
  expect(out).toMatch(/cmd: "crashes" → "one"\n/);
});
