/** A real agent restarts tasks of every runtime while its master, registry and URIs are gone. */
import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, expect, onTestFinished, test } from "vitest";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { startDockerDaemon } from "../../support/docker-daemon.ts";
import { startImageRegistry } from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import { busyboxLayer } from "../containerizer/images/image-lab.ts";
import { endMasters, joined, plainArguments } from "./agent-lab.ts";
import { type AgentProcess, cleanUp, startAgent, temporaryDirectory } from "./agent-process.ts";
import { type FakeMaster, FRAMEWORK, taskOf } from "./fake-master.ts";
import { addressesOf, inNetworks, MACHINE_IP, openNetworkLab } from "./network-lab.ts";
import { volumeOf } from "./owned.ts";
import { reference, secretVolumes, withVariable } from "./secret-parts.ts";

const [cni, docker] = [requirement("cni"), requirement("docker")];
afterEach(endMasters);
afterAll(() => cleanUp());

const PATIENCE = { timeout: 40_000 };
const LINE = "hunter2 hunter2 fetched\n";
const SCRIPT = `cd $MESOS_SANDBOX; rm -f crash sick; echo $S $(cat key) $(cat file) >>starts
  while [ ! -e crash ]; do sleep 0.1; done; rm crash; exit 1`;

/** It logs each start, exits when the file `crash` appears, and is unhealthy with `sick`. */
function service(
  container: mesos.ContainerInfo,
  file: string,
  first = "",
): Partial<mesos.TaskInfo> {
  const command = { value: "test ! -e sick -a ! -e /mnt/mesos/sandbox/sick" };
  const times = { delay_seconds: 0, interval_seconds: 0.5, grace_period_seconds: 30 };
  return {
    command: { ...withVariable(first + SCRIPT, reference("db")), uris: [{ value: file }] },
    container: { ...container, volumes: secretVolumes(reference("db"), "key") },
    health_check: { type: "COMMAND", command, consecutive_failures: 1, ...times },
    kill_policy: { grace_period: { nanoseconds: 0n } },
    rimrock_terms: { restart: { mode: "always" } },
  };
}

/** Returns the file to fetch. */
function provide(master: FakeMaster): string {
  const file = join(temporaryDirectory(), "file");
  writeFileSync(file, "fetched");
  master.secrets.set("db", Buffer.from("hunter2"));
  return file;
}

interface Scene {
  readonly master: FakeMaster;
  readonly workDirectory: string;
  readonly agent: AgentProcess;
  readonly tasks: readonly string[];
  cutSources(): unknown;
  startAgain(): Promise<AgentProcess>;
}

/** A health kill, a crash, and a crash while no agent runs. */
async function outage({ master, workDirectory, agent, tasks, ...scene }: Scene): Promise<void> {
  const last = (id: string) =>
    master.updates.findLast((it) => it.status.task_id.value === id)?.status;
  await expect
    .poll(() => tasks.map(last), PATIENCE)
    .toMatchObject(tasks.map(() => ({ healthy: true })));
  const find = [join(workDirectory, "slaves"), "-name", "file", "-printf", "%h\n"];
  const sandboxes = execFileSync("find", find, { encoding: "utf8" }).trim().split("\n");
  const touch = (name: string): void => {
    for (const sandbox of sandboxes) writeFileSync(join(sandbox, name), "");
  };
  const started = (times: number) =>
    expect
      .poll(() => sandboxes.map((it) => readFileSync(join(it, "starts"), "utf8")), PATIENCE)
      .toEqual(tasks.map(() => LINE.repeat(times)));
  await started(1);
  await Promise.all([master.stop(), scene.cutSources()]);
  touch("sick");
  await started(2);
  touch("crash");
  await started(3);
  await expect
    .poll(agent.log)
    .toMatch(/restarting task .* not responding: Command exited with status 1/);
  agent.child.kill("SIGKILL");
  await agent.ended;
  touch("crash");
  await expect
    .poll(() => sandboxes.some((it) => existsSync(join(it, "crash"))), PATIENCE)
    .toBe(false);
  await scene.startAgain();
  await started(4);
  await master.start();
  const back = { state: "TASK_RUNNING", healthy: true, rimrock: { restart: { count: 3 } } };
  await expect.poll(() => tasks.map(last), PATIENCE).toMatchObject(tasks.map(() => back));
}

test("a process restarts, and its kept secrets go with the flag", async () => {
  const lab = await joined("--keep-secrets");
  const file = provide(lab.master);
  lab.master.run("t1", "", service({ type: "MESOS" }, file));
  let { agent } = lab;
  const startAgain = async (): Promise<AgentProcess> => {
    agent = await startAgent(lab.args);
    return agent;
  };
  await outage({ ...lab, tasks: ["t1"], cutSources: () => rmSync(file), startAgain });
  const kept = join(lab.workDirectory, "secrets/kept");
  expect(readdirSync(kept).map((it) => statSync(join(kept, it)).mode & 0o777)).toEqual([0o600]);
  agent.child.kill("SIGKILL");
  await agent.ended;
  await startAgent(lab.args.slice(0, -1));
  await expect
    .poll(() => lab.master.updates.at(-1)?.status.rimrock?.restart?.forgets_secrets, PATIENCE)
    .toBe(true);
  expect(readdirSync(kept)).toEqual([]);
}, 120_000);

