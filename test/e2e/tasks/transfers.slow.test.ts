/** Transfers between a team and its custom executor, through a real agent and workerd's R2. */
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { request } from "node:http";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { PART_BYTES } from "../../../worker/protocol/files/blobs.ts";
import { Operator, Scheduler, takeResources } from "../../../worker/sdk/index.ts";
import { createTeamToken } from "../../../worker/sdk/team-token.ts";
import {
  endEverything,
  newFolder,
  ROOT,
  startCluster,
  type TestCluster,
  until,
} from "../harness.ts";

type Team = Awaited<ReturnType<typeof startTeam>>;
let cluster: TestCluster;
let red: Team;
let blue: Team;
const newId = () => randomBytes(16).toString("hex");

/** Sends the whole body before it reads the response, as Python's client does. */
async function send(url: string, method: string, token?: string, body?: Buffer, headers = {}) {
  const sent = request(url, {
    method,
    headers: { ...(token && { Authorization: `Bearer ${token}` }), ...headers },
  });
  const responded = new Promise((resolve, reject) =>
    sent.on("response", resolve).on("error", reject),
  );
  await new Promise((resolve) => sent.on("close", resolve).end(body, resolve));
  const response = await responded;
  const [status, code] = [response.statusCode, response.headers["rimrock-error"]];
  return { status, code, body: Buffer.concat(await response.toArray()) };
}

/** Launches an executor, whose environment lets the test send requests in its name. */
async function startTeam(operator: Operator, role: string) {
  const { token } = await createTeamToken(operator, { team: role, url: cluster.url });
  const framework = { user: "", name: role, role };
  const scheduler = new Scheduler({ master: cluster.url, credentials: { token }, framework });
  const [file, states] = [join(newFolder(), "env"), []];
  const value = `env > ${file}; exec ${process.execPath} ${ROOT}test/support/executor.mjs`;
  const executor = { executor_id: { value: "worker" }, command: { value } };
  const following = (async () => {
    for await (const event of scheduler.subscribe()) {
      if (event.type === "UPDATE") states.push(event.status.state);
      for (const offer of event.type === "OFFERS" ? event.offers : []) {
        const { taken: resources } = takeResources(offer.resources, { cpus: 0.1, mem: 64 });
        if (states.length > 0) await scheduler.decline(offer);
        else {
          states.push("TASK_STAGING");
          await scheduler.launch(offer, [{ name: "t", task_id: "t", resources, executor }]);
        }
      }
    }
  })();
  following.catch(() => {});
  const reach = (state: string) =>
    until(() => states.includes(state), { what: () => `${state} is among ${states}` });
  await reach("TASK_RUNNING");
  const env = Object.fromEntries(
    readFileSync(file, "utf8")
      .split("\n")
      .map((line) => line.split("=")),
  );
  const own = { framework: env.MESOS_FRAMEWORK_ID, token: env.MESOS_EXECUTOR_AUTHENTICATION_TOKEN };
  return {
    ...own,
    scheduler,
    reach,
    user: (method: string, query: object, body?: Buffer) =>
      send(
        `${cluster.url}/transfers?${new URLSearchParams({ role, ...query })}`,
        method,
        token,
        body,
      ),
    executor: (method: string, given: object, body?: Buffer, headers = {}) => {
      const { token, ...query } = { ...own, executor: "worker", ...given };
      const path = `/api/v1/executor/transfers?${new URLSearchParams(query)}`;
      return send(`http://${env.MESOS_AGENT_ENDPOINT}${path}`, method, token, body, headers);
    },
  };
}

beforeAll(async () => {
  cluster = await startCluster({
    args: ["--containerizer", "process"],
    env: { RIMROCK_OPEN: "no", RIMROCK_UPLOAD_LIMIT: "200MB" },
  });
  const token = readFileSync(join(cluster.dataDir, "admin-token"), "utf8").trim();
  const operator = new Operator({ master: cluster.url, credentials: { token } });
  [red, blue] = [await startTeam(operator, "red"), await startTeam(operator, "blue")];
}, 180_000);

afterAll(async () => {
  for (const team of [red, blue]) await team?.scheduler.teardown();
  cluster?.child.kill("SIGINT");
  await cluster?.ended;
  await endEverything();
}, 60_000);

