/** A work directory on a disk of its own, of a few megabytes, which the tests fill on purpose. */
import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, describe, expect, test } from "vitest";
import type { CompletedRunRow } from "../../../agent/core/rows.ts";
import { noRows } from "../../../agent/core/state.ts";
import { Checkpoint, diskTrouble } from "../../../agent/host/stored/checkpoint.ts";
import { assert } from "../../../worker/std/assert.ts";
import type { Change } from "../../../worker/std/table.ts";
import { requirement } from "../../support/require.ts";
import {
  empty,
  fill,
  fillWithFiles,
  isFullOfNamedFiles,
  smallDisk as mountSmallDisk,
  smallDisks,
  unmountSmallDisks,
} from "../../support/small-disk.ts";
import { endMasters, newMaster } from "./agent-lab.ts";
import { cleanUp, startAgent, temporaryDirectory } from "./agent-process.ts";
import type { FakeMaster } from "./fake-master.ts";

const root = requirement("root");
afterEach(async () => {
  for (const path of smallDisks()) empty(path);
  await endMasters();
  await cleanUp(unmountSmallDisks);
});

const smallDisk = (megabytes: number): string =>
  mountSmallDisk(temporaryDirectory(), { megabytes });

function rowOf(seq: number, text = "f"): CompletedRunRow {
  // Only its key and its size matter here.
  return { seq, containerId: `c${seq}`, frameworkId: text } as unknown as CompletedRunRow;
}

function put(row: CompletedRunRow): Change {
  return { table: "completedRun", key: row.containerId, before: undefined, after: row };
}

describe.skipIf(root.missing)(root.title("a checkpoint on a full disk"), () => {
  /** A separate process reserves the space for `bytes`. */
  async function reserved(path: string, bytes: number): Promise<void> {
    const { blocks, bsize } = statfsSync(path);
    const used = () => blocks * bsize - statfsSync(path).bavail * bsize;
    for (let tries = 0; used() < bytes && tries < 500; tries++) await sleep(10);
    expect(used()).toBeGreaterThanOrEqual(bytes);
  }

  test("takes commits from its reserve; then refuses one, leaves nothing of it, and takes it later", async () => {
    const path = smallDisk(8);
    const opened = Checkpoint.open(path);
    assert(opened.ok, "it opens");
    const { checkpoint } = opened.value;
    await reserved(path, 1_000_000);
    fill(path);
    fill(path);
    const rows: CompletedRunRow[] = [];
    const commit = () => {
      const row = rowOf(rows.length, "x".repeat(20_000));
      const save = () => ({ ...noRows, completedRun: [...rows, row] });
      const committed = checkpoint.commit([put(row)], { sync: true, save });
      if (committed.ok) rows.push(row);
      return committed;
    };
    let refused = commit();
    while (refused.ok) refused = commit();
    expect(rows.length).toBeGreaterThan(40);
    expect(diskTrouble(refused.error)).toBe("full");
    expect(commit().ok).toBe(false);
    empty(path);
    expect(commit().ok).toBe(true);
    checkpoint.close();
    const again = Checkpoint.open(path);
    assert(again.ok, "what was refused left no torn line");
    expect(again.value.rows.completedRun).toEqual(rows);
    again.value.checkpoint.close();
  });

  test("goes on with the long journal when there is no room for a snapshot", async () => {
    const path = smallDisk(8);
    const opened = Checkpoint.open(path);
    assert(opened.ok, "it opens");
    const { checkpoint } = opened.value;
    const half = rowOf(1, "x".repeat(600_000));
    const how = { sync: true, save: () => ({ ...noRows, completedRun: [half] }) };
    expect(checkpoint.commit([put(half)], how).ok).toBe(true);
    await reserved(path, 1_600_000);
    fill(path);
    for (const row of [half, rowOf(2)]) expect(checkpoint.commit([put(row)], how).ok).toBe(true);
    expect(readdirSync(path).sort()).toEqual(["filler", "journal-0", "snapshot"]);
    checkpoint.close();
    const again = Checkpoint.open(path);
    assert(again.ok, "it opens again");
    expect(again.value.rows.completedRun.map(({ seq }) => seq)).toEqual([1, 2]);
    again.value.checkpoint.close();
  });
});

