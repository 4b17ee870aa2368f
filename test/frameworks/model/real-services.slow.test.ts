/** Real programs as services, on `rimrock start`. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { Operator, type ServiceFile } from "../../../worker/sdk/index.ts";
import {
  endEverything,
  freePort,
  newFolder,
  startAgent,
  startCluster,
  startProcess,
  succeed,
  type TestCluster,
  until,
} from "../../e2e/harness.ts";
import { requirement } from "../../support/require.ts";

const [redis, cgroups] = [requirement("redis"), requirement("cgroups")];
const resources = { cpus: 0.1, mem: 32 };
let cluster: TestCluster;
let operator: Operator;

beforeAll(async () => {
  cluster = await startCluster({ args: ["--cpus", "2"] });
  operator = new Operator({ master: cluster.url });
}, 60_000);
afterAll(endEverything);

function reaches(id: string, state: string) {
  let why: string | undefined;
  const look = async () => {
    const service = await operator.services.get(id);
    why = service.why;
    return service.state === state && service;
  };
  return until(look, { what: () => `${id} is ${state}: ${why}`, withinMs: 40_000 });
}

function deploy(file: ServiceFile) {
  return operator.services.deploy(file, { anyway: true });
}

test.skipIf(redis.missing)(
  redis.title("Redis comes back on its data after it dies with its agent"),
  async () => {
    const socket = `${newFolder()}/socket`;
    const ask = (...words: string[]) => startProcess("redis-cli", ["-s", socket, ...words]);
    await deploy({
      id: "redis",
      ...resources,
      cmd: `exec redis-server --port 0 --unixsocket ${socket} --dir data --appendonly yes`,
      healthChecks: [{ protocol: "COMMAND", command: { value: `redis-cli -s ${socket} get a` } }],
      container: {
        type: "MESOS",
        volumes: [{ containerPath: "data", mode: "RW", persistent: { size: 10 } }],
      },
      backoffSeconds: 0.1,
    });
    const before = await reaches("redis", "running");
    await succeed(ask("set", "answer", "42"));
    process.kill(
      await until(() => cluster.pidOf("agent-1"), { what: () => "the agent runs" }),
      "SIGKILL",
    );
    await succeed(ask("shutdown"));

    const hasAnswer = async () => {
      const { ended, out } = ask("get", "answer");
      return (await ended) === 0 && out.includes("42");
    };
    await until(hasAnswer, { what: () => "Redis has its data", withinMs: 40_000 });
    const after = await reaches("redis", "running");
    expect(after.instances).toMatchObject([{ volumes: before.instances[0]?.volumes }]);
  },
  120_000,
);

test("the containers of a pod share its volumes, also without isolation", async () => {
  const volumeMounts = [
    { name: "shared", mountPath: "deep/shared" },
    { name: "kept", mountPath: "kept" },
  ];
  const shell = (line: string) => ({ command: { shell: line } });
  const files = "deep/shared/note kept/note";
  await deploy({
    id: "pair",
    volumes: [{ name: "shared" }, { name: "kept", persistent: { size: 1 } }],
    containers: [
      { name: "writer", resources, volumeMounts, exec: shell(`touch ${files}; exec sleep 600`) },
      {
        name: "reader",
        resources,
        volumeMounts,
        exec: shell("exec sleep 600"),
        healthCheck: { exec: shell(`cat ${files}`) },
      },
    ],
  });
  const { instances } = await reaches("pair", "running");
  expect(instances[0]?.tasks).toMatchObject([{ container: "writer" }, { healthy: true }]);
}, 60_000);

test.skipIf(cgroups.missing)(
  cgroups.title("a service whose image does not exist stops and says so"),
  async () => {
    const options = [
      "--containerizer",
      "cgroups",
      "--docker-registry",
      newFolder(),
      "--attributes",
      "images:yes",
    ];
    startAgent(cluster.url, newFolder(), [...options, "--port", String(await freePort())]);
    await deploy({
      id: "missing",
      ...resources,
      container: { type: "MESOS", docker: { image: "nothing:1" } },
      constraints: [["images", "IS", "yes"]],
      backoffSeconds: 0.1,
      rimrock: { crashLimit: 2 },
    });
    const { why } = await reaches("missing", "stopped");
    expect(why).toMatch(/2 failures.*The image 'nothing:1' cannot be used/);
  },
  60_000,
);