test.each([0, 1, PART_BYTES])("%i bytes travel to an executor and back", async (length) => {
  const [id, data] = [newId(), randomBytes(length)];
  for (const [from, to] of [
    ["user", "executor"],
    ["executor", "user"],
  ]) {
    const name = { id, part: `from.${from}` };
    expect(await red[from]("PUT", name, data)).toEqual({ status: 200, body: Buffer.alloc(0) });
    const { status, body } = await red[to]("GET", name);
    expect([status, body.equals(data)]).toEqual([200, true]);
  }
  expect(await red.user("DELETE", { id })).toMatchObject({ status: 200 });
  const missing = await red.executor("GET", { id, part: "from.user" });
  expect(missing).toMatchObject({ status: 404, code: "BLOB_NOT_FOUND" });
  expect(String(missing.body)).toMatch(/^The cluster does not store the part 'from.user'/);
});

test("many parts pass through an agent at once", async () => {
  const id = newId();
  const trips = Array.from({ length: 40 }, async (_, part) => {
    const data = randomBytes(500_000);
    await red.executor("PUT", { id, part }, data);
    return (await red.executor("GET", { id, part })).body.equals(data);
  });
  expect(new Set(await Promise.all(trips))).toEqual(new Set([true]));
});

test("an executor needs its own token, and gets only the role of its task", async () => {
  const name = { id: newId(), part: "a" };
  await red.user("PUT", name, Buffer.from("secret"));
  const codeOf = async (team: Team, given: object) =>
    (await team.executor("GET", { ...name, ...given })).code;
  expect(await codeOf(red, { token: "" })).toBe("TOKEN_MISSING");
  expect(await codeOf(red, { token: "forged" })).toBe("TOKEN_INVALID");
  expect(await codeOf(red, { token: blue.token })).toBe("WRONG_TOKEN");
  expect(await codeOf(red, { executor: "other" })).toBe("EXECUTOR_UNKNOWN");
  expect(await codeOf(blue, { role: "red" })).toBe("BLOB_NOT_FOUND");
  expect(await blue.user("GET", { ...name, role: "red" })).toMatchObject({ status: 403 });
});

test("an executor gets the error for a bad request, even after a large body", async () => {
  const [name, data] = [{ id: newId(), part: "a" }, Buffer.alloc(PART_BYTES)];
  const invalid = { status: 400, code: "BLOB_INVALID" };
  expect(await red.executor("PUT", { ...name, part: "a/b" }, data)).toMatchObject(invalid);
  expect(await red.executor("PUT", { ...name, token: "" }, data)).toMatchObject({ status: 401 });
  const chunked = { "Transfer-Encoding": "chunked" };
  expect(await red.executor("PUT", name, data, chunked)).toMatchObject(invalid);
  expect(await red.executor("DELETE", name)).toMatchObject({ status: 405 });
  for (const length of [PART_BYTES + 1, 3 * PART_BYTES]) {
    const refused = await red.executor("PUT", name, Buffer.alloc(length));
    expect(refused).toMatchObject({ status: 413, code: "BODY_TOO_LARGE" });
  }
  expect(await red.user("GET", name)).toMatchObject({ status: 404, code: "BLOB_NOT_FOUND" });
});

test("an executor's uploads stop at the team's limit, until the team deletes them", async () => {
  const [id, data] = [newId(), Buffer.alloc(PART_BYTES)];
  const codes = new Set();
  for (let part = 0; part < 28; part++)
    codes.add((await blue.executor("PUT", { id, part }, data)).code);
  expect([...codes]).toEqual([undefined, "UPLOAD_LIMIT_REACHED"]);
  await blue.user("DELETE", { id });
  expect(await blue.executor("PUT", { id, part: "a" }, data)).toMatchObject({ status: 200 });
}, 60_000);

test("an executor whose tasks have ended has no role", async () => {
  await blue.scheduler.kill("t");
  await blue.reach("TASK_KILLED");
  const refused = await blue.executor("GET", { id: newId(), part: "a" });
  expect(refused).toMatchObject({ status: 403, code: "NO_LIVE_TASK" });
});
