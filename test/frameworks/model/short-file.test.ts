/** A stored definition is shown as a short file, which means the same when it is applied. */

import { expect, test, vi } from "vitest";
import { parseJob } from "../../../worker/frameworks/jobs/model/definition.ts";
import { shortFile as shortJob } from "../../../worker/frameworks/jobs/model/short-file.ts";
import { changeFile } from "../../../worker/frameworks/services/model/changes.ts";
import { servicePortsOf } from "../../../worker/frameworks/services/model/service-ports.ts";
import { shortFile } from "../../../worker/frameworks/services/model/short-file.ts";
import { changedTree } from "../../../worker/frameworks/services/model/tree.ts";
import { shorten } from "../../../worker/frameworks/task/shorten.ts";
import { kindOfDefinition } from "../../../worker/protocol/definition-kind.ts";
import { parseYaml } from "../../../worker/sdk/definition-yaml.ts";
import { yamlOf } from "../../../worker/sdk/write-yaml.ts";
import { runsAllCases } from "../../support/repetitions.ts";
import { demandsCoverage, fc, searched } from "../../support/search.ts";
import { accepted, marathon, read, rimrock, treeOf } from "./definitions.ts";
import { mutants } from "./mutants.ts";
import { SAMPLES } from "./samples.ts";

const NOW_MS = Date.parse("2026-01-01T00:00:00Z");
const some = (fields) => fc.record(fields, { requiredKeys: [] });
const listOf = (...items) => fc.shuffledSubarray(items, { maxLength: Math.min(3, items.length) });
const text = fc.oneof(fc.constantFrom("1.10", "yes", "null", "a: b", " a\n\n b\n"), fc.string());

const taskFields = {
  image: fc.constantFrom("nginx:1", "ghcr.io/a/b"),
  command: fc.oneof(text, fc.array(text, { maxLength: 3 })),
  cpus: fc.constantFrom(0.1, 1, 2),
  mem: fc.constantFrom(128, "256M", "2G", 100.5),
  env: fc.dictionary(fc.constantFrom("A", "B"), fc.oneof(text, fc.constant({ secret: "db:key" }))),
  ports: listOf("http", "dns/udp", 80, "53/udp", "31080:8080", { name: "web", port: 81 }),
  files: listOf({ name: "a.conf", base64: "YQ==" }, { name: "run", base64: "", executable: true }),
  role: fc.constantFrom("*", "web", "marathon"),
  constraints: fc.constant([["rack", "IS", "a"]]),
};
const MOUNTS = ["/srv/a:/a", "/srv/b:/b:ro", { secret: "db", path: "key" }];
const shortServices = some({
  ...taskFields,
  instances: fc.constantFrom(0, 1, 3),
  volumes: listOf(
    ...MOUNTS,
    { name: "data", size: "1G", path: "/data" },
    { name: "log", size: 10 },
    { shared: "uploads", path: "/up", mode: "RO" },
  ),
  networks: fc.constantFrom([{ mode: "host" }], [{ mode: "container", name: "lan" }]),
  healthChecks: listOf({ path: "/" }, { protocol: "TCP", intervalSeconds: 2 }),
  rimrock: some({ canaries: fc.nat(1), drainSeconds: fc.nat(2), set: fc.constant({}) }),
}).map((fields) => ({ name: "shop/web", ...fields }));
const shortJobs = some({
  ...taskFields,
  volumes: listOf(...MOUNTS),
  schedule: fc.constantFrom("0 2 * * *", { cron: "0 2 * * *", zone: "Asia/Tokyo" }, "R//PT1H"),
  retries: fc.nat(3),
}).map((fields) => ({ name: "report", ...fields }));

async function throughYaml(file: object, kind: string): Promise<unknown> {
  const [parsed] = (await parseYaml(yamlOf(file))).value;
  expect(kindOfDefinition(parsed)).toBe(kind);
  return parsed;
}

function readingWith(specs) {
  const ports = new Set(specs.flatMap(servicePortsOf));
  const change = { specs, groups: [], removedSpecs: [], removedGroups: [] };
  return rimrock({ ...changedTree(rimrock().tree, change), hasServicePort: (it) => ports.has(it) });
}

