/** What the commands show while a service holds all CPUs, and a run uses three of them again. */
import { expect, test } from "vitest";
import { app, openShell } from "./shell.ts";

test("spare CPUs are shown apart from allocated ones", async () => {
  const resources = "cpus:4;mem:4096;disk:9000;ports:[31000-31099]";
  const shell = await openShell({ agents: [{ resources }] });
  const { cluster, operator } = shell;
  const rimrock = async (line) => (await shell.start(line).end()).out;
  await cluster.request("POST", "/services", app("/web", { role: "web", cpus: 4, instances: 1 }));
  await cluster.advance(2_000);
  cluster.agents[0].estimateSpare(3);
  await operator.runs.create({ role: "batch", cpus: 1, instances: 3, command: "x", spare: true });
  await cluster.advance(10_000);
  expect(cluster.tasks()).toHaveLength(4);
  await cluster.advance(360_000);
  expect(await rimrock("status")).toMatch(/cpus +4 of 4 allocated/);
  expect(await rimrock("agent list")).toContain("4 (4)");
  expect(await rimrock("role list -o wide")).toMatch(/batch .* 75% +3 spare/);
  expect(await rimrock("framework list")).toMatch(/batch +3 spare/);
  expect(await rimrock("ps")).toMatch(/x-1 +TASK_RUNNING +1 spare/);
  expect(await rimrock("usage")).toMatch(/SPARE CPUS-H.*batch +0 +\S+ +0\.3/s);
  const { text } = await cluster.request("GET", "/metrics");
  expect(text).toContain('rimrock_resource_allocated{resource="cpus",unit="core"} 4\n');
  expect(text).toContain('rimrock_resource_allocated{resource="cpus_revocable",unit="core"} 3\n');
});
