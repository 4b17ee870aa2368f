/** What commands say about the machines of fleets. The agents are scripted. */
import { expect, test } from "vitest";
import { Bucket } from "../../worker/http/bucket.ts";
import type { FleetSpec } from "../../worker/protocol/fleets.ts";
import { lastOutput } from "../../worker/sdk/service-failure.ts";
import { Secret } from "../../worker/std/secret.ts";
import { openShell } from "../frameworks/api/shell.ts";

const SIZE = {
  resources: "cpus:8;mem:16384;ports:[31000-32000]",
  idleSeconds: 10,
  discardOutput: true,
};
const RACK = { ...SIZE, name: "rack", machines: ["node5"] };
const CLOUD = { ...SIZE, name: "cloud", max: 3 };

/** A runner whose machines boot only in `boot`. Those of a rack are on at first. */
async function begin(...fleets: readonly FleetSpec[]) {
  const shell = await openShell({ agents: 0 });
  const { cluster, operator } = shell;
  const on = new Map(fleets.map(({ name, machines = [] }) => [name, new Set(machines)]));
  const booting: { fleet: string; name: string; attributes?: string }[] = [];
  const agentOf = (name: string) => cluster.agents.find(({ hostname }) => hostname === name);
  const boot = async (): Promise<void> => {
    for (const { fleet, name: hostname, attributes } of booting.splice(0)) {
      const spec = fleets.find(({ name }) => name === fleet);
      if (agentOf(hostname)) agentOf(hostname).reconnect();
      else await cluster.addAgent({ ...spec, hostname, ...(attributes && { attributes }) });
    }
  };
  const pass = async (seconds: number): Promise<void> => {
    for (let passed = 0; passed < seconds; passed += 10) {
      const reports = fleets.map((spec) => ({ ...spec, listed: [...on.get(spec.name)] }));
      const { start, stop } = await operator.fleets.sync(reports);
      for (const order of start) on.get(order.fleet).add(order.name) && booting.push(order);
      for (const { fleet, name } of stop) on.get(fleet).delete(name) && agentOf(name)?.disconnect();
      await cluster.advance(10_000);
    }
  };
  const say = async (line: string): Promise<string> => {
    const { out, err } = await shell.start(line).end();
    return out + err;
  };
  for (const { name: fleet, machines = [] } of fleets)
    booting.push(...machines.map((name) => ({ fleet, name })));
  await boot();
  await pass(10);
  const slurm = async (line: string) => (await say(`slurm exec -- ${line}`)).trim();
  return { ...shell, boot, pass, say, slurm };
}

test("a machine that its fleet has switched off is off, and no problem", async () => {
  const { cluster, pass, say } = await begin(RACK);
  expect(await say("agent list")).toMatch(/node5 +ACTIVE +rack/);
  expect(JSON.parse(await say("agent list --json"))).toMatchObject([{ fleet: "rack" }]);
  // First only disconnected, then unreachable.
  for (const seconds of [100, 200]) {
    await pass(seconds);
    expect(await say("agent list --state off")).toMatch(/node5 +OFF +rack/);
    expect(JSON.parse(await say("agent list --json"))).toMatchObject([
      { state: "DRAINED", off: true, fleet: "rack" },
    ]);
    expect(await say("agent show node5")).toMatch(/state:? +OFF.*fleet:? +rack.*fleet list/s);
    expect(await say("why task cpus:1")).toContain("The machine is off. Fleet rack switches it on");
    expect(await say("why node5")).toContain("agent node5 is OFF");
    expect(await say("status")).toMatch(/agents +1 off\n/);
    expect(await say("status")).not.toContain("node5");
  }
  expect(await say("agent retire node5 -y")).toContain("is not connected");
  const { text } = await cluster.request("GET", "/metrics");
  expect(text).toMatch(/^rimrock_agents\{.*state="unreachable"\} 0$/m);
  expect(text).not.toMatch(/^rimrock_agent_up/m);
  const { json } = await cluster.request("GET", "/metrics/snapshot");
  expect(json["master/slaves_unreachable"]).toBe(0);
});

