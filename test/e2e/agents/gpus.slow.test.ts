/** Real agents on machines with stand-in GPUs. No test repairs anything with a command. */

import { appendFileSync, chmodSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { busyboxLayer } from "../../agent/containerizer/images/image-lab.ts";
import { type Driver, type FakeGpu, GpuMachine } from "../../support/gpu-machine.ts";
import { startImageRegistry } from "../../support/image-registry.ts";
import { runsAllCases, sample } from "../../support/repetitions.ts";
import { requirement } from "../../support/require.ts";
import { unfolded } from "../../support/status.ts";
import {
  endEverything,
  freePort,
  newFolder,
  ROOT,
  rimrock,
  startCluster,
  startProcess,
  succeed,
  type TestCluster,
  type TestProcess,
  textOf,
  until,
} from "../harness.ts";

const cgroups = requirement("cgroups");
const compose = requirement("compose");
const SMALL = { cpus: 0.1, mem: 32 };
/** Runs until the test ends, and shows its GPUs in its first line of output. */
const HOLD = 'echo "$RIMROCK_GPUS"; exec sleep 1000';
const NVIDIA_SPEC = `cdiVersion: 0.5.0
kind: nvidia.com/gpu
containerEdits:
  env: [FROM_SPEC=yes]
  deviceNodes: [{path: /dev/nvidiactl}]
devices:
${[0, 1, 2].map((n) => `  - {name: "${2 - n}", containerEdits: {deviceNodes: [{path: /dev/nvidia${n}}]}}`).join("\n")}
`;

let cluster: TestCluster;
const get = async (path: string) => (await fetch(cluster.url + path)).json();
const cli = async (...words: string[]) =>
  (await succeed(rimrock(words, { env: { RIMROCK_MASTER: cluster.url } }))).out.join("\n");
const status = async () => {
  const command = rimrock(["status", "--all", "--master", cluster.url]);
  await command.ended;
  return unfolded(textOf(command));
};

/** `expect.poll` does not work in concurrent tests. */
const eventually = (check: () => Promise<void>) =>
  vi.waitFor(check, { timeout: 90_000, interval: 500 });

async function post(path: string, body: object): Promise<void> {
  const headers = { "content-type": "application/json" };
  const init = { method: "POST", headers, body: JSON.stringify(body) };
  const response = await fetch(cluster.url + path, init);
  if (!response.ok) throw new Error(await response.text());
}

/** Tests share the cluster, and reach their own machine by its GPU model, which is its name. */
async function machineOf(name: string, count: number, ...args: string[]) {
  const gpus: FakeGpu[] = Array.from({ length: count }, (_, minor) => {
    return { uuid: `GPU-${name}-${minor}`, minor, name, percent: 50 };
  });
  const [folder, work] = [newFolder("/var/tmp"), newFolder("/var/tmp")];
  for (const path of [folder, work]) chmodSync(path, 0o755);
  const machine = new GpuMachine(folder, gpus);
  const port = await freePort();
  const options = ["--master", cluster.url, "--work-dir", work, "--hostname", name];
  if (!args.includes("--resources")) options.push("--resources", "cpus:2;mem:1024");
  options.push("--port", String(port), "--insecure-local", ...args);
  const agents: TestProcess[] = [];
  const start = (...verb: string[]) => {
    const program = [process.execPath, join(ROOT, "agent/bin/rimrock-agent.mjs"), ...verb];
    const [first, ...rest] = [...machine.through, ...program, ...options];
    const agent = startProcess(first, rest, { env: machine.env });
    agents.push(agent);
    return agent;
  };
  const record = async () =>
    (await get("/agents/search")).agents.find(({ hostname }) => hostname === name);
  const tasks = async (state: string) => {
    const { id } = await record();
    return (await get(`/tasks/search?agent=${id}&state=${state}`)).tasks;
  };
  return {
    machine,
    port,
    start,
    record,
    tasks,
    offers: (total: number) =>
      until(
        async () =>
          sleep(200)
            .then(record)
            .then((it) => it && (it.total.gpus ?? 0) === total),
        {
          what: () => `${name} offers ${total} GPUs:\n${agents.map(textOf).join("\n")}`,
          withinMs: 90_000,
          unless: () => agents.at(-1)?.child.exitCode !== null,
        },
      ),
    set(states: Record<string, FakeGpu["state"]>, driver?: Driver) {
      machine.set(
        gpus.map((gpu) => ({ ...gpu, state: states[gpu.uuid] })),
        driver,
      );
    },
    /** Waits for `count` running tasks, and returns their IDs and run numbers by GPU. */
    holders: (count: number, without = "") =>
      until(
        async () => {
          const held: Record<string, string> = {};
          for (const { id, run } of await tasks("TASK_RUNNING"))
            held[(await cli("logs", id)).trim()] = `${id}/${run}`;
          const isSettled = Object.keys(held).length === count && !("" in held || without in held);
          return isSettled && held;
        },
        { what: () => `${count} tasks hold GPUs of ${name}`, withinMs: 90_000 },
      ),
  };
}

describe.skipIf(cgroups.missing).concurrent(cgroups.title("machines with GPUs"), () => {
  beforeAll(async () => {
    cluster = await startCluster({ agents: 0 });
  });
  afterAll(endEverything);

  test("a failed GPU is withdrawn alone, its run moves without a retry, and it returns", async () => {
    const it = await machineOf("alpha", 3, "--containerizer", "cgroups");
    const agent = it.start();
    await it.offers(3);
    await post("/runs", { ...SMALL, command: HOLD, gpus: 1, gpuModel: "alpha", instances: 2 });
    const before = await it.holders(2);
    expect(Object.keys(before).sort()).toEqual(["GPU-alpha-0", "GPU-alpha-1"]);

    it.set({ "GPU-alpha-0": "lost" });
    await it.offers(2);
    const after = await it.holders(2, "GPU-alpha-0");
    expect(after).toEqual({
      "GPU-alpha-1": before["GPU-alpha-1"],
      "GPU-alpha-2": expect.any(String),
    });
    expect(await status()).toMatch(/Agent alpha has withdrawn GPUs: GPU-alpha-0: Unable to/);
    expect((await it.tasks("TASK_FAILED"))[0].status.message).toMatch(/^GPU failure: GPU-alpha-0/);

    // The next agent process knows the failure, and who has which GPU.
    agent.child.kill("SIGKILL");
    it.start();
    it.set({});
    await it.offers(3);
    expect(await status()).not.toContain("Agent alpha");
    await post("/runs", { ...SMALL, command: HOLD, gpus: 1, gpuModel: "alpha" });
    expect(await it.holders(3)).toEqual({ ...after, "GPU-alpha-0": expect.any(String) });
  });

  test.skipIf(compose.missing)(
    "two Compose services share one GPU, and one is updated",
    async () => {
      const it = await machineOf("shared", 1, "--containerizer", "cgroups", "--shared-gpus", "0:3");
      writeFileSync(join(it.machine.cdiDirectory, "nvidia.yaml"), NVIDIA_SPEC);
      it.start();
      const shares = async () => (await it.record())?.total["nvidia.com/gpu.shared"] ?? 0;
      await eventually(async () => expect(await shares()).toBe(3));
      expect((await it.record())?.attributes["gpu.shared"]).toBe("1");
      await it.offers(0);
      const registry = await startImageRegistry();
      registry.push("public/model:latest", {
        layers: [busyboxLayer()],
        config: { Env: ["PATH=/bin"] },
      });
      const file = join(newFolder(), "compose.yaml");
      const apply = (version: number) => {
        const service = (text: string) => ({
          image: `${registry.host}/public/model`,
          command: ["sh", "-c", `echo ${text} $$RIMROCK_GPUS /dev/nvidia?; exec sleep 1000`],
          network_mode: "host",
          stop_grace_period: "1s",
          deploy: { update_config: { order: "start-first" } },
          gpus: [{ count: 1 }],
          "x-rimrock": { ...SMALL, gpuModel: "shared" },
        });
        const services = { chat: service(`chat${version}`), speech: service("speech") };
        writeFileSync(file, JSON.stringify({ name: "models", services }));
        return cli("apply", "-f", file, "-y");
      };
      const [speech, chat1, chat2] = ["speech", "chat1", "chat2"].map(
        (name) => `${name} GPU-shared-0 /dev/nvidia0`,
      );
      try {
        await apply(1);
        const before = await it.holders(2);
        expect(Object.keys(before).sort()).toEqual([chat1, speech]);
        await cli("service", "wait", "/models/chat");
        await apply(2);
        await cli("service", "wait", "/models/chat");
        const after = await it.holders(2, chat1);
        expect(after).toEqual({ [chat2]: expect.any(String), [speech]: before[speech] });
        expect(await cli("agent", "list")).toMatch(/3 shares × shared 80 GB \(2\)/);

        it.set({ "GPU-shared-0": "lost" });
        await eventually(async () => expect(await shares()).toBe(0));
        it.set({});
        await eventually(async () => expect(await shares()).toBe(3));
        expect(Object.keys(await it.holders(2)).sort()).toEqual([chat2, speech]);
      } finally {
        await registry.close();
      }
    },
  );

  test.for(sample(1, ["socket", "poll"]))(
    "logs and exec outlast a GPU's failure, by %s",
    async (link) => {
      const it = await machineOf(link, 2, "--containerizer", "process", "--link", link);
      it.start();
      await it.offers(2);
      const news = join(it.machine.folder, "news");
      writeFileSync(news, "start\n");
      await post("/runs", { ...SMALL, command: `exec tail -f ${news}`, gpus: 1, gpuModel: link });
      await it.holders(1);
      const [{ id }] = await it.tasks("TASK_RUNNING");
      const program = [join(ROOT, "agent/bin/rimrock.mjs"), "exec", "-i", id, "--", "cat"];
      const env = { RIMROCK_MASTER: cluster.url };
      const exec = startProcess(process.execPath, program, { env, stdio: "pipe" });
      const logs = rimrock(["logs", "--follow", id], { env });
      const passes = async (line: string) => {
        appendFileSync(news, `${line}\n`);
        exec.child.stdin?.write(`${line}\n`);
        await until(async () => [exec, logs].every(({ out }) => out.includes(line)), {
          what: () => `both print ${line}:\n${textOf(exec)}\n${textOf(logs)}`,
          withinMs: 60_000,
          unless: () => exec.child.exitCode !== null,
        });
      };
      await passes("healthy");
      it.set({ [`GPU-${link}-1`]: "reset" });
      await it.offers(1);
      await passes("withdrawn");
      it.set({});
      await it.offers(2);
      await passes("returned");
      exec.child.stdin?.end();
      expect([await exec.ended, exec.err, logs.err]).toEqual([0, [], []]);
    },
  );

  if (runsAllCases)
    test("an image waits for the spec after a boot, and never lacks the driver silently", async (t) => {
      const registry = await startImageRegistry();
      t.onTestFinished(() => registry.close());
      registry.push("public/shell:1", { layers: [busyboxLayer()], config: { Env: ["PATH=/bin"] } });
      const it = await machineOf(
        "iota",
        1,
        "--containerizer",
        "cgroups",
        "--containerizers",
        "mesos",
      );
      it.machine.boot();
      const agent = it.start();
      await eventually(async () =>
        expect(textOf(agent)).toContain("for nvidia-cdi-refresh.service"),
      );
      expect(await it.record()).toBeUndefined();
      const spec = join(it.machine.cdiDirectory, "nvidia.yaml");
      writeFileSync(spec, NVIDIA_SPEC);
      await it.offers(1);
      const flags = ["--gpu-model", "iota", "--image", `${registry.host}/public/shell:1`];
      const run = (...more: string[]) =>
        cli("run", ...flags, ...more, "--", "sh", "-c", "echo /dev/nvidia0* $FROM_SPEC");
      expect(await run()).toBe("/dev/nvidia0 yes");
      rmSync(spec);
      await expect(run()).rejects.toThrow("the NVIDIA driver: the machine has no CDI spec");
      expect(await run("--env", "RIMROCK_GPU_DRIVER_IN_IMAGE=1")).toBe("/dev/nvidia0");
    });

  test("`check` reports MIG, and what is out of date in a spec", async () => {
    const it = await machineOf("theta", 3, "--containerizer", "cgroups");
    const checked = async (spec: string) => {
      writeFileSync(join(it.machine.cdiDirectory, "nvidia.yaml"), spec);
      const check = it.start("check");
      await check.ended;
      return textOf(check).replace(/\s+/g, " ");
    };
    const stale = `[{path: /dev/nvidia-uvm, major: 511}, {path: /dev/nvidia-modeset, major: 195}]
  mounts: [{hostPath: /lib/libcuda.so.1.2, containerPath: /lib/libcuda.so.1.2}]
  hooks: [{hookName: createContainer, path: /bin/no-hook}]`;
    const text = await checked(NVIDIA_SPEC.replace("[{path: /dev/nvidiactl}]", stale));
    expect(text).toContain(
      "the spec of nvidia.com/gpu is out of date: /dev/nvidia-uvm is 1:3 on this machine, not 511:0; " +
        "/dev/nvidia-modeset, /lib/libcuda.so.1.2, /bin/no-hook not found",
    );
    it.set({ "GPU-theta-1": "mig" });
    const other = await checked(NVIDIA_SPEC);
    expect(other).toContain("GPU-theta-1: MIG is enabled");
    expect(other).not.toContain("out of date");
  });

  if (runsAllCases)
    test("a gang, and then a service, start again on the GPUs that work", async () => {
      const it = await machineOf("beta", 3, "--containerizer", "process");
      it.start();
      await it.offers(3);
      // Like a real program, a member crashes before the agent's next poll.
      const crash = join(it.machine.folder, "crash");
      const command = `echo "$RIMROCK_GPUS"; until [ -e ${crash}-$RIMROCK_GPUS ]; do sleep 0.1; done; exit 1`;
      await post("/runs", { ...SMALL, command, gpus: 1, gpuModel: "beta", instances: 2, gang: {} });
      const first = await it.holders(2);
      it.set({ "GPU-beta-0": "reset" });
      writeFileSync(`${crash}-GPU-beta-0`, "");
      await it.offers(2);
      const second = await it.holders(2, "GPU-beta-0");
      expect(second["GPU-beta-1"]).not.toBe(first["GPU-beta-1"]);

      // A crash on a healthy GPU is the program's own, and this gang has no retries.
      writeFileSync(`${crash}-GPU-beta-1`, "");
      await eventually(async () => expect((await it.record()).tasks).toBe(0));
      await post("/v2/apps", { ...SMALL, id: "/beta", cmd: HOLD, gpus: 1, gpuModel: "beta" });
      expect(await it.holders(1)).toHaveProperty("GPU-beta-1");
      it.set({ "GPU-beta-0": "reset", "GPU-beta-1": "reset" });
      await it.offers(1);
      expect(await it.holders(1, "GPU-beta-1")).toHaveProperty("GPU-beta-2");
      expect((await get("/v2/apps/beta")).app.lastTaskFailure).toBeUndefined();
    });

  if (runsAllCases)
    test("a service with a volume waits for its GPU, and starts again when that returns", async () => {
      const it = await machineOf("sigma", 1, "--containerizer", "process");
      it.start();
      await it.offers(1);
      const volumes = [{ containerPath: "data", mode: "RW", persistent: { size: 1 } }];
      const cmd = "echo start >>data/log; wc -l <data/log; exec sleep 1000";
      const service = { ...SMALL, id: "/sigma", cmd, gpus: 1, gpuModel: "sigma" };
      await post("/v2/apps", { ...service, container: { type: "MESOS", volumes } });
      expect(await it.holders(1)).toHaveProperty("1");
      it.set({ "GPU-sigma-0": "reset" });
      await it.offers(0);
      it.set({});
      await it.offers(1);
      expect(await it.holders(1, "1")).toHaveProperty("2");
    });

  if (runsAllCases)
    test("a job without retries starts again on another GPU", async () => {
      const it = await machineOf("kappa", 2, "--containerizer", "cgroups");
      it.start();
      await it.offers(2);
      const size = ["--cpus", "0.1", "--mem", "32", "--retries", "0"];
      await cli("job", "create", "kappa", ...size, "--gpu-model", "kappa", "--", "sh", "-c", HOLD);
      await cli("job", "run", "kappa");
      expect(await it.holders(1)).toHaveProperty("GPU-kappa-0");
      it.set({ "GPU-kappa-0": "reset" });
      await it.offers(1);
      expect(await it.holders(1, "GPU-kappa-0")).toHaveProperty("GPU-kappa-1");
    });

  if (runsAllCases)
    test("a driver that fails at the start or later stops no task; use is measured", async () => {
      const it = await machineOf("gamma", 1, "--containerizer", "cgroups");
      it.set({}, "unloaded");
      it.start();
      await eventually(async () =>
        expect(await status()).toMatch(/gamma has withdrawn GPUs: nvidia-smi/),
      );
      it.set({});
      await it.offers(1);
      await post("/runs", { ...SMALL, command: HOLD, gpus: 1, gpuModel: "gamma", role: "gamma" });
      const held = await it.holders(1);
      await eventually(async () => {
        // While someone looks at its tasks, an agent sends its samples without a delay of minutes.
        expect((await get(`/series/tasks?agent=${(await it.record()).id}`)).count).toBe(1);
        expect((await it.record()).measured?.gpus).toBeCloseTo(0.5, 1);
        expect((await get("/history/usage?role=gamma")).total.used.gpus).toBeGreaterThan(0);
      });
      expect(await (await fetch(`http://127.0.0.1:${it.port}/metrics`)).text()).toMatch(
        /^rimrock_gpu_utilization_ratio\{.*uuid="GPU-gamma-0",model="gamma"\} 0.5$/m,
      );

      it.set({}, "unloaded");
      await it.offers(0);
      expect(await status()).toContain("GPU-gamma-0: nvidia-smi failed");
      it.set({});
      await it.offers(1);
      expect(await it.holders(1)).toEqual(held);
    });

  test("tasks get their devices through CDI specs, and `check` tries them", async () => {
    const devices = ["--devices", "example.com/fuse:2"];
    const it = await machineOf("delta", 3, "--containerizer", "cgroups", ...devices);
    const nodes = { deviceNodes: [{ path: "/dev/fuse" }] };
    const fuse = { kind: "example.com/fuse", devices: [{ name: "0", containerEdits: nodes }] };
    writeFileSync(join(it.machine.cdiDirectory, "nvidia.yaml"), NVIDIA_SPEC);
    writeFileSync(join(it.machine.cdiDirectory, "fuse.json"), JSON.stringify(fuse));
    const check = it.start("check");
    await check.ended;
    expect(textOf(check)).toMatch(/GPUs .*GPU 2: delta \(UUID: GPU-delta-2\)/s);
    expect(textOf(check)).toContain("1 of example.com/fuse; 3 of nvidia.com/gpu");
    it.start();
    await it.offers(3);
    const show = `exec 3<>/dev/fuse; cd /dev; echo nvidia* $RIMROCK_GPUS $FROM_SPEC \${CUDA_VISIBLE_DEVICES-unset}`;
    const run = (...flags: string[]) =>
      cli("run", "--device", "example.com/fuse", ...flags, "--", "sh", "-c", show);
    expect(await run("--gpus", "2")).toBe(
      "nvidia0 nvidia1 nvidiactl GPU-delta-0,GPU-delta-1 yes unset",
    );
    expect(await run()).toBe("nvidia* unset");
  });

  test("a process agent offers the count in --resources, and sets CUDA_VISIBLE_DEVICES", async () => {
    const options = ["--attributes", "name:omega", "--resources", "cpus:2;mem:1024;gpus:2"];
    const it = await machineOf("omega", 3, "--containerizer", "process", ...options);
    it.start();
    await it.offers(2);
    const show = ["--", "sh", "-c", `echo "[\${CUDA_VISIBLE_DEVICES-unset}]"`];
    expect(await cli("run", "--gpu-model", "omega", ...show)).toBe("[GPU-omega-0]");
    expect(await cli("run", "--agent-attribute", "name=omega", ...show)).toBe("[]");
  });
});