/** On its own cluster nothing changes, and on another only the numbers of service ports may. */
async function expectRoundTrip(specs): Promise<void> {
  const reading = readingWith(specs);
  const unnumbered = (it) => JSON.parse(JSON.stringify(it).replace(/ort":1\d{4}\b/g, 'ort":0'));
  for (const spec of specs) {
    const file = await throughYaml(shortFile(spec, reading), "service");
    expect(read(file, reading)).toEqual(spec);
    expect(unnumbered(read(file, rimrock()))).toEqual(unnumbered(spec));
  }
}

test("each sample is unchanged by applying what is shown", async () => {
  for (const reading of [marathon(), rimrock()])
    await expectRoundTrip(accepted(changeFile(SAMPLES, reading)).specs);
});

if (runsAllCases)
  test("a random service is unchanged by applying what is shown", async () => {
    let valid = 0;
    const files = fc.oneof(
      fc.tuple(mutants, fc.constantFrom(marathon(), rimrock())),
      fc.tuple(shortServices, fc.constant(rimrock())),
    );
    const property = fc.asyncProperty(files, async ([file, reading]) => {
      const changed = changeFile(file, reading);
      valid += Number(changed.ok);
      if (changed.ok) await expectRoundTrip(changed.value.specs);
    });
    await fc.assert(property, { numRuns: searched(200) });
    if (demandsCoverage) expect(valid).toBeGreaterThan(30);
  });

if (runsAllCases)
  test("a random job is unchanged by saving what is shown, whoever saves it", async () => {
    let valid = 0;
    const property = fc.asyncProperty(
      shortJobs,
      fc.constantFrom("*", "web"),
      async (given, role) => {
        const job = parseJob({ role: "*", ...given }, NOW_MS);
        valid += Number(job.ok);
        if (!job.ok) return;
        const file = await throughYaml(shortJob(job.value, NOW_MS, role), "job");
        for (const saver of ["*", role])
          expect(parseJob({ role: saver, ...file }, NOW_MS + 60_000, job.value)).toEqual(job);
      },
    );
    await fc.assert(property, { numRuns: searched(100) });
    if (demandsCoverage) expect(valid).toBeGreaterThan(20);
  });

test.for([
  { kind: "service", name: "worker", command: "./work" },
  { kind: "service", name: "web", image: "nginx:1", ports: [80, "31053:53/udp"], mem: "1G" },
  { name: "api", image: "api:2", command: ["api", "-v"], instances: 3 },
  {
    name: "/shop/web",
    command: "./serve",
    ports: ["http"],
    env: { MODE: "fast", KEY: { secret: "db" } },
    healthChecks: [{ path: "/health", intervalSeconds: 5 }],
    files: [{ name: "a.conf", base64: "YQ==" }],
  },
  {
    kind: "service",
    name: "db",
    image: "postgres:16",
    volumes: [{ name: "data", size: "10G", path: "/var/lib/postgresql/data" }, "/srv/a:/a:ro"],
  },
])("the service $name is shown as it was written", (file) => {
  const tree = treeOf(file);
  const id = file.name.replace(/^\/?/, "/");
  expect(shortFile(tree.spec(id), rimrock(tree))).toEqual(file);
});

test("a job is shown as it was written", () => {
  const file = { name: "report", schedule: "0 2 * * *", image: "a:1", command: "x", mem: "64M" };
  expect(shortJob(parseJob({ role: "*", ...file }, NOW_MS).value, NOW_MS, "*")).toEqual(file);
});

test("a service port is shown if a load balancer's labels need it, or the user chose it", () => {
  const shown = (port, labels = {}) => {
    const tree = treeOf({ id: "a", cmd: "x", portDefinitions: [{ port }], labels });
    return JSON.stringify(shortFile(tree.spec("/a"), rimrock(tree)));
  };
  expect(shown(0)).not.toContain("10000");
  expect(shown(8080)).toContain("8080");
  expect(shown(10_500, { HAPROXY_GROUP: "external" })).toContain("10500");
});

test("a huge definition is read only a few times", () => {
  const long = Object.fromEntries(Array.from({ length: 20_000 }, (_, at) => [`field${at}`, at]));
  const read = vi.fn((file) => file);
  expect(shorten(long, { kind: "service", read, toShort: [], toText: [] })).toMatchObject(long);
  expect(read.mock.calls.length).toBeLessThan(10);
});
