/** `rimrock port-forward` into CNI networks. The whole cluster runs in a network namespace. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { requirement } from "../../support/require.ts";
import { endEverything, newFolder, ROOT, says, startProcess, succeed } from "../harness.ts";

const NEEDED = ["root", "cgroups", "cni"] as const;
const BOOT = 'mount -t tmpfs none /run; ip link set lo up; exec "$@"';
const RIMROCK = [process.execPath, join(ROOT, "agent/bin/rimrock.mjs")];

const resources = { cpus: 0.1, mem: 64 };
const networks = [{ mode: "container/bridge" }];
const greet = (word: string, port: number) => `busybox nc -ll -p ${port} -e echo ${word}`;
const app = {
  id: "/app",
  cmd: `echo private >index.html; busybox httpd -p 127.0.0.1:6060; exec ${greet("app", 80)}`,
  ...resources,
  networks,
  container: { type: "MESOS", portMappings: [{ containerPort: 80, hostPort: 0, name: "main" }] },
  healthChecks: [{ protocol: "MESOS_TCP", portIndex: 0, intervalSeconds: 1 }],
};
const pod = {
  id: "/pod",
  networks,
  containers: ["a", "b"].map((name, at) => ({
    name,
    resources,
    exec: { command: { shell: greet(name, 81 + at) } },
    endpoints: [{ name, containerPort: 81 + at }],
    healthCheck: { tcp: { endpoint: name }, intervalSeconds: 1 },
  })),
};

afterAll(endEverything);

test.skipIf(NEEDED.some((name) => requirement(name).missing))(
  "a forward reaches any port inside the network of a service, pod or run, and none of the machine",
  async () => {
    const folder = newFolder();
    const start = ["start", "--data", folder, "--agents", "1", "--containerizer", "cgroups"];
    const argv = ["--net", "--mount", "sh", "-ec", BOOT, "sh", ...RIMROCK, ...start];
    const cluster = startProcess("unshare", argv);
    await says(cluster, /Ctrl-C/);
    const inside = (...words: string[]) =>
      startProcess("nsenter", [`--target=${cluster.pid}`, "--net", ...words]);
    const output = async (...words: string[]) => (await succeed(inside(...words))).out;
    const deploy = async (definition: object, at: number) => {
      const file = join(folder, `${at}.json`);
      writeFileSync(file, JSON.stringify(definition));
      await output(...RIMROCK, "service", "deploy", file, "--wait");
    };
    const flags = ["--name", "once", "--cpus", "0.1", "--mem", "64", "--network", "bridge"];
    const script = `${greet("run", 83)} & until busybox nc 127.0.0.1 83; do sleep 0.1; done; wait`;
    const run = inside(...RIMROCK, "run", ...flags, "--", "sh", "-c", script);
    await Promise.all([...[app, pod].map(deploy), says(run, /^run$/m)]);
    const toRun = inside(...RIMROCK, "port-forward", "once", "83");
    const toApp = inside(...RIMROCK, "port-forward", "app", "main", "6060", "7000:5050");
    const toPod = inside(...RIMROCK, "port-forward", "pod", "a", "b");
    await Promise.all([says(toApp, /:7000 /), says(toPod, /:82 /), says(toRun, /:83 /)]);

    const greeting = (port: string) => output("busybox", "nc", "127.0.0.1", port);
    expect(await Promise.all(["80", "81", "82"].map(greeting))).toEqual([["app"], ["a"], ["b"]]);
    expect(await greeting("83")).toEqual(["run"]);
    const wget = ["busybox", "wget", "-Y", "off", "-qO-"];
    expect(await output(...wget, "http://127.0.0.1:6060/")).toEqual(["private"]);
    // The machine has the control plane on port 5050.
    expect(await inside(...wget, "http://127.0.0.1:7000/health").ended).toBe(1);
    await says(toApp, /port 5050: nothing is listening/);
    cluster.child.kill("SIGINT");
    await cluster.ended;
  },
  180_000,
);
