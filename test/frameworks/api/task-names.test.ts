/** Every name that the commands for services and jobs print is also a name of a task. */
import { expect, test } from "vitest";
import { app, openShell, WITH_VOLUME } from "./shell.ts";

async function openCluster() {
  const { cluster, deploy, start, services, operator } = await openShell();
  const containers = ["main", "proxy"].map((name) => ({
    name,
    resources: { cpus: 0.1, mem: 32 },
    exec: { command: { shell: "serve" } },
  }));
  await deploy([
    app("shop/web"),
    app("shop/db", { ...WITH_VOLUME, instances: 2, rimrock: { set: {} } }),
    { id: "shop/pod", containers },
  ]);
  await operator.jobs.save({ name: "backup", cmd: "true" });
  await operator.jobs.run("backup");
  await cluster.advance(30_000);
  const [[web], db, [pod]] = await Promise.all(
    ["web", "db", "pod"].map(async (id) => (await services.get(`shop/${id}`)).instances),
  );
  return { cluster, web, db, pod, rimrock: (line: string) => start(line).end() };
}

const shortOf = ({ id }: { id: string }) => id.slice(-36, -28);

test("services, instances, members, containers and jobs name their tasks", async () => {
  const { web, db, pod, rimrock } = await openCluster();
  const cases = [
    [web.tasks[0].id, `/shop/web shop/web web.shop web-shop.marathon.mesos ${web.id}`],
    [web.tasks[0].id, `${shortOf(web)} /shop/web/${shortOf(web)} ${web.id.slice(-36)}`],
    [db[0].tasks[0].id, "/shop/db/0 0.db-shop.marathon.mesos"],
    [db[1].tasks[0].id, "shop/db/1"],
    [pod.tasks[1].id, `/shop/pod/proxy ${shortOf(pod)}/proxy`],
    [":backup:", "backup"],
  ];
  for (const [id, words] of cases) {
    for (const word of words.split(" ")) {
      expect((await rimrock(`task show ${word}`)).out, word).toContain(id);
      const { out } = await rimrock(`events --json --type task.running --task ${word}`);
      expect(new Set(out.match(/(?<="task":\{"id":")[^"]+/g)), word).toEqual(
        new Set([expect.stringContaining(id)]),
      );
    }
  }
  expect((await rimrock("task show /shop/db/2")).err).toContain('there is no task "/shop/db/2"');
  expect((await rimrock("task show /shop/pod")).err).toContain("matches 2 tasks");
});

test("task kill takes one member, and refuses to guess among a service's instances", async () => {
  const { cluster, db, rimrock } = await openCluster();
  expect((await rimrock("task kill /shop/db")).err).toContain("matches 2 tasks");
  expect(await rimrock("task kill /shop/db/1")).toMatchObject({
    code: 0,
    out: `/shop/db/${shortOf(db[1])} is being killed\n`,
  });
  const live = cluster.tasks().map(({ id }) => id);
  expect(db.map(({ tasks }) => live.includes(tasks[0].id))).toEqual([true, false]);
});

test("a team finds the tasks of its own services by every name, and no other team's", async () => {
  const { cluster, start } = await openShell({ secure: true });
  const tokenOf = (principal) => cluster.token({ kind: "framework", principal });
  const [token, other] = [await tokenOf("team"), await tokenOf("other")];
  await cluster.request("POST", "/services", app("shop/web"), { token });
  await cluster.advance(5_000);
  const [{ id }] = cluster.tasks();
  const show = (word, RIMROCK_TOKEN) =>
    start(`task show ${word}`, { environment: { RIMROCK_TOKEN } }).end();
  for (const word of [id, "/shop/web", id.split("instance-")[1].slice(0, 8)]) {
    expect((await show(word, token)).out, word).toMatch(/TASK_RUNNING for.*cpus.1.*history/s);
    expect((await show(word, other)).err, word).toContain("there is no task");
  }
});
