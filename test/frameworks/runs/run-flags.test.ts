/** The flags of `rimrock run` for devices, dependencies, signals and attached work. */

import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { holderOf } from "../../../worker/protocol/runs/interactive-run.ts";
import { FakeCli } from "../../sdk/cli/fake-cli.ts";
import { startRuns } from "./cluster.ts";

async function startCommands() {
  const started = await startRuns();
  const rimrock = async (line: string) => {
    const cli = new FakeCli();
    cli.master.other = (request) => started.cluster.fetch(request);
    return { code: await cli.run(...line.split(" ")), out: cli.out, err: cli.err };
  };
  const submit = async (flags: string) => {
    const { code, out, err } = await rimrock(`run -d --json ${flags} work`);
    expect(code, err).toBe(0);
    return await started.api.get(JSON.parse(out).id);
  };
  return { ...started, rimrock, submit };
}

test.each([
  ["--signal usr1", { signal: { name: "USR1" } }],
  ["--signal SIGUSR2@90 --limit 1h", { signal: { name: "USR2", seconds: 90 } }],
  ["--signal TERM@0", { signal: { name: "TERM", seconds: 0 } }],
  ["--requeue-exit-code 1", { requeueExitCode: 1 }],
  ["--requeue-exit-code 255", { requeueExitCode: 255 }],
  ["--gpu-model a100", { gpus: 1, gpuModel: "a100" }],
  ["--gpus 2 --gpu-memory 40G", { gpus: 2, gpuMemory: 40_960 }],
  ["--device a.com/b --device a.com/b:2", { devices: { "a.com/b": 3 } }],
])("run %s is stored", async (flags, fields) => {
  const { submit } = await startCommands();
  expect((await submit(flags)).definition).toMatchObject(fields);
});

test.each([
  ["--signal KILL", "The names are HUP"],
  ["--signal 10", "NAME@SECONDS"],
  ["--signal USR1@", "NAME@SECONDS"],
  ["--signal USR1@-5", "NAME@SECONDS"],
  ["--requeue-exit-code 0", "--requeue-exit-code"],
  ["--requeue-exit-code 256", "255"],
  ["--requeue-exit-code 3 --no-requeue", "conflicts with --no-requeue"],
  ["--after 1:ok", "RUN:success, RUN:failure or RUN:any"],
  ["--after :any", "RUN:success, RUN:failure or RUN:any"],
  ["--gpus 0.5", "--gpus"],
  ["--gpus 0 --gpu-model a100", "conflict with --gpus 0"],
  [`--gpu-model ${"x".repeat(65)}`, "1 to 64 characters"],
  ["--device fuse", "use VENDOR/CLASS"],
  ["--device a.com/b:0", "invalid count"],
  ["--device nvidia.com/gpu", "--gpus"],
  ["-d -i", 'use "rimrock exec" afterwards'],
  ["-d --output out", 'use "rimrock runs get" afterwards'],
  ["-d --forward 80", 'use "rimrock port-forward" afterwards'],
  ["-i --instances 2", "needs a single task"],
  ["-t --gang 1", "needs a single task"],
  ["-i --retries 1", "conflicts with --retries"],
  ["-i --requeue-exit-code 3", "conflicts with --requeue-exit-code"],
  ["-i --signal USR1", "conflicts with --signal"],
  ["-i --json", "conflicts with --json"],
  ["-i --each -", "reads standard input"],
  ["--forward http", "with numbers"],
  ["--forward 53/udp", "only TCP"],
  ["--forward 80 --instances 2", "needs a single task"],
])("run %s is rejected", async (flags, words) => {
  const cli = new FakeCli();
  expect(await cli.run("run", ...flags.split(" "), "work")).toBe(2);
  expect(cli.err + cli.out).toContain(words);
});

test.each([
  ["-it", "requires a terminal"],
  ["--output ../x", "outside the task's sandbox"],
  ["--output /etc", "outside the task's sandbox"],
  ["--after nothing", 'there is no run "nothing"'],
])("run %s starts nothing", async (flags, words) => {
  const { api, rimrock } = await startCommands();
  expect(await rimrock(`run ${flags} work`)).toMatchObject({
    code: 1,
    err: expect.stringContaining(words),
  });
  expect((await api.list()).count).toBe(0);
});

