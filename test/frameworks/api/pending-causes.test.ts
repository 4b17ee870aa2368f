/** Every kind of work preempts for ports, and names what it waits for. */
import { describe, expect, test } from "vitest";
import { app, openShell } from "./shell.ts";

const agents = ["r1", "r2"].map((rack) => ({
  resources: "cpus:4;mem:4096;disk:9000;ports:[31000-31002]",
  attributes: `rack:${rack}`,
}));
const constraints = [["rack", "IS", "r2"]];
const base = { name: "high", role: "urgent", command: "high", cpus: 1 };
type Shell = Awaited<ReturnType<typeof openShell>>;
type Ports = (number | string)[];

async function post({ cluster }: Shell, path: string, body?: object) {
  const { status, text, json } = await cluster.request("POST", path, body);
  expect(status, text).toBeLessThan(300);
  await cluster.advance(30_000);
  return json;
}

async function run(shell: Shell, fields: object): Promise<string> {
  const { id } = await post(shell, "/runs", { ...base, attributes: { rack: "r2" }, ...fields });
  return (await shell.cluster.request("GET", `/runs/${id}`)).json.why;
}

async function service(shell: Shell, definition: object): Promise<string | undefined> {
  await post(shell, "/services", definition);
  return (await shell.services.get("/high")).why;
}

/** Each starts work that can only run on agent-2, and returns why it waits. */
const KINDS = {
  service: (shell: Shell, ports: Ports) => service(shell, { ...base, constraints, ports }),
  pod: (shell: Shell, ports: Ports) =>
    service(shell, {
      id: "/high",
      role: "urgent",
      scheduling: {
        placement: { constraints: [{ fieldName: "rack", operator: "IS", value: "r2" }] },
      },
      containers: [
        {
          name: "main",
          resources: { cpus: 1, mem: 32 },
          exec: { command: { shell: "high" } },
          endpoints: ports.map((port) => ({ name: "web", hostPort: Number(port) || 0 })),
        },
      ],
    }),
  run: (shell: Shell, ports: Ports) => run(shell, { ports }),
  gang: (shell: Shell, ports: Ports) => run(shell, { ports, gang: {} }),
  async job(shell: Shell, ports: Ports) {
    await post(shell, "/jobs", { ...base, constraints, ports });
    await post(shell, "/jobs/run?name=high");
    return (await shell.start("job show high").end()).out.replace(/\s+/g, " ");
  },
};

/** Services of the role `batch` have these ports on agent-2. */
async function occupied(...ports: number[]) {
  const shell = await openShell({ agents });
  for (const port of ports) {
    const low = { name: `low${port}`, role: "batch", command: `${port}`, cpus: 0.5 };
    await post(shell, "/services", { ...low, constraints, ports: [port] });
  }
  return {
    ...shell,
    running: () => shell.cluster.tasks().map(({ info }) => info.command?.value),
    async allowPreemption() {
      await shell.start("role preemptible batch=2s").end();
      await shell.start("role priority urgent=10").end();
      await shell.cluster.advance(20_000);
    },
  };
}

describe.each(Object.entries(KINDS))("a %s", (_, start) => {
  test("names the task that has its fixed port, and preempts only that one", async () => {
    const it = await occupied(31000, 31001);
    expect(await start(it, [31000])).toMatch(/port 31000 is in use by task low31000 on agent-2/);
    await it.cluster.restartMaster();
    await it.allowPreemption();
    expect(it.running()).toEqual(["31001", "high"]);
  });

  test("preempts when no port is free", async () => {
    const it = await occupied(31000, 31001, 31002);
    await it.allowPreemption();
    await start(it, ["web"]);
    expect(it.running()).toEqual(["31000", "31001", "high"]);
  });

  test.each([
    ["drain", "drained"],
    ["deactivate", "deactivated"],
  ])("starts its reason with the matching agent after `agent %s`", async (verb, state) => {
    const it = await occupied();
    expect(await it.start(`agent ${verb} agent-2`).end()).toMatchObject({ code: 0 });
    await it.cluster.advance(10_000);
    const [lead] = String(await start(it, [])).split("agent-1");
    expect(lead).toMatch(new RegExp(`agent-2.*${state}.*rimrock agent reactivate`));
  });
});

test("a port that no agent offers is not said to be in use", async () => {
  const it = await occupied();
  const { out, err } = await it.deploy({ ...base, ports: [80] }, "--plan");
  for (const text of [out + err, await KINDS.run(it, [80])]) {
    expect(text).toMatch(/port 80 .*outside/);
    expect(text).not.toContain("in use");
  }
});

test("the queue says what takes the room, and how much", async () => {
  const it = await occupied();
  await it.start("agent deactivate agent-1").end();
  await it.deploy(app("/web", { cpus: 3 }));
  await post(it, "/runs", { ...base, cpus: 2 });
  const { claims } = await it.operator.allocation.claims({});
  expect(claims[0].reason).toBe(
    "1 matching agent is deactivated, and no other has room; bring agents back, or add one. " +
      "There is no room for an instance of this size. Services and other tasks that do not end use 3 cpus. " +
      "1 matching agent is deactivated. Free some resources, or add agents.",
  );
});

test.each([
  [{ kind: "service", command: "x" }, "name: is required"],
  [{ image: "nginx" }, "name: is required"],
  [{ id: "/g", apps: [{ command: "x" }] }, "name: is required"],
  [{ cmd: "x" }, "id: is required"],
  [[base, base], "name: '/high' is defined more than once"],
])("the error for %j uses the file's own field names", async (file, message) => {
  expect((await (await openShell()).deploy(file)).err).toContain(message);
});
