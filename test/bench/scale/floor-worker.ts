/**
 * The least that a control plane must do: hold a socket that hibernates for each agent, and pass on
 * one framework's launches, updates and acknowledgements in batches. It checks, decides and stores
 * nothing. It takes the place of worker/index.ts, so it imports none of the sources.
 */
import { DurableObject } from "cloudflare:workers";

const AGENTS_PER_RELAY = 1_000;
/** The longest that the real master and relays let their batches wait. */
const BATCH_MS = 20;
const ACKNOWLEDGEMENTS_MS = 1_000;
const framework = { id: { value: "floor" }, user: "root", name: "floor" };
const resources = [{ name: "cpus", type: "SCALAR", scalar: { value: 1 } }];

const relayOf = (agent: string) => `relay-${1 + Math.floor(Number(agent) / AGENTS_PER_RELAY)}`;

function batched(waitMs: number, send) {
  const items = [];
  return (item) => {
    if (items.push(item) === 1) setTimeout(() => send(items.splice(0)), waitMs);
  };
}

export class MasterObject extends DurableObject {
  #agents = 0;
  #commands = 0;
  #stream;
  readonly #launch = batched(BATCH_MS, (commands) => this.#toRelays(commands));
  readonly #acknowledge = batched(ACKNOWLEDGEMENTS_MS, (commands) => this.#toRelays(commands));

  async register(): Promise<number> {
    // An eviction would lose the count.
    if (this.#agents === 0) setInterval(() => {}, 2 ** 30);
    return this.#agents++;
  }

  async fetch(): Promise<Response> {
    const agents = Array.from({ length: this.#agents }, (_, at) => String(at));
    for (const id of new Set(agents.map(relayOf))) await this.env.RELAY.getByName(id).stayAwake();
    const body = new ReadableStream({ start: (stream) => (this.#stream = stream) });
    const subscribed = { framework_id: framework.id, heartbeat_interval_seconds: 3_600 };
    this.#write([{ type: "SUBSCRIBED", subscribed }, ...agents.map(offerOf)]);
    const type = { "Content-Type": "application/json", "Content-Encoding": "identity" };
    const headers = { ...type, "Mesos-Stream-Id": "floor", "Rimrock-Batch-Calls": "1000" };
    return new Response(body, { headers });
  }

  calls(calls): void {
    for (const { accept, acknowledge } of calls) {
      for (const task of accept?.operations[0].launch.task_infos ?? []) {
        const command = { type: "RUN_TASK", number: ++this.#commands };
        this.#launch([task.agent_id.value, { ...command, run_task: { framework, task } }]);
      }
      if (acknowledge === undefined) continue;
      const { agent_id, task_id, uuid } = acknowledge;
      const named = { framework_id: framework.id, task_id, uuid };
      this.#acknowledge([agent_id.value, { type: "ACKNOWLEDGE", acknowledge: named }]);
    }
  }

  report(statuses): void {
    const ended = statuses.filter(({ state }) => state === "TASK_FINISHED");
    this.#write([
      ...statuses.map((status) => ({ type: "UPDATE", update: { status } })),
      ...ended.map(({ agent_id }) => offerOf(agent_id.value)),
    ]);
  }

  #write(events): void {
    const records = events.map((event) => JSON.stringify(event)).map((t) => `${t.length}\n${t}`);
    this.#stream.enqueue(new TextEncoder().encode(records.join("")));
  }

  #toRelays(commands): void {
    for (const [id, own] of Map.groupBy(commands, ([agent]) => relayOf(agent)))
      void this.env.RELAY.getByName(id).deliver(own);
  }
}

function offerOf(agent: string) {
  const id = { value: agent };
  const offer = { id, framework_id: framework.id, agent_id: id, hostname: agent, resources };
  return { type: "OFFERS", offers: { offers: [offer] } };
}

export class RelayObject extends DurableObject {
  readonly #links = new Map();
  readonly #report = batched(BATCH_MS, async (reports) => {
    await this.env.MASTER.getByName("master").report(reports.flatMap(({ statuses }) => statuses));
    for (const { socket, id } of reports) socket.send(`${id} 200 {}`);
  });

  constructor(ctx, env) {
    super(ctx, env);
    ctx.setWebSocketAutoResponse(new WebSocketRequestResponsePair("ping", "pong"));
  }

  fetch(): Response {
    const { 0: webSocket, 1: socket } = new WebSocketPair();
    this.ctx.acceptWebSocket(socket);
    socket.send('0 200 {"ping_seconds":25,"lifetime_seconds":3600}');
    return new Response(null, { status: 101, webSocket });
  }

  /** From now on the polls are kept in memory alone. */
  stayAwake(): void {
    setInterval(() => {}, 2 ** 30);
    for (const socket of this.ctx.getWebSockets()) {
      const { agent, poll } = socket.deserializeAttachment();
      this.#links.set(agent, { socket, poll, waiting: [] });
    }
  }

  webSocketMessage(socket, frame: string): void {
    for (const [, id, verb, text] of frame.matchAll(/^(\d+) (\w+) (.*)$/gm)) {
      const { agent_id, updates } = JSON.parse(text);
      const link = this.#links.get(agent_id.value);
      if (verb === "report") this.#report({ socket, id, statuses: updates.map((u) => u.status) });
      else if (link === undefined) socket.serializeAttachment({ agent: agent_id.value, poll: id });
      else send(Object.assign(link, { poll: id }));
    }
  }

  deliver(commands): void {
    for (const [agent, command] of commands) this.#links.get(agent).waiting.push(command);
    for (const [agent] of commands) send(this.#links.get(agent));
  }
}

function send(link): void {
  const { socket, poll, waiting } = link;
  if (poll === undefined || waiting.length === 0) return;
  const isPush = waiting.every(({ type }) => type === "ACKNOWLEDGE");
  socket.send(
    `${poll} ${isPush ? "push" : 200} ${JSON.stringify({ commands: waiting.splice(0) })}`,
  );
  if (!isPush) link.poll = undefined;
}

export class DirectoryObject extends DurableObject {}
export class FrameworkObject extends DurableObject {}

async function serveScheduler(request: Request, body: string, master): Promise<Response> {
  if (body.includes('"SUBSCRIBE"')) return await master.fetch(request.url);
  const isBatch = request.headers.has("Message-Content-Type");
  const calls = (isBatch ? body.split(/\d+\n/).slice(1) : [body]).map((text) => JSON.parse(text));
  await master.calls(calls);
  const accepted = { status: 202 };
  return isBatch ? Response.json(calls.map(() => accepted)) : new Response(null, accepted);
}

// biome-ignore lint/style/noDefaultExport: the platform looks for it.
export default {
  async fetch(request: Request, { MASTER, RELAY }): Promise<Response> {
    const relayId = /\/relay\/([^/]+)\/socket$/.exec(request.url)?.[1];
    if (relayId !== undefined) return await RELAY.getByName(relayId).fetch(request);
    const [body, master] = [await request.text(), MASTER.getByName("master")];
    if (request.url.endsWith("/scheduler")) return await serveScheduler(request, body, master);
    if (!request.url.endsWith("/register")) return Response.json({ get_agents: {} });
    const value = String(await master.register());
    return Response.json({ agent_id: { value }, relay_id: relayOf(value), poll_hold_seconds: 25 });
  },
};
