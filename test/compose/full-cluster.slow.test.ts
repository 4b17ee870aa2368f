/** Deploys a Compose project on real processes, while busy batch tasks have all other CPUs. */
import { mkdirSync, writeFileSync } from "node:fs";
import { describe, expect, onTestFinished, test } from "vitest";
import { stored } from "../compat/release-files.ts";
import { newFolder, ROOT } from "../e2e/harness.ts";
import { TestBed } from "../network/bed.ts";
import { QUEUE_NAME, startQueue } from "../support/endless-queue.ts";
import { requirement } from "../support/require.ts";
import { startDocker } from "./laptop.ts";

const NEEDS = (["test-bed", "docker", "compose", "nftables"] as const).map(requirement);
const title = NEEDS.reduce((text, need) => need.title(text), "a project on a full cluster");

/** The three machines have room for the web server and five of these. */
const QUEUE = { kind: "runs", role: "lab", cpus: 0.1, command: "while :; do :; done" } as const;
const DOCKERFILE = `FROM scratch
COPY busybox /bin/
RUN ["/bin/busybox", "--install", "-s", "/bin"]`;
const PROJECT = `name: shop
x-rimrock: {cpus: 0.1, constraints: [[hostname, IS, node1]]}
services:
  migrate:
    build: .
    command: [sh, -c, "sleep 10; echo $VERSION >/data/schema"]
    volumes: [data:/data]
  web:
    build: .
    command: [sh, -c, "sleep 10; echo v$VERSION on $$(cat /data/schema) >/index.html; exec httpd -f -p 8000"]
    stop_signal: SIGKILL
    volumes: ["data:/data:ro"]
    expose: [8000]
    healthcheck: {test: wget -qO- 127.0.0.1:8000, interval: 1s, start_period: 1m}
    depends_on: {migrate: {condition: service_completed_successfully}}
    x-rimrock: {hosts: [shop.test]}
volumes: {data: }`;

function releasedRoot(): string {
  const root = newFolder("/var/lib");
  mkdirSync(`${root}/agent/bin`, { recursive: true });
  writeFileSync(`${root}/agent/bin/rimrock-agent.mjs`, stored("bbeb228f-agent.mjs"));
  return root;
}

describe.skipIf(NEEDS.some(({ missing }) => missing))(title, { timeout: 600_000 }, () => {
  test.each([
    ["today's agents", () => ROOT],
    ["agents of 0.3.0", releasedRoot],
  ])("with %s, an update and a rollback lose no request and no batch task", async (_, rootOf) => {
    const bed = new TestBed({
      agentRoot: rootOf(),
      // Images cannot be mounted on the overlay that a machine has by default.
      reboots: true,
      agentFlags: () => ["--router", "0.0.0.0:8080"],
      resources: "cpus:0.2;mem:4096;disk:4096",
    });
    onTestFinished(() => bed.close());
    await bed.open();
    await startDocker(bed.control);
    await bed.sh("iptables -P FORWARD ACCEPT; mkdir -p /srv/shop; cp $(which busybox) /srv/shop");
    bed.control.write("/srv/shop/Dockerfile", DOCKERFILE);
    bed.control.write("/srv/shop/compose.yaml", PROJECT);
    const apply = (version: number) =>
      bed.sh(`VERSION=${version} rimrock apply -f /srv/shop --timeout 3m`);
    const request = `curl -sS -m 10 -H 'Host: shop.test' ${bed.nodes[0].address}:8080 2>&1 || true`;
    const batch = async () => {
      const { tasks } = await bed.operator.records.search("tasks", {});
      return tasks
        .flatMap(({ id, state }) => (id.startsWith(QUEUE_NAME) ? `${id} ${state}` : []))
        .sort();
    };
    /** Repeats the script until the change has ended, and returns its output. */
    const during = async (change: Promise<unknown>, script: string) => {
      let [output, isDone] = ["", false];
      void Promise.allSettled([change]).then(() => {
        isDone = true;
      });
      while (!isDone) output += `${await bed.sh(script)}\n`;
      await change;
      return output;
    };
    await apply(1);
    await startQueue(bed, QUEUE);
    const before = await bed.eventually("the cluster is full", async () => {
      const tasks = await batch();
      return tasks.filter((it) => /running$/i.test(it)).length === 5 && tasks;
    });

    const why = "rimrock why /shop/migrate; rimrock why /shop/web; sleep 0.5";
    const update = during(apply(2), why);
    const rollback = update.then(() =>
      during(bed.sh("rimrock service rollback /shop/web --timeout 3m"), why),
    );
    const output = await during(rollback, `for _ in $(seq 20); do ${request}; sleep 0.05; done`);

    const responses = output.trim().split("\n");
    expect([...new Set(responses)]).toEqual(["v1 on 1", "v2 on 2", "v1 on 2"]);
    expect(await batch()).toEqual(before);
    expect(await update).toContain("borrows the CPUs of instance");
    expect(await rollback).toContain("borrows the CPUs of instance");
    expect(await update).toContain("borrows the CPUs of /shop/web");
  });
});
