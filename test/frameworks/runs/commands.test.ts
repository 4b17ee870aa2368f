import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import {
  commandWords,
  taskFields,
  withAnotherTask,
  withField,
  withoutTask,
} from "../../../worker/ui/text/run-draft.ts";
import { FakeCli } from "../../sdk/cli/fake-cli.ts";
import { startRuns } from "./cluster.ts";

async function startCommands() {
  const started = await startRuns({ agents: [{ attributes: "rack:r1" }] });
  const rimrock = async (...words: readonly string[]) => {
    const cli = new FakeCli();
    cli.master.other = started.cluster.fetch;
    return { code: await cli.run(...words), out: cli.out.trim(), err: cli.err };
  };
  return { ...started, rimrock };
}

test("run --detach prints the id and how to follow it, and runs wait gives the exit code", async () => {
  const { cluster, rimrock } = await startCommands();
  const { out: id, err } = await rimrock(
    "run",
    "-d",
    "--image=alpine:3",
    "-v",
    "/a:/b:ro",
    "--",
    "/bin/ls",
    "-l",
  );
  expect(err).toContain(`rimrock runs logs -f ${id}`);
  expect(cluster.tasks()[0]?.info).toMatchObject({
    name: "ls",
    command: { arguments: ["/bin/ls", "-l"] },
    container: {
      volumes: [{ host_path: "/a", mode: "RO" }],
      mesos: { image: { docker: { name: "alpine:3" } } },
    },
  });
  cluster.tasks()[0]?.end("TASK_FAILED", "Command exited with status 3");
  expect((await rimrock("runs", "wait", "ls")).code).toBe(3);
});

test("a waiting run is listed, explained and cancelled, but not by a name that two share", async () => {
  const { api, rimrock } = await startCommands();
  const { id } = await api.create({ command: "huge", cpus: 99 });
  expect((await rimrock("runs", "list")).out).toMatch(/huge-\w+ +WAITING/);
  expect((await rimrock("runs", "show", "huge")).out).toContain(
    "Insufficient CPU on agent agent-1: needs 99",
  );
  for (const words of [["logs"], ["task", "kill"]])
    expect((await rimrock(...words, id)).err).toContain(`rimrock runs kill ${id}`);
  expect((await rimrock("logs", "huge")).err).toContain(`run ${id} is waiting`);
  expect((await rimrock("runs", "kill", "")).code).toBe(1);
  await api.create({ command: "huge", cpus: 99 });
  expect((await rimrock("runs", "kill", "huge")).code).toBe(1);
  expect((await rimrock("runs", "kill", id)).out).toContain(`${id} KILLED`);
  expect((await rimrock("runs", "submit", "--plan", '{"command":"x","cpus":99}')).code).toBe(1);
});

test("a run is found by the beginning of its id, if only one begins so", async () => {
  const { api, rimrock } = await startCommands();
  const { id } = await api.create({ command: "report" });
  await api.create({ command: "repair" });
  expect((await rimrock("runs", "show", id.slice(0, -3))).out).toContain(id);
  expect((await rimrock("runs", "kill", "rep")).err).toContain("matches 2 runs");
  expect((await rimrock("runs", "show", "reprot")).err).toContain('did you mean "report"?');
});

test.each(["utf8", "utf16le"])("a definition may be %s with a byte-order mark", async (code) => {
  const { api, rimrock } = await startCommands();
  const folder = mkdtempSync(join(tmpdir(), "rimrock-runs-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "run.json"), '\ufeff{"command": "echo é"}\r\n', code);
  const { out: id } = await rimrock("runs", "submit", join(folder, "run.json"));
  expect((await api.get(id)).definition).toEqual({ command: "echo é" });
});

test("the command that the form shows creates the form's run", async () => {
  const { api, rimrock } = await startCommands();
  for (const draft of [
    {
      command: "echo 'a'",
      name: "-n",
      mem: 64,
      env: { A: "b=c d" },
      attributes: { rack: "r1" },
      timeoutSeconds: 1.5,
    },
    { command: ["ls", "--all"], instances: 2 },
    { command: "one\ntwo" },
    { tasks: [{ command: "a" }, { command: "b", disk: 1 }] },
  ]) {
    const { out } = await rimrock("--json", ...commandWords(draft));
    expect((await api.get(JSON.parse(out).id)).definition).toMatchObject(draft);
  }
});

test("a second task in the form leaves the networks and the header with the run", () => {
  const own = { kind: "run", $schema: "run.json", networks: [{ mode: "container/bridge" }] };
  expect(withAnotherTask({ command: "a", ...own })).toEqual({
    ...own,
    tasks: [{ command: "a" }, { name: "task-2", command: "" }],
  });
});

test("the form keeps the fields that it does not show, and text that it cannot read", () => {
  const draft = { command: "a", workdir: "/tmp", role: "web" };
  expect(withAnotherTask(draft)).toMatchObject({ role: "web", tasks: [{ workdir: "/tmp" }, {}] });
  expect(withoutTask(withAnotherTask(draft), 1)).toEqual(draft);
  const mem = taskFields.find(({ key }) => key === "mem");
  expect(["1G", "much", ""].map((text) => mem && withField(draft, mem, text).mem)).toEqual([
    1_024,
    "much",
    undefined,
  ]);
});
