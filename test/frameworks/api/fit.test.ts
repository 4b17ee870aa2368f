import { expect, test } from "vitest";
import { app, openShell } from "./shell.ts";

test("every framework looks beyond the hundred emptiest agents before it says that nothing fits", async () => {
  const small = { resources: "cpus:1;mem:4096", attributes: "rack:far" };
  const { cluster, operator } = await openShell({ agents: [...Array(100).fill({}), small] });
  const fitsIn = async (rack: string) => {
    const service = app("web", { constraints: [["rack", "IS", rack]] });
    const job = { name: rack, cmd: "true", constraints: [["rack", "LIKE", rack]] };
    return [
      (await operator.runs.plan({ command: "true", attributes: { rack } })).sentence,
      await cluster.request("POST", "/jobs?plan=true", job).then(({ text }) => text),
      await cluster.request("POST", "/services?plan=true", service).then(({ text }) => text),
    ].map((text) => /All \d+ agents are excluded/.exec(text)?.[0] ?? "fits");
  };
  expect(await fitsIn("far")).toEqual(Array(3).fill("fits"));
  expect(await fitsIn("none")).toEqual(Array(3).fill("All 101 agents are excluded"));
});

test("a plan does not count another team's idle reservation as free", async () => {
  const { cluster, deploy, operator } = await openShell({
    agents: [{ resources: "cpus:1;cpus(shop):3;mem:4096;ports:[31000-31009]" }],
  });
  await deploy(app("web", { role: "shop" }));
  await cluster.advance(5_000);
  const startsOf = async (role: string, cpus: number) =>
    (await operator.runs.plan({ command: "true", role, cpus })).starts;
  // The service uses a part of the reservation, which must not be subtracted twice.
  expect([await startsOf("ml", 1), await startsOf("shop/batch", 3)]).toEqual(["NOW", "NOW"]);
  await deploy(app("other", { role: "ml" }));
  await cluster.advance(5_000);
  expect([await startsOf("ml", 1), await startsOf("shop", 2)]).toEqual(["LATER", "NOW"]);
  const large = app("large", { role: "ml" });
  const { text } = await cluster.request("POST", "/services?plan=true", large);
  expect(text).toMatch(/Insufficient CPU/);
});

test("a plan for two teams counts the reservation that the first takes only once", async () => {
  const { cluster } = await openShell({
    agents: [{ resources: "cpus:4;cpus(shop):4;mem:4096;ports:[31000-31009]" }],
  });
  const apps = ["shop", "ml"].map((role) => app(role, { role, cpus: 4, instances: 1 }));
  const { status, text } = await cluster.request("POST", "/services?plan=true", { id: "/", apps });
  expect(status, text).toBe(200);
  expect(text).not.toMatch(/Insufficient CPU/);
});

test("a plan counts what another team's guarantee keeps free", async () => {
  const { cluster, start, deploy } = await openShell({
    agents: [{ resources: "cpus:8;mem:4096;ports:[31000-31009]" }],
  });
  await start("quota set ml --guarantee cpus=4").end();
  await deploy(app("web", { role: "shop", cpus: 3, instances: 1 }));
  await cluster.advance(5_000);
  const planOf = async (role: string, cpus: number) => {
    const more = app("more", { role, cpus, instances: 1 });
    return (await cluster.request("POST", "/services?plan=true", more)).text;
  };
  expect(await planOf("shop", 2)).toMatch(/guarantees of other teams keep 4 cpus free/);
  expect((await planOf("shop", 1)) + (await planOf("ml", 5))).not.toMatch(/misfit/);
});

test("a plan counts the part of a lent guarantee that nobody has borrowed", async () => {
  const { cluster, start, deploy } = await openShell({
    agents: [{ resources: "cpus:8;mem:4096;ports:[31000-31009]" }],
  });
  await start("quota set ml --guarantee cpus=6 --lend").end();
  await start("role preemptible lab=30s").end();
  await deploy(app("train", { role: "lab/night", cpus: 1, instances: 1 }));
  await cluster.advance(5_000);
  const planOf = async (cpus: number) => {
    const web = app("web", { role: "shop", cpus, instances: 1 });
    return (await cluster.request("POST", "/services?plan=true", web)).text;
  };
  expect(await planOf(3)).toMatch(/guarantees of other teams keep 5 cpus free/);
  expect(await planOf(2)).not.toMatch(/misfit/);
});

test("no guarantee keeps a team from its own reservation", async () => {
  const { cluster, start } = await openShell({
    agents: [{ resources: "cpus:4;cpus(shop):4;mem:4096;ports:[31000-31009]" }],
  });
  await start("quota set ml --guarantee cpus=6 --force").end();
  const web = app("web", { role: "shop", cpus: 4, instances: 1 });
  const planOf = async (it) => (await cluster.request("POST", "/services?plan=true", it)).text;
  expect(await planOf(web)).not.toMatch(/misfit/);
  expect(await planOf({ ...web, role: "lab" })).toMatch(/keep 6 cpus free/);
});

test("a list asks the master about five sizes, and equal sizes share a question", async () => {
  const { cluster, operator, deploy } = await openShell();
  const sizes = [11, 12, 13, 14, 15, 16, 11];
  await deploy(
    sizes.map((cpus, at) => app(`s${at}`, { cpus })),
    "--anyway",
  );
  for (const [at, cpus] of sizes.entries()) {
    await operator.jobs.save({ name: `j${at}`, cmd: "true", cpus }, { anyway: true });
    await operator.jobs.run(`j${at}`);
  }
  await cluster.advance(10_000);
  const [{ services }, { jobs }] = [await operator.services.list(), await operator.jobs.list()];
  const explained = [true, true, true, true, true, false, true];
  expect(services.map(({ why }) => why?.endsWith("in total."))).toEqual(explained);
  expect(jobs.map(({ why }) => why?.startsWith("Insufficient CPU"))).toEqual(explained);
});
