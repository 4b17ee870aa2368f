/** A newcomer needs five words: service, job, run, machine and team. Mesos' words stay out. */
import { expect, test } from "vitest";
import { commands } from "../../../agent/cli/commands/index.ts";
import { expandAliases } from "../../../agent/cli/toolkit/command-line/aliases.ts";
import { parseCommandLine } from "../../../agent/cli/toolkit/command-line/parse.ts";
import { TestCluster } from "../../../agent/testing/index.ts";

const INTERNAL = /\b(?:(?:sub)?roles?|groups?|principals?|claims?|due|holding|marathon|pending)\b/i;

test("the everyday commands use no internal word on a full cluster", async () => {
  const cluster = new TestCluster({ agents: { a: "cpus:4;mem:8192", b: "cpus:4;mem:8192" } });
  const { services, runs, jobs } = cluster.operator;
  cluster.tasks(() => ({ after: "10min" }));
  await cluster.cli("team set lab --limit cpus=1");
  await services.deploy({ name: "shop/web", command: "./serve", cpus: 1 });
  for (const role of ["ml", "lab", "ci"]) {
    await runs.create({ name: `${role}-work`, role, command: "./work", cpus: 1, instances: 200 });
    await cluster.advance("10s");
  }
  await jobs.save({ name: "nightly", schedule: "* * * * *", command: "./sum", cpus: 3 });
  await cluster.advance("12min");
  await services.deploy({ name: "large", command: "./serve", cpus: 4 });
  await cluster.advance("3min");
  const lists = ["service", "job", "runs", "task", "agent", "team"].map((it) => `${it} list`);
  const shows = ["service show large", "job show nightly", "runs show ml-work", "team show ml"];
  const whys = ["large", "nightly", "ml-work", "lab-work", "ci-work"].map((it) => `why ${it}`);
  for (const line of ["status", "runs queue", "agent show a", ...lists, ...shows, ...whys])
    expect(await cluster.cli(line), line).not.toMatch(INTERNAL);
});

test("a service that names no team shows `marathon` only as the default's name", async () => {
  const cluster = new TestCluster({ agents: { a: "cpus:4;mem:8192" } });
  const { services, runs } = cluster.operator;
  const db = {
    name: "db",
    command: "./serve",
    cpus: 1,
    volumes: [{ name: "data", size: "1G", path: "data" }],
  };
  await services.deploy(db);
  await cluster.advance("10s");
  await runs.create({ name: "fill", role: "ml", command: "./work", cpus: 1, instances: 9 });
  await cluster.advance("10s");
  await services.deploy({ ...db, name: "next" });
  await cluster.advance("12min");
  for (const line of ["service show db", "why next", "why fill", "status --all"])
    expect(
      (await cluster.cli(line)).replace(/marathon \(default for services\)/g, ""),
      line,
    ).not.toMatch(INTERNAL);
  expect(await cluster.cli("team list")).toMatch(/^marathon .* default for services$/m);
  expect(await services.get("/db")).toMatchObject({ role: "marathon" });
});

test.each([
  ["run --team lab -- true", "run --role lab -- true"],
  ["service list --project /shop --team lab", "service list --group /shop --role lab"],
  ["secret allow key --user alice", "secret allow key --principal alice"],
])("%s means what the released %s does", (plain, released) => {
  const [ours, theirs] = [plain, released].map((it) =>
    parseCommandLine(it.split(" "), commands, {}),
  );
  expect(ours).toMatchObject({ ok: true });
  expect(ours).toEqual(theirs);
});

test.each(["service", "job", "runs", "secret", "volume", "hook", "machine", "token", "cluster"])(
  "create, add, delete and remove each name a command for %s",
  (noun) => {
    const names = commands.map(({ name }) => name);
    for (const verb of ["create", "add", "delete", "remove"]) {
      const line = expandAliases([noun, verb, "--help"], names);
      expect(parseCommandLine(line, commands, {}), verb).toMatchObject({ value: { kind: "HELP" } });
    }
  },
);
