/** Slurm's whole-node jobs beside `everyAgent` services. `fleets/people.test.ts` has fleets. */

import { expect, test, vi } from "vitest";
import { machine, openProject } from "./project.ts";
import { app } from "./shell.ts";

const daemon = (id, fields = {}) =>
  app(id, { cpus: 0.1, mem: 96, rimrock: { everyAgent: true }, ...fields });
const ON_B = { constraints: [["hostname", "IS", "b"]] };

async function open(...apps) {
  const project = await openProject([machine("a", 4), machine("b", 4)]);
  const { cluster, operator, start } = project;
  await project.apply(...apps);
  /** "CPUS/MEMORY" of each node of the running jobs, or the error. */
  const submit = async (options, environment = {}) => {
    const line = `slurm exec -- sbatch ${options} --wrap x`;
    const { code, err } = await start(line, { environment }).end();
    if (code !== 0) return err;
    await cluster.advance(10_000);
    const { tasks } = await operator.records.search("tasks", { state: ["live"], text: "wrap" });
    return tasks.map(({ resources }) => `${resources.cpus}/${resources.mem}`).join(" ");
  };
  const tenant = async (principal) => ({
    RIMROCK_TOKEN: await cluster.token({ kind: "framework", principal, roles: [principal] }),
  });
  return { ...project, submit, tenant };
}

test.each([
  ["--exclusive", "3.9/4000"],
  ["--mem=0", "1/4000"],
  ["--exclusive -N 1-2", "3.9/4000 3.9/4000"],
  ["--exclusive -n 8", "3.9/4000 3.9/4000"],
  ["--mem=0 -n 4", "2/4000 2/4000"],
  ["--exclusive -c 5", expect.stringContaining("configuration is not available")],
])("%s gets what a service on every agent leaves", async (options, expected) => {
  const { submit } = await open(daemon("logs"));
  expect(await submit(options)).toEqual(expected);
});

test.each([
  ["", "3.9/4000"],
  [" -w b -c 4", "1.9/3000"],
  [" -N 2", "1.9/3000 1.9/3000"],
  [" -w a,b", "1.9/3000 1.9/3000"],
])("--exclusive%s counts a service only where it runs", async (options, expected) => {
  const { submit } = await open(daemon("logs"), daemon("cache", { cpus: 2, mem: 1_000, ...ON_B }));
  expect(await submit(`--exclusive${options}`)).toBe(expected);
});

test("nodes that differ by a small service all take exclusive jobs", async () => {
  const { submit } = await open(daemon("proxy", ON_B));
  expect(await submit("--exclusive -a 1-3")).toBe("3.9/4000 3.9/4000");
});

test("other services, and those that fit no agent, take nothing off", async () => {
  const { deploy, submit } = await open(app("web", { cpus: 0.1, ...ON_B }));
  expect((await deploy(daemon("/huge", { mem: 9_000 }), "--anyway")).code).toBe(0);
  expect(await submit("--exclusive")).toBe("4/4096");
});

test("during an update, a service counts with the larger of its sizes", async () => {
  const { cluster, operator, apply } = await open(daemon("logs"));
  cluster.onLaunch = () => {};
  await apply(daemon("logs", { cpus: 0.5, mem: 64 }));
  const { agents } = await operator.records.search("agents", { fields: ["every_agent"] });
  expect(agents).toContainEqual({ every_agent: { cpus: 0.5, mem: 96 } });
});

test("a node that such services fill is not used", async () => {
  const { submit } = await open(daemon("cache", { mem: 4_096, ...ON_B }));
  expect(await submit("--exclusive")).toBe("4/4096");
});

test("a tenant's job leaves room for the services of operators and other tenants", async () => {
  const { cluster, start, submit, tenant } = await open(daemon("logs"));
  const [ann, bob] = [await tenant("ann"), await tenant("bob")];
  const container = { exec: { command: { shell: "x" } }, resources: { cpus: 0.1, mem: 34 } };
  const containers = ["c", "d"].map((name) => ({ name, ...container }));
  const input = { id: "/bob/probe", role: "bob", containers, rimrock: { everyAgent: true } };
  const { code, err } = await start("service deploy -", { input, environment: bob }).end();
  expect(code, err).toBe(0);
  await cluster.advance(10_000);
  expect((await start("service list", { environment: ann }).end()).out).not.toMatch(/logs|probe/);
  // The pod's executor has 0.1 CPUs and 32 MB.
  expect(await submit("--exclusive -N 2", ann)).toBe("3.6/3900 3.6/3900");
});

test("a control plane of an earlier release, which rejects the field, gives whole nodes", async () => {
  const { cluster, submit } = await open(app("web", { cpus: 0.1, ...ON_B }));
  const { edge } = cluster.site;
  const send = edge.fetch.bind(edge);
  vi.spyOn(edge, "fetch").mockImplementation((request) => {
    const url = request.url.replace("every_agent", "unknown");
    return send(url === request.url ? request : new Request(url, request));
  });
  expect(await submit("--exclusive")).toBe("4/4096");
});