test("--after takes a name, a number or an ID, and runs show says what is awaited", async () => {
  const { api, rimrock, submit } = await startCommands();
  const build = await api.create({ command: "build", labels: { team: "a b" } });
  const lint = await api.create({ command: "lint" });
  const named = await api.create({ command: "work" });
  const { id, definition } = await submit(
    `--after build --after 2:failure --after ${named.id}:any`,
  );
  expect(definition.after).toEqual([
    { run: build.id, outcome: "success" },
    { run: lint.id, outcome: "failure" },
    { run: named.id, outcome: "any" },
  ]);
  const { out } = await rimrock("runs show 4");
  expect(out).toMatch(new RegExp(`^${id}\n +number +4\n`));
  expect(out).toMatch(new RegExp(`waits for +${build.id}, ${lint.id}, ${named.id}\n`));
  expect((await rimrock("why 4")).out).toContain(id);
  expect((await rimrock("runs show build")).out).toMatch(/labels +team=a b\n/);
});

test("a name of digits selects the named run, as it did before runs had numbers", async () => {
  const { api, rimrock } = await startCommands();
  await api.create({ command: "other" });
  const { id } = await api.create({ command: "build", name: "1" });
  expect((await api.list({ run: "1" })).runs.map((it) => it.id)).toEqual([id]);
  expect((await rimrock("runs show 1")).out).toMatch(new RegExp(`^${id}\n`));
});

test("an attached run whose dependency has failed says so, and exits with 125", async () => {
  const { api, cluster, rimrock } = await startCommands();
  const { id } = await api.create({ command: "build", cpus: 1_000 });
  await api.kill(id);
  const { code, err } = await rimrock("run --after build work");
  expect([code, cluster.tasks()]).toEqual([125, []]);
  expect(err).toContain(`Not started, because run ${id} did not succeed`);
});

test("an interactive run shows the user's command, and cannot be retried", async () => {
  const { api, cluster, rimrock } = await startCommands();
  cluster.onLaunch = (task) => task.end("TASK_FAILED", "Command exited with status 3");
  const { id } = await api.create({ name: "shell", command: holderOf(["bash", "-l"]) });
  await cluster.advance(3_000);
  const { out } = await rimrock("runs show shell");
  expect(out).toContain("bash -l (interactive)");
  expect(out).not.toMatch(/mkfifo|runs retry/);
  await expect(api.retry(id)).rejects.toThrow("was interactive");
});

test("without an image store, a large file is refused with the ways out", async () => {
  const { api, cluster } = await startCommands();
  const folder = mkdtempSync(join(tmpdir(), "rimrock-large-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "data"), randomBytes(1024 ** 2 + 1));
  const cli = new FakeCli();
  cli.master.other = async (request) =>
    request.url.includes("/blobs") ? new Response("", { status: 404 }) : cluster.fetch(request);
  expect(await cli.run("run", "--file", join(folder, "data"), "work")).toBe(2);
  expect(cli.err).toMatch(/the limit for a run is 1 MB.*'fetch'.*--images/s);
  expect((await api.list()).count).toBe(0);
});

test("a run downloads what it fetches before it writes its files", async () => {
  const { api, cluster } = await startCommands();
  const fetch = [{ uri: "https://example.com/a.tgz" }, { uri: "/data/b", destPath: "in/b" }];
  await api.create({ command: "work", fetch, files: [{ name: "c", base64: "YQ==" }] });
  await cluster.advance(3_000);
  expect(cluster.tasks()[0].info.command.uris.slice(1)).toMatchObject([
    { value: "https://example.com/a.tgz", extract: true },
    { value: "/data/b", output_file: "in/b" },
    { value: "data:;base64,YQ==", output_file: "c" },
  ]);
});

test.each([
  [{ fetch: [{ uri: "/a", destPath: "../a" }] }, "must be a path inside the sandbox"],
  [{ fetch: [{ uri: "http://" }] }, "invalid syntax"],
  [{ gpuModel: "a100" }, "needs 'gpus' of 1 or more"],
  [{ gpus: 0, gpuMemory: 1 }, "needs 'gpus' of 1 or more"],
  [{ devices: { cpus: 1 } }, "is not a device kind"],
])("a run with %j is rejected, also in a group", async (fields, words) => {
  const { api } = await startCommands();
  const task = { command: "work", ...fields };
  await expect(api.create(task)).rejects.toThrow(words);
  await expect(api.create({ tasks: [task] })).rejects.toThrow(words);
});
