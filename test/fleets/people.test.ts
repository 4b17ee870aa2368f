/** What commands say about the machines of fleets. The agents are scripted. */
import { expect, test, vi } from "vitest";
import { Bucket } from "../../worker/http/bucket.ts";
import type { FleetSpec } from "../../worker/protocol/fleets/fleets.ts";
import { lastOutput } from "../../worker/sdk/service-failure.ts";
import { Secret } from "../../worker/std/secret.ts";
import { app, openShell } from "../frameworks/api/shell.ts";

const SIZE = {
  resources: "cpus:8;mem:16384;ports:[31000-32000]",
  idleSeconds: 10,
  discardOutput: true,
};
const RACK = { ...SIZE, name: "rack", machines: ["node5"] };
const CLOUD = { ...SIZE, name: "cloud", max: 3 };

/** A runner whose machines boot only in `boot`. Those of a rack are on at first. */
async function begin(...fleets: FleetSpec[]) {
  const shell = await openShell({ agents: 0 });
  const { cluster, operator } = shell;
  const on = new Map(fleets.map(({ name, machines = [] }) => [name, new Set(machines)]));
  const booting: { fleet: string; name: string; attributes?: string }[] = [];
  const agentOf = (name: string) => cluster.agents.find(({ hostname }) => hostname === name);
  const boot = async (real = {}): Promise<void> => {
    for (const { fleet, name: hostname, attributes } of booting.splice(0)) {
      const spec = fleets.find(({ name }) => name === fleet);
      if (agentOf(hostname)) agentOf(hostname).reconnect();
      else
        await cluster.addAgent({ ...spec, ...real, hostname, ...(attributes && { attributes }) });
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
  const say = async (line: string, environment = {}): Promise<string> => {
    const { out, err } = await shell.start(line, { environment }).end();
    return out + err;
  };
  for (const { name: fleet, machines = [] } of fleets)
    booting.push(...machines.map((name) => ({ fleet, name })));
  await boot();
  await pass(10);
  const slurm = async (line: string, environment = {}) =>
    (await say(`slurm exec -- ${line}`, environment)).trim();
  /** "CPUS/NODES" of a job, or its error. */
  const size = async (options: string, environment = {}) => {
    const text = await slurm(`sbatch --test-only ${options} --wrap x`, environment);
    return /(\d+) processors on (\d+) nodes/.exec(text)?.slice(1).join("/") ?? text;
  };
  return { ...shell, fleets, on, boot, pass, say, slurm, size };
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
  [CLOUD, /(?:was|has been) deleted(?! by)/],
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

test.for([CLOUD, RACK])("Slurm's commands name the nodes of a $name as jobs do", async (fleet) => {
  const { cluster, boot, pass, slurm } = await begin(fleet);
  await slurm("sbatch --wrap x");
  await pass(40);
  await boot();
  await pass(10);
  const [{ ip, hostname }] = cluster.agents;
  const node = fleet === CLOUD ? ip : hostname;
  for (const line of ["squeue -j 1 -h -o %N", "squeue -h -o %B", "sacct -X -n -P -o NodeList"])
    expect.soft(await slurm(line), line).toBe(node);
  expect.soft(await slurm("scontrol show job 1")).toContain(`BatchHost=${node}\n`);
  for (const name of new Set([node, hostname])) {
    expect.soft(await slurm(`squeue -h -w ${name} -o %i`)).toBe("1");
    expect.soft(await slurm(`sinfo -h -N -n ${name} -o %N,%n,%o`)).toBe(`${node},${node},${ip}`);
    expect.soft(await slurm(`scontrol show node ${name}`)).toContain(`NodeName=${node} `);
  }
  for (const option of ["-w", "-x"])
    expect.soft(await slurm(`sbatch ${option} ${node} --wrap x`)).toMatch(/Submitted|available/);
  await pass(10);
  expect(await slurm("squeue -h -t R -S i -o %i")).toBe("1\n2");
});

test("jobs are sized from fleets that have no machine yet", async () => {
  const { cluster, boot, pass, slurm, size } = await begin(
    { ...CLOUD, attributes: "partition:burst;ib:true" },
    { ...CLOUD, name: "gpu", resources: "cpus:64;mem:65536;gpus:4", attributes: "partition:gpu" },
  );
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

const LARGE = { ...CLOUD, name: "large", resources: "cpus:64;mem:131072" };

test("a job without an account is sized from the fleet of its caller's role", async () => {
  const { cluster, size } = await begin({ ...LARGE, roles: ["ml"] });
  await cluster.addAgent({ resources: "cpus:2;mem:4096" });
  const member = async (...roles: string[]) => ({
    RIMROCK_TOKEN: await cluster.token({ kind: "framework", principal: "ann", roles }),
  });
  expect(await size("--exclusive", await member("web/%", "ml"))).toBe("64/1");
  expect(await size("-n 64", await member("ml"))).toBe("64/1");
  expect(await size("--exclusive", await member("ml", "*"))).toBe("2/1");
  expect(await size("--exclusive")).toBe("2/1");
});

test("a paused fleet decides a job's size only if no other node is left", async () => {
  const { operator, size } = await begin(
    { ...LARGE, attributes: "partition:big;a:true" },
    { ...CLOUD, attributes: "partition:small;b:true" },
  );
  await operator.fleets.pause("large");
  for (const options of ["", "-C a|b", "-p big,small"]) {
    expect.soft(await size(`${options} --exclusive`.trim()), options).toBe("8/1");
    expect.soft(await size(`${options} -n 16`.trim()), options).toBe("16/2");
  }
  expect(await size("-p big --exclusive")).toBe("64/1");
});

test.for(["--exclusive", "--mem=0"])("%s fits a machine with a little less memory", async (all) => {
  const { cluster, boot, pass, slurm } = await begin({ ...CLOUD, max: 1 });
  await slurm(`sbatch ${all} --wrap x`);
  await pass(40);
  await boot({ resources: "cpus:8;mem:16383;ports:[31000-32000]" });
  await pass(20);
  expect(await slurm("squeue -h -o %T")).toBe("RUNNING");
  await slurm(`sbatch ${all === "--exclusive" ? "--mem=1" : all} --wrap x`);
  await pass(20);
  expect(cluster.tasks()).toHaveLength(1);
});

test.for([
  ["--exclusive -N 2", CLOUD],
  ["--mem=0", CLOUD],
  ["--exclusive", RACK],
] as const)("%s leaves room for a service on a machine that is off", async ([options, fleet]) => {
  const { deploy, boot, on, pass, slurm } = await begin(fleet);
  await deploy(app("/logs", { cpus: 0.1, mem: 2_000, rimrock: { everyAgent: true } }));
  await pass(1_000);
  expect(on.get(fleet.name).size).toBe(0);
  await slurm(`sbatch ${options} --wrap x`);
  await pass(40);
  await boot();
  await pass(20);
  expect(await slurm("squeue -h -o %T")).toBe("RUNNING");
});

test("srun and salloc start a machine", async () => {
  const { cluster, boot, pass, start } = await begin(CLOUD);
  const commands = ["srun", "salloc"].map((tool) => start(`slurm exec -- ${tool} x`));
  await vi.waitFor(async () => {
    await pass(10);
    await boot();
    expect(cluster.tasks()).toHaveLength(2);
  }, 5_000);
  for (const task of cluster.tasks()) task.end("TASK_FINISHED");
  await pass(10);
  // Reading the output of a scripted agent takes virtual time.
  let ends: unknown;
  void Promise.all(commands.map((command) => command.end())).then((all) => (ends = all));
  await vi.waitFor(async () => {
    await pass(10);
    expect(ends).toMatchObject([{ code: 0 }, { code: 0 }]);
  }, 5_000);
}, 20_000);

test("Slurm accepts a machine that was switched off by hand, since its fleet starts it", async () => {
  const { cluster, on, pass, slurm, size } = await begin({ ...RACK, idleSeconds: 3_600 });
  cluster.agents[0].disconnect();
  on.get("rack").clear();
  await pass(200);
  expect.soft(await slurm("sinfo -h -o %t")).toBe("idle~");
  expect(await size("--exclusive")).toBe("8/1");
});

test("only a job that suits the starting machine waits for it, and only Reason asks", async () => {
  const { cluster, operator, pass, slurm } = await begin({ ...CLOUD, attributes: "a:true" });
  await cluster.addAgent({ hostname: "big", resources: "cpus:16;mem:32768", attributes: "b:true" });
  for (const options of ["-c 16", "-c 8 -C a|b", "-c 16 --mem=1", "-w big", "-C b"]) {
    await slurm(`sbatch ${options} --wrap x`);
    await pass(10);
  }
  await operator.runs.create({ command: "x", cpus: 16, labels: { "slurm.nodelist": "n[9-1]" } });
  await pass(30);
  const reasons = ["None", "PowerUpNode", ...Array(4).fill("Resources")];
  expect.soft((await slurm("squeue -h -S i -o %r")).split("\n")).toEqual(reasons);
  expect(await slurm("squeue -h -j 2 -o %R")).toBe("(PowerUpNode)");
  expect(await slurm("scontrol show job 2")).toContain("Reason=PowerUpNode");
  const fetch = vi.spyOn(cluster.site.edge, "fetch");
  for (const line of ["squeue -o %i", "sacct", "seff 2"]) await slurm(line);
  const paths = fetch.mock.calls.map(([{ url }]) => new URL(url).pathname);
  expect(paths).toContain("/runs");
  expect(paths).not.toContain("/fleets");
});

test("an agent that has left its fleet is an ordinary one that is away", async () => {
  const { fleets, pass, say } = await begin(RACK);
  await pass(200);
  fleets[0] = { ...RACK, machines: ["node6"] };
  await pass(20);
  expect(await say("agent show node5")).toMatch(/state:? +UNREACHABLE/);
  expect(await say("why node5")).toContain("UNREACHABLE");
  expect(await say("agent list --state off")).toContain("no agents match");
});

test("a temporary machine is never off, and leaves the lists once it is deleted", async () => {
  const { cluster, operator, boot, pass, say } = await begin(CLOUD);
  await operator.runs.create({ command: "x", cpus: 1 });
  await pass(40);
  await boot();
  await pass(10);
  const [agent] = cluster.agents;
  cluster.tasks()[0].end("TASK_FINISHED");
  await pass(30);
  agent.disconnect();
  await pass(200);
  expect(await say("fleet list")).toMatch(/DRAINING/i);
  expect.soft(await say("agent list")).toMatch(/UNREACHABLE/);
  await pass(600);
  expect.soft(await say("status")).not.toContain("gone");
  expect.soft(await operator.records.search("agents")).toMatchObject({ count: 0 });
  const { id, hostname: name } = agent;
  const filters = [{ id }, { id_prefix: id }, { agent: name }, { name }, { text: name }];
  for (const filter of [...filters, { state: ["gone"] }, { state: ["ended"] }])
    expect((await operator.records.search("agents", filter)).agents).toMatchObject([{ id }]);
  expect(await say("task list --all")).toContain(name);
});

test("upgrades skip machines that are off, and advice on faults leaves them out", async () => {
  const { cluster, pass, say, start } = await begin(RACK);
  await pass(200);
  const fetch = cluster.site.edge.fetch.bind(cluster.site.edge);
  vi.spyOn(cluster.site.edge, "fetch").mockImplementation(async (request) =>
    request.url.includes("rimrock-agent") ? new Response("new") : fetch(request),
  );
  expect.soft(await start("agent upgrade --all").end()).toMatchObject({
    code: 0,
    out: expect.stringContaining("skipped: its fleet has switched the machine off"),
  });
  expect.soft(await start("agent upgrade node5").end()).toMatchObject({ code: 1 });
  for (const hostname of ["a1", "a2", "a3", "a4"]) await cluster.addAgent({ hostname });
  for (const agent of cluster.agents) agent.disconnect();
  await pass(200);
  const listed = await say(/rimrock (agent list --state \S+)/.exec(await say("status"))[1]);
  expect(listed).toContain("a4");
  expect(listed).not.toContain("node5");
});