test.each(["task", "pod"])(
  "a %s restarts on the volume of a copied work directory",
  async (kind) => {
    const { master, agent, workDirectory: old } = await joined("--keep-secrets");
    const resources = [volumeOf(master)];
    provide(master);
    const stop = join(temporaryDirectory(), "stop");
    const value = `cat key >>data/rows; until [ -e ${stop} ]; do sleep 0.1; done; rm ${stop}; exit 1`;
    const source = {
      type: "SANDBOX_PATH",
      sandbox_path: { type: "PARENT", path: "data" },
    } as const;
    const ofGroup = kind === "pod" ? [{ mode: "RW", container_path: "data", source } as const] : [];
    const fields = {
      container: { type: "MESOS", volumes: [...secretVolumes(reference("db"), "key"), ...ofGroup] },
      rimrock_terms: { restart: { mode: "always" } },
    } as const;
    if (kind === "task") master.run("t", value, { ...fields, resources });
    else {
      const executor = { type: "DEFAULT", executor_id: { value: "pod" }, resources } as const;
      const task_group = { tasks: [{ ...taskOf("t", value), ...fields }] };
      master.send({
        type: "RUN_TASK_GROUP",
        run_task_group: { framework: FRAMEWORK, executor, task_group },
      });
    }
    const rowsIn = (work: string) => readFileSync(join(work, "volumes/roles/r/v/rows"), "utf8");
    await master.state("t", "TASK_RUNNING");
    await expect.poll(() => rowsIn(old), PATIENCE).toBe("hunter2");
    await master.stop();
    agent.child.kill("SIGKILL");
    await agent.ended;
    writeFileSync(stop, "");
    await expect.poll(() => existsSync(stop), PATIENCE).toBe(false);
    const moved = temporaryDirectory();
    execFileSync("cp", ["-a", `${old}/.`, moved]);
    rmSync(join(old, "secrets"), { recursive: true });
    await startAgent([...plainArguments(master.url, moved), "--keep-secrets"]);
    await expect
      .poll(() => [old, moved].map(rowsIn), PATIENCE)
      .toEqual(["hunter2", "hunter2hunter2"]);
    await master.start();
  },
  120_000,
);

test.skipIf(cni.missing)(
  cni.title("images and pods restart at their ports and addresses"),
  async () => {
    const registry = await startImageRegistry();
    registry.push("public/app:1", { layers: [busyboxLayer()], config: { Env: ["PATH=/bin"] } });
    const lab = await openNetworkLab([Number(registry.host.split(":")[1])]);
    const { master, args, through } = lab;
    const ipam = { type: "host-local", subnet: "10.79.0.0/24", dataDir: "/run/pool" };
    const plugins = [{ type: "bridge", bridge: "own0", isGateway: true, ipam }];
    writeFileSync(
      join(lab.configs, "own.conflist"),
      JSON.stringify({ name: "own", cniVersion: "1.0.0", plugins }),
    );
    const agent = await lab.start("--keep-secrets");
    const file = provide(master);
    const port_mappings = [{ host_port: 31_000, container_port: 80 }];
    const { container, resources } = inNetworks({ name: "mesos-bridge", port_mappings });
    const image = {
      type: "DOCKER",
      docker: { name: `${registry.host}/public/app:1` },
      cached: false,
    } as const;
    const web = "busybox httpd -p 80 -h $MESOS_SANDBOX; ";
    master.run("web", "", { ...service({ ...container, mesos: { image } }, file, web), resources });
    const executor = {
      type: "DEFAULT",
      executor_id: { value: "pod" },
      container: inNetworks({ name: "own" }).container,
    } as const;
    const tasks = ["main", "side"].map((id) => ({
      ...taskOf(id, ""),
      ...service({ type: "MESOS" }, file, id === "main" ? web : ""),
    }));
    master.send({
      type: "RUN_TASK_GROUP",
      run_task_group: { framework: FRAMEWORK, executor, task_group: { tasks } },
    });
    const [address] = addressesOf(await lab.status("main", "TASK_RUNNING"));
    await outage({
      ...lab,
      agent,
      tasks: ["web", "main", "side"],
      cutSources: () => Promise.all([rmSync(file), registry.close()]),
      startAgain: () => startAgent([...args, "--keep-secrets"], { through }),
    });
    for (const target of [`${MACHINE_IP}:31000`, address])
      expect(await lab.sh(`timeout 20 busybox wget -qO- http://${target}/file`)).toBe("fetched");
    await endMasters();
    await expect.poll(lab.leftovers, PATIENCE).toEqual([]);
    await expect.poll(() => readdirSync(join(lab.workDirectory, "secrets/kept"))).toEqual([]);
  },
  180_000,
);

test.skipIf(docker.missing)(
  docker.title("a Docker container restarts without a pull"),
  async () => {
    const [daemon, registry] = await Promise.all([startDockerDaemon(), startImageRegistry()]);
    onTestFinished(() => daemon.remove(), 60_000);
    registry.push("public/app:1", { layers: [daemon.files], config: { Env: ["PATH=/bin"] } });
    const flags = ["--containerizers", "mesos,docker", "--docker-socket", daemon.socketPath];
    const lab = await joined(...flags, "--no-task-dns", "--keep-secrets");
    const image = { image: `${registry.host}/public/app:1`, force_pull_image: true };
    lab.master.run("t1", "", service({ type: "DOCKER", docker: image }, provide(lab.master)));
    await outage({
      ...lab,
      tasks: ["t1"],
      cutSources: () => registry.close(),
      startAgain: () => startAgent(lab.args),
    });
  },
  180_000,
);