describe.skipIf(root.missing)(root.title("an agent on a full disk"), () => {
  const isWell = ({ standing }: FakeMaster): true | undefined =>
    (standing !== undefined && standing.obstacle === undefined) || undefined;

  async function agentOnSmallDisk({
    megabytes = 8,
    inodes,
  }: {
    readonly megabytes?: number;
    readonly inodes?: number;
  } = {}) {
    const master = await newMaster();
    const size = { megabytes, ...(inodes !== undefined && { inodes }) };
    const workDirectory = mountSmallDisk(temporaryDirectory(), size);
    const more = ["--containerizer", "process", "--gc-disk-headroom", "0"];
    const args = ["--master", master.url, "--work-dir", workDirectory, ...more];
    const agent = await startAgent(args);
    await master.until("the agent registers", () => master.registrations[0]);
    return { master, workDirectory, args, agent };
  }

  test("ends tasks, reports them and takes acknowledgements; work that needs space fails with a reason", async () => {
    const { master, workDirectory, agent } = await agentOnSmallDisk();
    master.run("killed", "exec sleep 1000");
    master.run("ends", "sleep 1; exit 3");
    await master.state("killed", "TASK_RUNNING");
    await master.state("ends", "TASK_RUNNING");
    fill(workDirectory);
    const ids = { framework_id: { value: "f1" }, task_id: { value: "killed" } };
    master.send({ type: "KILL_TASK", kill_task: { ...ids, run_number: 1n } });
    await master.state("killed", "TASK_KILLED");
    expect((await master.state("ends", "TASK_FAILED")).message).toMatch(/exited with status 3/);
    // A task's space becomes free after its last status update, and must not go to the next task.
    const records = () => readdirSync(join(workDirectory, "meta/runtime"));
    const areGone = () => records().every((name) => name.startsWith(".")) || undefined;
    const fillAfterCleanup = async (): Promise<void> => {
      await master.until("the records of ended tasks go", areGone);
      // The agent closes a deleted record in the background, and only that frees its space.
      await master.until("no deleted file holds space", () => {
        fill(workDirectory);
        return isFullOfNamedFiles(workDirectory) || undefined;
      });
    };
    await fillAfterCleanup();
    // The first ones may find supervisors that were started while there was room.
    const messages: (string | undefined)[] = [];
    for (const id of ["new1", "new2", "new3", "new4", "new5", "new6"]) {
      master.run(id, "echo data >file || exit 9");
      messages.push((await master.state(id, "TASK_FAILED")).message);
      await fillAfterCleanup();
    }
    for (const message of messages) expect(message).toMatch(/ENOSPC|exited with status 9/);
    // A task that ends frees room for another supervisor, so these stay until none is left.
    let last = "";
    for (let at = 0, state = "TASK_RUNNING"; at < 10 && state === "TASK_RUNNING"; at++) {
      last = `stays${at}`;
      master.run(last, "exec sleep 1000");
      const outcome = () => master.statesOf(last).find((each) => each !== "TASK_STARTING");
      state = await master.until("it runs or fails", outcome);
      fill(workDirectory);
    }
    expect((await master.state(last, "TASK_FAILED")).message).toMatch(/ENOSPC/);
    empty(workDirectory);
    master.run("later", "true");
    await master.state("later", "TASK_FINISHED");
    expect(agent.child.exitCode).toBe(null);
  });

  test("says so when the disk of its sandboxes is read-only", async () => {
    const { master, workDirectory } = await agentOnSmallDisk();
    const sandboxes = join(workDirectory, "slaves");
    execFileSync("mount", ["--bind", "-o", "ro", sandboxes, sandboxes]);
    master.run("refused", "true");
    expect((await master.state("refused", "TASK_FAILED")).message).toMatch(/sandbox .*: EROFS/);
  });

  test("reports a read-only disk, ends tasks on it, waits for it at a start, and recovers", async () => {
    const { master, workDirectory, args, agent } = await agentOnSmallDisk();
    // A file system with open files cannot be remounted.
    const lock = () => execFileSync("mount", ["--bind", "-o", "ro", workDirectory, workDirectory]);
    const unlock = () => execFileSync("umount", ["--lazy", workDirectory]);
    master.run("killed", "exec sleep 1000");
    await master.state("killed", "TASK_RUNNING");
    lock();
    try {
      const ids = { framework_id: { value: "f1" }, task_id: { value: "killed" } };
      master.send({ type: "KILL_TASK", kill_task: { ...ids, run_number: 1n } });
      await master.state("killed", "TASK_KILLED");
      await master.until("it says so", () => master.standing?.obstacle?.match(/read-only/)?.[0]);
    } finally {
      unlock();
    }
    await master.until("it is well again", () => isWell(master));
    const records = readdirSync(join(workDirectory, "meta/runtime"));
    expect(records.filter((name) => !name.startsWith("."))).toEqual([]);
    master.run("later", "true");
    await master.state("later", "TASK_FINISHED");

    agent.child.kill("SIGKILL");
    await agent.ended;
    lock();
    const [next] = await Promise.all([startAgent(args), sleep(5_000).then(unlock)]);
    await master.until("it registers", () => master.registrations[1]);
    expect(agent.log() + next.log()).not.toMatch(/^\s+at /m);
  });

  test("starts on it, and finds its tasks", async () => {
    const { master, workDirectory, args, agent } = await agentOnSmallDisk();
    const gate = join(temporaryDirectory(), "gate");
    master.run("t1", `while [ ! -e ${gate} ]; do sleep 0.1; done; exit 4`);
    await master.state("t1", "TASK_RUNNING");
    agent.child.kill("SIGKILL");
    await agent.ended;
    fill(workDirectory);
    const next = await startAgent(args);
    await master.until("it registers", () => master.registrations[1]);
    await expect.poll(next.log).toMatch(/recovered 1 tasks, 1 still running/);
    writeFileSync(gate, "");
    expect((await master.state("t1", "TASK_FAILED")).message).toMatch(/exited with status 4/);
  });

  test("starts without a single inode, finds its tasks and removes old sandboxes", async () => {
    const { master, workDirectory, args, agent } = await agentOnSmallDisk({ inodes: 300 });
    const gate = join(temporaryDirectory(), "gate");
    master.run("t1", `while [ ! -e ${gate} ]; do sleep 0.1; done; exit 4`);
    master.run("old", "i=0; while [ $i -lt 50 ]; do : >$i; i=$((i + 1)); done");
    await master.state("t1", "TASK_RUNNING");
    await master.state("old", "TASK_FINISHED");
    agent.child.kill("SIGKILL");
    await agent.ended;
    fillWithFiles(workDirectory);
    const next = await startAgent([...args, "--gc-delay", "1ms"]);
    await master.until("it registers", () => master.registrations[1]);
    await expect.poll(next.log).toMatch(/recovered \d+ tasks, 1 still running/);
    const runs = join(workDirectory, "slaves/test-S0/frameworks/f1/executors/old");
    await master.until("the old one goes", () => !existsSync(runs) || undefined);
    writeFileSync(gate, "");
    expect((await master.state("t1", "TASK_FAILED")).message).toMatch(/exited with status 4/);
  });

  test("says that it can start nothing, until there is room again", async () => {
    const { master, workDirectory } = await agentOnSmallDisk();
    fill(workDirectory);
    await master.until("it says so", () => master.standing?.obstacle);
    expect(master.standing?.obstacle).toMatch(/^the disk of .* is full \(ENOSPC\)$/);
    empty(workDirectory);
    await master.until("it is well again", () => isWell(master));
    master.run("later", "true");
    await master.state("later", "TASK_FINISHED");
  });

  test("waits when it cannot persist anything, resumes by itself, and runs nothing twice", async () => {
    // Its tasks leave about 5 MB behind, and the agent is healthy with 2 MiB free.
    const { master, workDirectory, agent } = await agentOnSmallDisk({ megabytes: 16 });
    const ran = join(temporaryDirectory(), "ran");
    master.run("t1", `echo t1 >> ${ran}; exec sleep 1000`);
    await master.state("t1", "TASK_RUNNING");
    fill(workDirectory);
    // More than the reserve: failed launches are persisted too.
    const label = { key: "k", value: "x".repeat(20_000) };
    for (let at = 0; at < 70; at++) {
      master.run(`big${at}`, `echo big${at} >> ${ran}`, { labels: { labels: [label] } });
    }
    await master.until(
      "it waits",
      () => /paused until disk space is available/.test(agent.log()) || undefined,
    );
    await master.until("the master hears", () => master.standing?.obstacle);
    expect(master.standing?.obstacle).toMatch(/its disk is full/);
    const before = master.acknowledged;
    await sleep(1_500);
    expect(master.acknowledged).toBe(before);
    expect(agent.log().match(/paused until disk space/g)).toHaveLength(1);
    empty(workDirectory);
    for (let at = 0; at < 70; at++) {
      await master.until(
        `big${at} ends`,
        () => /TASK_(FINISHED|FAILED)/.test(master.statesOf(`big${at}`).at(-1) ?? "") || undefined,
      );
    }
    await expect.poll(agent.log).toMatch(/disk space is available again/);
    await master.until("it is well again", () => isWell(master));
    expect(master.statesOf("t1")).toEqual(["TASK_STARTING", "TASK_RUNNING"]);
    const lines = readFileSync(ran, "utf8").trim().split("\n");
    expect(new Set(lines).size).toBe(lines.length);
    for (let at = 0; at < 70; at++) {
      const finished = master.statesOf(`big${at}`).at(-1) === "TASK_FINISHED";
      expect(lines.includes(`big${at}`), `big${at}`).toBe(finished);
    }
    expect(agent.child.exitCode).toBe(null);
  });

  test("shuts down on request while it waits", async () => {
    const { master, workDirectory, agent } = await agentOnSmallDisk();
    fill(workDirectory);
    const label = { key: "k", value: "x".repeat(300_000) };
    for (let at = 0; at < 5; at++) master.run(`t${at}`, "true", { labels: { labels: [label] } });
    await master.until(
      "it waits",
      () => /paused until disk space is available/.test(agent.log()) || undefined,
    );
    agent.child.kill("SIGTERM");
    expect(await agent.ended).toEqual([0, null]);
  });
});
