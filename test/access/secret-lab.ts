/** A closed deployment with agents and frameworks that speak HTTP, for tests of secrets. */
import { expect } from "vitest";
import type { MasterSettings } from "../../worker/core/state/settings.ts";
import { RecordDecoder } from "../../worker/protocol/wire/record-io.ts";
import { defined } from "../../worker/std/assert.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { Machine } from "./machine.ts";

export const base64 = (text: string) => Buffer.from(text).toString("base64");
export const reference = (name: string) => ({ type: "REFERENCE", reference: { name } });
const resources = (cpus: number) =>
  Object.entries({ cpus, mem: cpus * 64, disk: cpus }).map(([name, value]) => ({
    name,
    type: "SCALAR" as const,
    scalar: { value },
  }));

export function commandWith(secret: unknown) {
  return { value: "true", environment: { variables: [{ name: "A", type: "SECRET", secret }] } };
}

/** The parts of a task that hold `secret`, one for each place where it can be. */
export function placesOf(secret: object) {
  const command = commandWith(secret);
  const volumes = [{ mode: "RO", container_path: "key", source: { type: "SECRET", secret } }];
  const image = { type: "DOCKER", docker: { name: "app", config: secret } };
  return [
    { command },
    { check: { type: "COMMAND", command: { command } } },
    { health_check: { type: "COMMAND", command } },
    { rimrock: { health_checks: [{ type: "COMMAND", command }] } },
    { container: { type: "MESOS", volumes } },
    { container: { type: "MESOS", mesos: { image } } },
    {
      command: null,
      executor: {
        executor_id: { value: "e" },
        command,
        container: { type: "MESOS", volumes, mesos: { image } },
      },
    },
  ];
}

/** Has the secret `db`, and one agent. */
export async function secretLab(settings: Partial<MasterSettings> = {}, registration = {}) {
  const site = await TestDeployment.start(settings);
  const put = (name: string, body: object) =>
    site.json(`/secrets/${encodeURIComponent(name)}`, { method: "PUT", body });
  await put("db", { value: base64("swordfish") });
  return { site, put, agent: await addAgent(site, registration) };
}

export async function addAgent(site: TestDeployment, more = {}) {
  const machine = new Machine(site, (await site.token({ kind: "join" })).token);
  expect(
    await machine.register({
      agent_info: { hostname: machine.hostname, resources: resources(100) },
      resolves_secrets: true,
      mounts_shared_volumes: true,
      runs_several_checks: true,
      platform: "linux/amd64",
      runs_launcher: true,
      sends_signals: true,
      runs_projects: true,
      features: ["seeds_once"],
      ...more,
    }),
  ).toBe("ok");
  const { token: as = "", sender } = machine;
  /** The values by name. */
  const fetch = async (framework_id: object, names: string[]) => {
    const { secrets = [] } = await site.json("/agent-link/v1/secrets", {
      as,
      body: { ...sender, framework_id, names },
    });
    return Object.fromEntries(
      secrets.map(({ name, value }: Record<string, string>) => [name, value && atob(value)]),
    );
  };
  return { as, sender, keyId: machine.keyId, fetch };
}

/** Collects the events of a stream. */
export function eventsOf(answer: Response) {
  const events: ReturnType<typeof JSON.parse>[] = [];
  const decoder = new RecordDecoder(1_000_000);
  const write = (piece: Uint8Array): void => {
    for (const record of decoder.push(piece).records)
      events.push(JSON.parse(Buffer.from(record).toString()));
  };
  void answer.body?.pipeTo(new WritableStream({ write })).catch(() => {});
  return events;
}

export async function addFramework(site: TestDeployment, as: string | undefined, info = {}) {
  const framework_info = { user: "u", name: "n", ...info };
  const answer = await site.request("/api/v1/scheduler", {
    as,
    body: { type: "SUBSCRIBE", subscribe: { framework_info } },
  });
  const streamId = defined(answer.headers.get("Mesos-Stream-Id") ?? undefined, "it has subscribed");
  const events = eventsOf(answer);
  const { tables } = site.plane().state;
  const id = { value: tables.stream.get(streamId)?.frameworkId };
  const send = (call: object) =>
    site.json("/api/v1/scheduler", {
      as,
      headers: { "Mesos-Stream-Id": streamId },
      body: { framework_id: id, ...call },
    });
  let count = 0;
  /** Launches a task, in a group if there is an `executor`. Returns its refusal, or "launched". */
  const launch = async (parts: object, executor?: object): Promise<string> => {
    await site.clock.runUntil(site.clock.nowMs + 1_000);
    const offer = defined(tables.offer.rows()[0], "there is an offer");
    const task_id = { value: `t${++count}` };
    const task = {
      name: "t",
      task_id,
      agent_id: { value: offer.agentId },
      resources: resources(1),
      command: { value: "true" },
      ...parts,
    };
    const common = {
      executor_id: { value: `g${count}` },
      framework_id: id,
      resources: resources(1),
    };
    const operation = executor
      ? {
          type: "LAUNCH_GROUP",
          launch_group: { executor: { ...common, ...executor }, task_group: { tasks: [task] } },
        }
      : { type: "LAUNCH", launch: { task_infos: [task] } };
    await send({
      type: "ACCEPT",
      accept: {
        offer_ids: [{ value: offer.id }],
        operations: [operation],
        filters: { refuse_seconds: 0 },
      },
    });
    if (tables.task.has(`${id.value}/${task_id.value}`)) return "launched";
    for (;;) {
      const status = events.find(({ update }) => update?.status.task_id.value === task_id.value)
        ?.update.status;
      if (status !== undefined) return `${status.state}: ${status.message}`;
      await site.settle(undefined);
    }
  };
  return { id, streamId, events, send, launch };
}
