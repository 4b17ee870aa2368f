import { expect, test } from "vitest";
import { openShell } from "./shell.ts";

function job(name: string, fields: object = {}) {
  return { name, cmd: "true", ...fields };
}

test("a bad request is refused with a sentence, and changes nothing", async () => {
  const { cluster, operator } = await openShell();
  await operator.jobs.save(job("a"));
  const refusals: [line: string, status: number, text: string, body?: unknown][] = [
    ["POST /jobs", 422, "1 to 1000", []],
    ["POST /jobs", 422, "Definition 2", [job("b"), null]],
    ["POST /jobs", 422, "'c' is invalid", [job("b"), job("c", { shedule: "@daily" })]],
    ["POST /jobs", 400, "cycle", [job("b", { parents: ["c"] }), job("c", { parents: ["b"] })]],
    ["POST /jobs", 400, "twice", [job("b"), job("b")]],
    ["POST /jobs", 422, "anyway", job("b", { mem: 1e6 })],
    ["POST /jobs?plan", 400, "true or false", job("b")],
    ["POST /jobs/preview", 422, "never triggers", { cron: "0 0 30 2 *" }],
    ["POST /jobs/run?name=a", 422, "not a parameter", { parameters: { X: "1" } }],
    ["POST /jobs/kill?name=a&due=", 400, "empty"],
    ["POST /jobs/retry?name=a", 409, "not run yet"],
    ["POST /jobs/delete", 400, "'name' is missing"],
    ["GET /jobs/run?name=a&due=2001-01-01", 404, "no run"],
    ["GET /jobs/delete?name=a", 405, "POST"],
  ];
  for (const [line, status, text, body] of refusals) {
    const [method = "", path = ""] = line.split(" ");
    expect(await cluster.request(method, path, body), line).toMatchObject({
      status,
      text: expect.stringContaining(text),
    });
  }
  expect(await operator.jobs.list()).toMatchObject({ count: 1, states: { idle: 1 } });
});

test("the history has pages, and a run without room says what the agents lack", async () => {
  const {
    cluster,
    operator: { jobs },
  } = await openShell();
  await jobs.save(job("big", { cpus: 99, schedule: "R4//PT10S" }), { anyway: true });
  await cluster.advance(35_000);
  const { why, runs } = await jobs.get("big");
  expect(why).toContain("Insufficient CPU");
  expect(runs.map(({ state }) => state)).toEqual(["waiting", "skipped", "skipped", "skipped"]);
  const first = await jobs.history("big", { state: ["skipped"], limit: 2 });
  expect(first.runs).toEqual(runs.slice(1, 3));
  expect(await jobs.history("big", { cursor: first.next, limit: 1 })).toEqual({
    runs: runs.slice(3),
  });
});

test("a failing job says why, also after a skipped due time", async () => {
  const { cluster, operator } = await openShell();
  await operator.jobs.save(job("a", { schedule: "R2//PT10S", retries: 0, overlap: "skip" }));
  await cluster.advance(25_000);
  cluster.tasks()[0].end("TASK_FAILED", "Command exited with status 3");
  await cluster.advance(1_000);
  expect(await operator.jobs.get("a")).toMatchObject({
    state: "failing",
    last_run: { state: "skipped" },
    why: expect.stringContaining("failed: Command exited with status 3"),
  });
});

test("a job whose failed run is tried again does not quote an older failure", async () => {
  const { cluster, operator } = await openShell();
  await operator.jobs.save(job("a", { retries: 0 }));
  for (const message of ["older", "newer"]) {
    await cluster.request("POST", "/jobs/run?name=a");
    await cluster.advance(1_000);
    cluster.tasks()[0].end("TASK_FAILED", message);
    await cluster.advance(1_000);
  }
  await cluster.request("POST", "/jobs/retry?name=a");
  await cluster.advance(1_000);
  expect((await operator.jobs.get("a")).why).toBe("2 runs in a row failed.");
});

test("among thousands of jobs, a caller finds its own and learns no other name", async () => {
  const {
    cluster,
    operator: { jobs },
  } = await openShell({ secure: true });
  for (const thousand of ["0", "1"])
    await jobs.save(
      Array.from({ length: 1_000 }, (_, at) => job(`hidden${thousand}-${at}`, { role: "other" })),
    );
  const token = await cluster.token({ principal: "team", kind: "framework", roles: ["team"] });
  const ask = (method: string, path: string, body?: unknown) =>
    cluster.request(method, `/jobs${path}`, body, { token });
  expect((await ask("POST", "", [job("a"), job("z")])).status).toBe(200);
  await jobs.save(job("hidden", { role: "other", parents: ["a"] }));
  expect((await ask("GET", "")).json).toMatchObject({
    jobs: [{ name: "a", role: "team" }],
    next: "a",
  });
  expect((await ask("GET", "?cursor=a")).json).toEqual({
    jobs: [expect.objectContaining({ name: "z" })],
  });
  for (const path of ["/job?name=a", "/graph?name=a", "/job?name=hiden", "?text=hid"])
    expect((await ask("GET", path)).text).not.toContain("hidden");
  expect((await ask("POST", "?plan=true", job("hidden"))).status).toBe(403);
  expect((await ask("POST", "/run?name=a")).status).toBe(201);
  expect(await jobs.list({ state: ["troubled"] })).toEqual({ jobs: [], count: 0 });
});
