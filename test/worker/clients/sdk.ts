/** The SDK on the real edge and the real master, whose sentences and streams no stand-in has. */
import { reset, runInDurableObject } from "cloudflare:test";
import { exports } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import { store } from "../../../worker/objects/master-object.ts";
import type { StreamId } from "../../../worker/protocol/ids.ts";
import {
  inProcessTransport,
  longLived,
  type RequestHandler,
  Scheduler,
  type SchedulerEvent,
  type SchedulerOptions,
} from "../../../worker/sdk/index.ts";
import { masterStub, scalar, sleep, TestAgent } from "../cluster.ts";
import { failNextTransaction } from "../store-faults.ts";

const controllers: AbortController[] = [];
afterEach(async () => {
  for (const controller of controllers.splice(0)) controller.abort();
  await reset();
});

const edge: RequestHandler = (request) => exports.default.fetch(request);
const framework = longLived({ user: "", name: "sdk", roles: ["web"] });

const capabilities = ["MULTI_ROLE", "RESOURCE_PROVIDER", "AGENT_OPERATION_FEEDBACK"];

/** The master's memory is dropped and read again: every stream ends. */
async function restartMaster(): Promise<void> {
  await runInDurableObject(masterStub(), (object) => {
    failNextTransaction(object[store]);
  });
  const headers = { "Content-Type": "application/json" };
  const body = JSON.stringify([{ role: "nobody", weight: 2 }]);
  await edge(new Request("http://master/weights", { method: "PUT", headers, body }));
}

/** A scheduler whose events a test waits for, one type at a time. */
class Subscribed {
  readonly scheduler: Scheduler;
  readonly events: SchedulerEvent[] = [];
  readonly end: Promise<unknown>;
  /** What the author does with each event. */
  onEvent: (event: SchedulerEvent) => Promise<void> = async () => {};

  constructor(options: Partial<SchedulerOptions> = {}, handler = edge) {
    this.scheduler = new Scheduler({
      master: "http://master",
      framework,
      transport: inProcessTransport(handler),
      backOff: { initialMs: 10, maxMs: 50 },
      reconcileBackOff: { initialMs: 50, maxMs: 50 },
      ...options,
    });
    const controller = new AbortController();
    controllers.push(controller);
    this.end = this.scheduler
      .run(new Proxy({}, { get: () => (event: SchedulerEvent) => this.#heard(event) }), {
        signal: controller.signal,
      })
      .then(
        () => undefined,
        (error: unknown) => error,
      );
  }

  async #heard(event: SchedulerEvent): Promise<void> {
    this.events.push(event);
    await this.onEvent(event);
  }

  /** The `count`th event of the type, which may have come before. */
  async seen(type: SchedulerEvent["type"], count = 1): Promise<SchedulerEvent> {
    for (let waited = 0; waited < 20_000; waited += 10) {
      const found = this.events.filter((event) => event.type === type)[count - 1];
      if (found !== undefined) return found;
      await Promise.race([sleep(10), this.end]);
    }
    throw new Error(`no ${type} among ${this.events.map((event) => event.type)}`);
  }
}

async function firstOffer(framework: Subscribed) {
  const event = await framework.seen("OFFERS");
  const offer = event.type === "OFFERS" ? event.offers[0] : undefined;
  if (offer === undefined) throw new Error("an offer is expected");
  return offer;
}

const task = { name: "t", task_id: { value: "t" }, command: { value: "true" } };

test("a scheduler goes on when the master restarts while its calls and acknowledgements are under way", async () => {
  let holdsAcknowledgements = false;
  let release = (): void => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const ours = new Subscribed({}, async (request) => {
    const text = await request.clone().text();
    if (holdsAcknowledgements && text.includes('"ACKNOWLEDGE"')) await released;
    return edge(request);
  });
  const agent = await TestAgent.register({ capabilities });
  const offer = await firstOffer(ours);
  await ours.scheduler.launch(offer, [{ ...task, resources: [scalar("cpus", 1)] } as never]);
  const [run] = await agent.commands();
  holdsAcknowledgements = true;
  const reported = { state: "TASK_RUNNING", run: run?.number ?? 0 };
  await agent.reportState(ours.scheduler.frameworkId ?? "", "t", reported);
  await ours.seen("UPDATE");
  await restartMaster();
  await ours.seen("SUBSCRIBED", 2);
  // They name the stream of before.
  release();
  await ours.scheduler.kill({ task_id: { value: "t" } });
  await ours.scheduler.revive();
  await sleep(50);
  expect(await Promise.race([ours.end, sleep(50)])).toBeUndefined();
  expect(ours.scheduler.subscribed).toBe(true);
});