test("status advises no agent to a cluster with a fleet, and shows the fleet's problems", async () => {
  const { operator, pass, say } = await begin({ ...CLOUD, startSeconds: 60 });
  expect(await say("status")).toMatch(/^Nothing needs attention\n.*fleets +1; see/s);
  expect(await say("agent list")).toContain("fleets start them when work waits");
  await operator.runs.create({ command: "x", cpus: 1 });
  await pass(40);
  expect(await say("why task cpus:1")).toMatch(/^No machine is on/);
  expect(await say("why role *")).toContain("Fleet cloud is starting 1 machine");
  await pass(60);
  expect(await say("status")).toMatch(/A machine of fleet cloud did not join\n.*fleet list/s);
});

test.for([
  [RACK, /switched off/],
  [CLOUD, /deleted by its fleet/],
] as const)("logs name the fleet as the cause, or come from the bucket", async ([fleet, cause]) => {
  const { cluster, operator, boot, pass, say } = await begin(fleet);
  const { id } = await operator.runs.create({ command: "x", cpus: 1 });
  await pass(40);
  await boot();
  await pass(10);
  cluster.tasks()[0].end("TASK_FINISHED");
  await pass(100);
  const readAll = async () => [
    await say(`runs logs ${id}`),
    await say(`runs logs -f ${id}`),
    await say(`logs ${id}`),
    (await cluster.request("GET", `/runs/${id}/log`)).text,
    JSON.stringify(await lastOutput(operator, id)),
  ];
  for (const text of await readAll()) expect(text).toMatch(cause);
  const settings = { url: "http://b.invalid", keyId: "k", secret: new Secret("s"), tailBytes: 99 };
  cluster.site.options = { bucket: new Bucket(settings, async () => new Response("kept\n")) };
  cluster.site.newEdge();
  // No virtual time passes, so a read that waited for the agent would never end.
  for (const text of await readAll()) expect(text).toContain("kept");
});

test("sinfo shows machines that are off as powered down, and jobs may name them", async () => {
  const { cluster, operator, boot, pass, slurm } = await begin(RACK, CLOUD);
  const nodes = async () => (await slurm("sinfo -h -N -o %N:%t")).split("\n");
  await pass(20);
  expect(await nodes()).toContain("node5:idle%");
  await pass(200);
  const unnamed = [1, 2, 3].map((number) => `cloud-new${number}:idle~`);
  expect(await nodes()).toEqual([...unnamed, "node5:idle~"]);
  expect(await slurm("scontrol show node node5")).toContain("State=IDLE+POWERED_DOWN");
  expect(await slurm("sinfo -h -t powered_down -o %D")).toBe("4");
  expect(await slurm("sbatch -w cloud-new1 --wrap x")).toContain("does not exist yet");
  expect(await slurm("sbatch -w node5 --exclusive --wrap x")).toContain("Submitted");
  await pass(40);
  expect(await nodes()).toContain("node5:idle#");
  expect(await slurm("squeue -h -o %r")).toBe("PowerUpNode");
  await boot();
  await pass(10);
  expect([cluster.tasks().length, await nodes()]).toEqual([1, [...unnamed, "node5:alloc"]]);
  await operator.fleets.pause("cloud");
  expect(await slurm("sinfo -h -R -o %E:%t")).toBe("fleet cloud is paused:drain~");
});

test("jobs are sized from fleets that have no machine yet", async () => {
  const { cluster, boot, pass, slurm } = await begin(
    { ...CLOUD, attributes: "partition:burst;ib:true" },
    { ...CLOUD, name: "gpu", resources: "cpus:64;mem:65536;gpus:4", attributes: "partition:gpu" },
  );
  const size = async (options: string) => {
    const text = await slurm(`sbatch --test-only ${options} --wrap x`);
    return /(\d+) processors on (\d+) nodes/.exec(text)?.slice(1).join("/") ?? text;
  };
  expect(await size("--exclusive")).toBe("8/1");
  expect(await size("--exclusive -p gpu")).toBe("64/1");
  expect(await size("-n 16")).toBe("16/2");
  expect(await size("-N 2-3 --exclusive -p burst")).toBe("16/2");
  expect(await size("-N 4 -p burst")).toContain("configuration is not available");
  expect(await size("-p absent")).toContain("invalid partition");
  expect(await slurm("sbatch -N 2 -C ib|eth --exclusive --wrap x")).toContain("Submitted");
  await pass(40);
  await boot();
  await pass(20);
  expect(cluster.tasks()).toHaveLength(2);
});
