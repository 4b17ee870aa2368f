/** Requests whose work is far more than their size suggests. */
import { expect, test } from "vitest";
import { FULL_PREVIEWS } from "../../../worker/frameworks/jobs/api/save.ts";
import { excessiveWork } from "../../../worker/frameworks/task/request-work.ts";
import { startCluster } from "../support/cluster.ts";
import { times } from "./teams.ts";

const constraints = (at: number) =>
  times(20, (n) => ["hostname", "LIKE", `(a|b){${100 + n}}${at}`]);
const pod = (at: number, containers: number, variables: number) => ({
  id: `/p${at}`,
  environment: Object.fromEntries(times(variables, (n) => [`V${n}`, "x"])),
  containers: times(containers, (n) => ({ name: `c${n}` })),
});
const apps = times(500, (at) => ({ id: `/a${at}`, cmd: "./x", constraints: constraints(at) }));
const jobs = times(500, (at) => ({ name: `j${at}`, cmd: "./x", constraints: constraints(at) }));

test.each([
  ["POST", "/services?plan=true", apps, "10,000 regular expressions"],
  ["PUT", "/v2/apps", apps, "10,000 regular expressions"],
  ["POST", "/jobs?plan=true", jobs, "10,000 regular expressions"],
  ["POST", "/services", times(60, (at) => pod(at, 64, 300)), "60 pods"],
])("%s %s refuses what would take long to check", async (method, path, body, cause) => {
  const { status, text } = await (await startCluster()).request(method, path, body);
  expect([status, text]).toEqual([413, expect.stringContaining(`Validating ${cause}`)]);
});

test.each([
  ["values", `[${"{},".repeat(500_000)}{}]`],
  ["nesting", "[".repeat(100_000) + "]".repeat(100_000)],
])("Marathon's API bounds the %s of a body before it parses it", async (_, body) => {
  expect((await (await startCluster()).request("PUT", "/v2/apps", body)).status).toBe(413);
});

test("any one definition, and large ordinary requests, are within the bound", () => {
  const hosts = (at: number) => [
    ["hostname", "LIKE", `(web|db)-${at % 500}[0-9]+\\.example\\.com`],
  ];
  const documents = [
    times(10_000, (at) => ({ constraints: hosts(at) })),
    times(2_000, (at) => pod(at, 3, 20)),
    pod(0, 64, 20_000),
    { constraints: times(100, (at) => ["hostname", "LIKE", `x{990}y{990}${at}`]) },
  ];
  expect(documents.map(excessiveWork)).toEqual(documents.map(() => undefined));
});

test("only the first jobs of a plan show five times, and all show the next", async () => {
  const cluster = await startCluster({ nowMs: Date.UTC(2026, 0, 1) });
  const rare = times(FULL_PREVIEWS + 1, (at) => ({
    name: `j${at}`,
    cmd: "./x",
    schedule: "0 0 * 2 1#5",
  }));
  const shown = (await cluster.request("POST", "/jobs?plan=true", rare)).json.jobs.slice(-2);
  const years = (next: { time: string }[]) => next.map(({ time }) => time.slice(0, 10));
  expect([years(shown[0].preview.next), years(shown[1].preview.next)]).toEqual([
    ["2044-02-29", "2072-02-29", "2112-02-29", "2140-02-29", "2168-02-29"],
    ["2044-02-29"],
  ]);
});

test("an import of a very long chain of dependencies is refused", async () => {
  const cluster = await startCluster();
  const services = times(3_000, (at) => ({
    id: `/a${at}`,
    cmd: "./x",
    instances: 0,
    dependencies: at ? [`/a${at - 1}`] : [],
  }));
  const { status, text } = await cluster.request("POST", "/services/import", {
    groups: [],
    services,
  });
  expect([status, text]).toEqual([413, expect.stringContaining("dependencies")]);
});