test("a call that names a stream which another has replaced is repeated on the live one", async () => {
  const stale: string[] = [];
  const ours = new Subscribed({}, async (request) => {
    const first = stale[0];
    const isKill = (await request.clone().text()).includes('"KILL"');
    if (!isKill || first === undefined) return edge(request);
    stale.pop();
    const headers = new Headers(request.headers);
    headers.set("Mesos-Stream-Id", first);
    return edge(new Request(request, { headers }));
  });
  await ours.seen("SUBSCRIBED");
  stale.push("another stream");
  await ours.scheduler.kill({ task_id: { value: "nobody" } });
  expect(stale).toEqual([]);
  expect(await ours.seen("UPDATE")).toMatchObject({ status: { state: "TASK_UNKNOWN" } });
});

test("a SUBSCRIBE that a proxy sends twice is not another instance", async () => {
  let isFirst = true;
  const options = { framework: { ...framework, id: { value: "twice" } } };
  const ours = new Subscribed(options, async (request) => {
    if (!isFirst) return edge(request);
    isFirst = false;
    const copy = request.clone();
    const response = await edge(request);
    setTimeout(async () => {
      // The client never reads this answer, and the front door says so.
      const second = await edge(copy);
      await masterStub().hungUp(second.headers.get("Mesos-Stream-Id") as StreamId);
    }, 50);
    return response;
  });
  await ours.seen("SUBSCRIBED", 2);
  expect(await ours.seen("DISCONNECTED")).toMatchObject({ error: { code: "FAILED_OVER" } });
  expect(ours.scheduler.subscribed).toBe(true);
});

test("a scheduler that another instance has replaced gives way", async () => {
  const options = { framework: { ...framework, id: { value: "ours" } } };
  const first = new Subscribed(options);
  await first.seen("SUBSCRIBED");
  const second = new Subscribed(options, async (request) => {
    // The claim cannot be checked, so it is accepted.
    const isQuestion = (await request.clone().text()).includes("GET_FRAMEWORKS");
    return isQuestion ? new Response(null, { status: 403 }) : edge(request);
  });
  await second.seen("SUBSCRIBED");
  const third = new Subscribed(options);
  await third.seen("SUBSCRIBED");
  expect(await second.end).toMatchObject({ code: "FAILED_OVER" });
  expect(third.scheduler.subscribed).toBe(true);
});

test("offer constraints hold over a lost stream, until others are given", async () => {
  const constraint = (value: string) => ({
    role_constraints: {
      web: {
        groups: [
          {
            attribute_constraints: [
              {
                selector: { pseudoattribute_type: "HOSTNAME" as const },
                predicate: { text_equals: { value } },
              },
            ],
          },
        ],
      },
    },
  });
  const ours = new Subscribed({ offerConstraints: constraint("elsewhere") });
  await ours.seen("SUBSCRIBED");
  await TestAgent.register({ capabilities });
  await restartMaster();
  await ours.seen("SUBSCRIBED", 2);
  await sleep(100);
  expect(ours.events.some(({ type }) => type === "OFFERS")).toBe(false);
  await ours.scheduler.updateFramework(framework, { offerConstraints: constraint("host") });
  await ours.seen("OFFERS");
});

test("the end of an operation is acknowledged when the author has dealt with it", async () => {
  const ours = new Subscribed();
  const agent = await TestAgent.register({ capabilities });
  const offer = await firstOffer(ours);
  const resources = [
    { ...scalar("mem", 64), reservations: [{ type: "DYNAMIC" as const, role: "web" }] },
  ] as never;
  const operation = { type: "RESERVE" as const, id: { value: "op" }, reserve: { resources } };
  await ours.scheduler.accept({ offer_ids: [offer.id], operations: [operation] });
  await agent.commands();
  void agent.poll();
  expect(await ours.seen("UPDATE_OPERATION_STATUS")).toMatchObject({
    status: { operation_id: { value: "op" }, state: "OPERATION_FINISHED" },
  });
  const pending = async (): Promise<number> => {
    const body = JSON.stringify({ type: "GET_OPERATIONS" });
    const headers = { "Content-Type": "application/json" };
    const request = new Request("http://master/api/v1", { method: "POST", headers, body });
    const answer = await (await edge(request)).json<{ get_operations?: { operations?: [] } }>();
    return answer.get_operations?.operations?.length ?? 0;
  };
  for (let waited = 0; waited < 5_000 && (await pending()) > 0; waited += 20) await sleep(20);
  expect(await pending()).toBe(0);
});

test.each([
  ["no role", {}, "*"],
  ["one role", { role: "web" }, "web"],
  // Without MULTI_ROLE, an offer does not name its role.
  ["its own capabilities", { role: "web", capabilities: [{ type: "GPU_RESOURCES" }] }, undefined],
] as const)("a long-lived framework with %s gets offers", async (_, info, role) => {
  const ours = new Subscribed({ framework: longLived({ user: "", name: "sdk", ...info }) });
  await TestAgent.register({ capabilities });
  const offer = await firstOffer(ours);
  expect(offer.allocation_info?.role).toBe(role);
});
