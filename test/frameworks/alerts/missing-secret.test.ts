/** Jobs and runs that lack one secret are one problem. */
import { expect, test } from "vitest";
import { openShop } from "./shop.ts";

const uses = (source) => ({ secrets: { it: { source } }, env: { P: { secret: "it" } } });
const jobs = (count, prefix = "j", more = {}) =>
  Array.from({ length: count }, (_, at) => ({
    ...{ name: `${prefix}${at}`, cmd: "job", cpus: 0.1, mem: 32, retries: 0 },
    ...{ schedule: "* * * * *", ...uses("pw"), ...more },
  }));

async function withJobs(definitions) {
  const shop = await openShop([]);
  shop.launches.job = (task) => [task.run(), task.end("TASK_FINISHED")];
  await shop.rimrock("job create -", definitions);
  await shop.cluster.advance(150_000);
  const setSecret = () => shop.shell("secret set pw", { input: "value" }).end();
  const types = async () => (await shop.alerts()).map(({ type }) => type);
  return { ...shop, setSecret, types };
}

test("a secret that many jobs lack is one line and one alert, which setting it ends", async () => {
  const shop = await withJobs(jobs(12));
  expect(await shop.types()).toEqual(["job.failing"]);
  expect(await shop.status()).toMatchObject([
    {
      what: "12 jobs cannot start without the secret 'pw': j0, j1, j10 and others",
      why: expect.stringContaining("rimrock secret set pw"),
    },
  ]);
  await shop.setSecret();
  await shop.cluster.advance(60_000);
  expect(await shop.status()).toEqual([]);
  expect(await shop.types()).toEqual(["job.failing", "job.recovered"]);
});

test("a shared line leaves nine for other jobs, and the rest are counted", async () => {
  const own = Array.from({ length: 11 }, (_, at) => jobs(1, `k${at}-`, uses(`key${at}`))).flat();
  const lines = await (await withJobs([...jobs(12), ...own])).status();
  expect(lines.map(({ kind }) => kind)).toEqual([
    "jobs.secret",
    ...Array(9).fill("job.failed"),
    "jobs.more",
  ]);
  expect(lines.at(-1).what).toBe("2 more jobs need attention");
});

test("runs share the line of the jobs that lack their secret, and send no alert", async () => {
  const shop = await withJobs(jobs(1));
  for (const name of ["a", "b"]) {
    const run = { name, command: "work", instances: 2, secrets: { P: "pw" } };
    await shop.cluster.until(shop.operator.runs.create(run));
  }
  await shop.cluster.advance(5_000);
  expect((await shop.status()).map(({ what }) => what)).toEqual([
    expect.stringMatching(/^1 job and 2 runs cannot start without the secret 'pw': j0, /),
  ]);
  expect(await shop.types()).toEqual(["job.failing"]);
});

test("each team and each secret has its own alert, which names no other job", async () => {
  const others = [...jobs(2, "m", { role: "ml" }), ...jobs(1, "k", uses("key"))];
  const shop = await withJobs([...jobs(2), ...others]);
  const alerts = (await shop.alerts()).map(({ definition }) => definition);
  expect(alerts.map(({ id }) => id[0]).sort()).toEqual(["j", "k", "m"]);
  for (const { message } of alerts) expect(message).not.toMatch(/\b[jkm]\d/);
  expect((await shop.status()).map(({ kind }) => kind).sort()).toEqual([
    "job.failed",
    "jobs.secret",
  ]);
});

test("when the job with the alert is deleted, the next failure sends another", async () => {
  const shop = await withJobs(jobs(3));
  const [{ definition }] = await shop.alerts();
  await shop.rimrock(`job delete ${definition.id} -y`);
  await shop.cluster.advance(60_000);
  expect(await shop.types()).toEqual(["job.failing", "job.recovered", "job.failing"]);
});

test("a job that then fails for a reason of its own sends its alert", async () => {
  const shop = await withJobs(jobs(2));
  shop.launches.job = shop.crash;
  await shop.setSecret();
  await shop.cluster.advance(60_000);
  expect(await shop.types()).toEqual(["job.failing", "job.failing"]);
});

test("an open alert about another failure does not stand for a missing secret", async () => {
  const shop = await openShop([]);
  shop.launches.job = shop.crash;
  await shop.shell("secret set pw", { input: "value" }).end();
  await shop.rimrock("job create -", jobs(1));
  await shop.cluster.advance(60_000);
  await shop.rimrock("secret delete pw -y");
  await shop.cluster.advance(60_000);
  await shop.rimrock("job create -", jobs(1, "k"));
  await shop.cluster.advance(60_000);
  expect((await shop.alerts()).map(({ definition }) => definition.id)).toEqual(["j0", "k0"]);
});

test("a job that its failures pause sends its own alert", async () => {
  const shop = await withJobs(jobs(2, "j", { pauseAfterFailures: 2 }));
  expect(await shop.types()).toEqual(["job.failing", "job.failing"]);
});
