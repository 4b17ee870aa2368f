import { expect, test } from "vitest";
import { app, openShell } from "./shell.ts";

/** The command `crash` fails, `sick` is unhealthy, and `slow` stays staging. */
async function failingShell() {
  const shell = await openShell();
  shell.cluster.onLaunch = (task) => {
    const command = task.info.command?.value;
    if (command !== "slow") task.run();
    if (command === "crash") task.end();
    if (command !== "slow") task.setHealthy(command !== "sick");
  };
  const running = () =>
    shell.cluster
      .tasks()
      .map(({ info }) => `${info.name}:${info.command?.value}`)
      .sort();
  return { ...shell, running };
}
const web = (cmd: string) => app("web", { cmd, healthChecks: [{ path: "/" }] });

test.for(["crash", "sick"])(
  "a corrected file replaces a deployment whose instances are: %s",
  async (cmd) => {
    const { deploy, services, running } = await failingShell();
    await deploy(web(cmd));
    expect(await deploy(web("good"), "--plan")).toMatchObject({
      code: 0,
      out: expect.stringContaining("which is in progress and failing"),
    });
    expect((await deploy(web("good"))).code).toBe(0);
    expect(running()).toEqual(["web:good"]);
    expect((await services.history("web")).deployments).toMatchObject([
      { state: "succeeded" },
      { state: "superseded", why: expect.stringContaining("This deployment was failing") },
    ]);
  },
);

test.for([
  ["rollback web", ["web:good"]],
  ["scale web 0", []],
  ["delete web --yes", []],
] as const)("`service %s` replaces a failing deployment", async ([line, left]) => {
  const { deploy, run, running } = await failingShell();
  await deploy(web("good"));
  await deploy(web("crash"));
  expect((await run(line)).code).toBe(0);
  expect(running()).toEqual(left);
});

test("a deployment keeps its lock if it is only slow, against a new count, and in Marathon's API", async () => {
  const { cluster, deploy, run } = await failingShell();
  await deploy(web("slow"));
  expect((await deploy(web("good"))).err).toContain("is still in progress for this service");
  await deploy(web("crash"), "--force");
  expect((await run("scale web 2")).code).toBe(1);
  expect((await cluster.request("PUT", "/v2/apps/web", { cmd: "good" })).status).toBe(409);
});

test("a corrected group also finishes the services that the failing deployment had not reached", async () => {
  const { deploy, running } = await failingShell();
  const group = (db: string, cmd: string) => ({
    id: "shop",
    apps: [
      app("db", { cmd: db, healthChecks: [{ path: "/" }] }),
      app("web", { cmd, dependencies: ["/shop/db"] }),
    ],
  });
  await deploy(group("v1", "v1"));
  await deploy(group("crash", "v2"));
  expect((await deploy(app("/shop/db", { cmd: "v2" }))).code).toBe(1);
  expect((await deploy(group("v2", "v2"))).code).toBe(0);
  expect(running()).toEqual(["db.shop:v2", "web.shop:v2"]);
});
