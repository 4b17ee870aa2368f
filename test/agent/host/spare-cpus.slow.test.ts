/** Tasks on spare CPUs, on a real agent with real cgroups. */
import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { existsSync, readFileSync, rmdirSync, statSync } from "node:fs";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import {
  detectHierarchy,
  directoriesOf,
  directoryOf,
  parseMounts,
} from "../../../agent/containerizer/cgroups/hierarchy.ts";
import { SpareParent } from "../../../agent/containerizer/cgroups/spare-parent.ts";
import { createCgroup, removeCgroup } from "../../../agent/containerizer/cgroups/tree.ts";
import { SPARE_FEATURE, SPARE_LEASE_MS } from "../../../worker/protocol/agents/spare.ts";
import { type DockerDaemon, startDockerDaemon, TEST_IMAGE } from "../../support/docker-daemon.ts";
import { type ImageRegistry, startImageRegistry } from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import { endMasters, joined } from "./agent-lab.ts";
import { cleanUp, startAgent } from "./agent-process.ts";

const docker = requirement("docker");
const cpus = (value, more = {}) => [{ name: "cpus", type: "SCALAR", scalar: { value }, ...more }];
const resources = cpus(1, { revocable: {} });

/** The cgroup in the tree of the CPU controller. */
function cgroupOf(seconds) {
  const pid = spawnSync("pgrep", ["-x", "-f", `sleep ${seconds}`], { encoding: "utf8" }).stdout;
  const text = pid && readFileSync(`/proc/${pid.trim()}/cgroup`, "utf8");
  return (/^\d+:(?:\w+,)?cpu(?:,\w+)?:(.*)$/m.exec(text) ?? /^0::(.*)$/m.exec(text))?.[1];
}

afterEach(endMasters);
afterAll(() => cleanUp());

describe.skipIf(docker.missing)(docker.title("spare CPUs"), () => {
  let daemon: DockerDaemon;
  let registry: ImageRegistry;
  beforeAll(async () => {
    daemon = await startDockerDaemon();
    registry = await startImageRegistry();
    registry.push("public/app:1", { layers: [daemon.files], config: { Env: ["PATH=/bin"] } });
  }, 60_000);
  afterAll(async () => {
    await registry.close();
    await daemon.remove();
  }, 60_000);
  const flags = () => [
    ...["--containerizer", "cgroups", "--containerizers", "mesos,docker", "--no-task-dns"],
    ...["--docker-socket", daemon.socketPath],
  ];

  test("every kind of task runs under an idle parent, survives a restart, and leaves nothing", async () => {
    const { master, agent, args } = await joined(...flags());
    expect(master.registrations[0].features).toContain(SPARE_FEATURE);
    const image = { type: "DOCKER", docker: { name: `${registry.host}/public/app:1` } };
    const containers = {
      73001: undefined,
      73002: { type: "MESOS", mesos: { image } },
      73003: { type: "DOCKER", docker: { image: TEST_IMAGE } },
    };
    const runs = new Map();
    for (const [id, container] of Object.entries(containers))
      runs.set(id, master.run(id, `exec sleep ${id}`, { resources, container }));
    runs.set("73004", master.runGroup("pod", { 73004: "exec sleep 73004" }, { resources }));
    master.run("owner", "exec sleep 73005");
    const tops = () => [...runs.keys(), 73005].map((id) => cgroupOf(id)?.split("/")[1]);
    const expected = [...Array(4).fill("rimrock-spare"), "rimrock"];
    // On a busy machine, whatever runs in an idle cgroup takes long.
    const reach = (state) => {
      const look = () => [...runs.keys()].every((id) => master.statesOf(id).includes(state));
      return master.until(state, () => look() || undefined, 120_000);
    };
    await reach("TASK_RUNNING");
    await expect.poll(() => tops().every(Boolean), { timeout: 60_000, interval: 250 }).toBe(true);
    expect(tops()).toEqual(expected);
    const parent = directoryOf(detectHierarchy().value, "cpu", "rimrock-spare");
    expect(readFileSync(`${parent}/cpu.idle`, "utf8")).toBe("1\n");

    const cgroups = [...runs.keys()].map((id) => cgroupOf(id).replace("/.tasks", ""));
    agent.child.kill("SIGKILL");
    await agent.ended;
    await startAgent(args);
    const again = await master.until("it registers again", () => master.registrations[1], 60_000);
    expect(again.tasks.map(({ task }) => task.state)).toEqual(Array(5).fill("TASK_RUNNING"));
    expect(tops()).toEqual(expected);
    const { body } = await master.call({ type: "GET_CONTAINERS" });
    expect(body.match(/"cpus_user_time_secs"/g).length).toBeGreaterThanOrEqual(5);

    for (const [value, run_number] of runs) {
      const kill_policy = { grace_period: { nanoseconds: 0n } };
      const ids = { framework_id: { value: "f1" }, task_id: { value }, run_number };
      master.send({ type: "KILL_TASK", kill_task: { ...ids, kill_policy } });
    }
    await reach("TASK_KILLED");
    const trees = parseMounts(readFileSync("/proc/self/mountinfo", "utf8"));
    // Other agents on this machine may keep the parent, but then it has children.
    const isLeft = ({ directory }) =>
      cgroups.some((name) => existsSync(directory + name)) ||
      statSync(`${directory}/rimrock-spare`, { throwIfNoEntry: false })?.nlink === 2;
    await master.until("the parent is removed", () => !trees.some(isLeft) || undefined, 60_000);
    expect(tops()).toEqual([...Array(4).fill(undefined), "rimrock"]);
    expect(master.reports.filter(({ spare }) => spare)).toEqual([]);
  }, 300_000);

  test.each(["the same agent", "a restarted agent"])(
    "%s removes a parent that Docker empties in one tree after another",
    async (who) => {
      const hierarchy = detectHierarchy().value;
      const container = `rimrock-spare/${randomUUID()}`;
      expect(createCgroup(hierarchy, container).ok).toBe(true);
      const first = new SpareParent(hierarchy, {});
      rmdirSync(directoryOf(hierarchy, "cpu", container));
      // Another task ends at this moment.
      first.release();
      await removeCgroup(hierarchy, container);
      (who === "the same agent" ? first : new SpareParent(hierarchy, {})).release();
      const isEmpty = (path) => statSync(path, { throwIfNoEntry: false })?.nlink === 2;
      // Another agent on this machine may be about to fill it.
      await expect
        .poll(() => directoriesOf(hierarchy, "rimrock-spare").filter(isEmpty))
        .toEqual([]);
    },
  );

  test("the agent kills a Docker container on spare CPUs itself, since it may be starved", async () => {
    const { master } = await joined(...flags());
    const container = { type: "DOCKER", docker: { image: TEST_IMAGE } };
    master.run("starved", "exec sleep 73007", { resources, container });
    await expect.poll(() => cgroupOf(73007), { timeout: 120_000, interval: 250 }).toBeTruthy();
    const dockerId = cgroupOf(73007).split("/").at(-1);
    new SpareParent(detectHierarchy().value, {}).killDocker(dockerId);
    expect((await master.state("starved", "TASK_FAILED")).message).toMatch(/137|Killed/);
  }, 180_000);

  test("the agent reports what an idle task holds, once the master asks", async () => {
    const { master } = await joined(...flags());
    master.run("owner", "exec sleep 73006", { resources: cpus(1) });
    await master.state("owner", "TASK_RUNNING");
    master.sendVolatile({ type: "UNKNOWN", estimate_spare_ms: SPARE_LEASE_MS });
    const find = () => master.reports.find(({ spare }) => spare)?.spare;
    expect(await master.until("an estimate", find, 60_000)).toEqual({ number: 1, cpus: 1 });
    const { body } = await master.call({ type: "GET_METRICS", get_metrics: {} });
    expect(body).toMatch(/cpus_revocable_total","value":1\b/);
  }, 120_000);
});

test("an agent that cannot protect the owner offers none, refuses them, and says why", async () => {
  const { master } = await joined();
  const why = "the agent needs --containerizer cgroups";
  expect(master.registrations[0].features).not.toContain(SPARE_FEATURE);
  master.run("batch", "true", { resources });
  expect((await master.state("batch", "TASK_FAILED")).message).toContain(`spare CPUs: ${why}`);
  const check = await startAgent(["check", "--containerizer", "process"]);
  let said = "";
  check.child.stdout.on("data", (chunk) => {
    said += chunk;
  });
  await check.ended;
  expect(said).toMatch(new RegExp(`^warning +spare CPUs +not offered, .*: ${why}$`, "m"));
}, 120_000);

test("revocable CPUs that an agent declares need no protection", async () => {
  const { master } = await joined("--resources", JSON.stringify([...cpus(1), ...resources]));
  master.run("batch", "true", { resources });
  await master.state("batch", "TASK_FINISHED");
});
