/** A machine in memory: the agent's production login and transport, without its core. */
import type { KeyStore, MachineKey } from "../../agent/host/link/machine-key.ts";
import { pollTransport } from "../../agent/host/link/poll.ts";
import type { Posted, Poster } from "../../agent/host/link/poster.ts";
import {
  noAnswer,
  OPEN_TIMEOUT_MS,
  type SocketRuntime,
  type Wire,
} from "../../agent/host/link/socket.ts";
import {
  type Dialer,
  type LinkMode,
  SocketTransport,
} from "../../agent/host/link/socket-transport.ts";
import { TokenPoster } from "../../agent/host/link/token-poster.ts";
import type { LinkAnswer, LinkRequest, Transport, Verb } from "../../agent/host/ports.ts";
import { wireIn } from "../../agent/testing/hosts/sockets.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import type { CreateToken } from "../../worker/protocol/rimrock/operator.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { err, ok } from "../../worker/std/result.ts";
import { Secret } from "../../worker/std/secret.ts";
import type { TestDeployment } from "../control-plane/deployment.ts";

export class Machine {
  hostname = "rack1-07";
  attributes: mesos.Attribute[] = [];
  resourceNames = ["cpus", "mem"];
  capabilities: string[] = [];
  prefix = "";
  key: MachineKey | undefined;
  agentId: string | undefined;
  monotonicMs = 0;
  /** The last token that it has sent, and all its requests. */
  token: string | undefined;
  readonly sent: { path: string; body: string }[] = [];
  /** Runs while a request is under way. True loses the answer. */
  fault: (path: string) => boolean | Promise<boolean> = () => false;
  link: LinkMode = "poll";
  /** What lies between the machine and the edge. */
  network: "OPEN" | "DOWN" | "DROPS_UPGRADES" | "DROPS_FRAMES" | "SWALLOWS_101" = "OPEN";
  /** A proxy delays upgrades, or ends connections of some age. Neither end learns of a stall. */
  proxy: {
    delays101Ms?: number;
    cutsSocketsMs?: number;
    stallsSocketsMs?: number;
    cutsPollsMs?: number;
  } = {};
  readonly logged: string[] = [];
  readonly #deployment: TestDeployment;
  #transport: Transport;
  #starts = 0;
  #polls = 0;

  constructor(deployment: TestDeployment, joinToken?: string, facts: Partial<Machine> = {}) {
    Object.assign(this, facts);
    this.#deployment = deployment;
    this.#transport = this.restart(joinToken);
  }

  /** A machine that has joined with a new token, and registered. */
  static async joined(
    deployment: TestDeployment,
    terms: Partial<CreateToken> = {},
    facts: Partial<Machine> = {},
  ) {
    const machine = new Machine(
      deployment,
      (await deployment.token({ kind: "join", ...terms })).token,
      facts,
    );
    const outcome = await machine.register();
    if (outcome !== "ok") throw new Error(outcome);
    return machine;
  }

  get sender() {
    return { agent_id: { value: this.agentId ?? "" }, session_id: `session-${this.#starts}` };
  }

  /** What the default cluster stores of it. */
  get row() {
    return this.#deployment.plane().state.tables.agent.get(this.agentId ?? "");
  }

  get keyId(): string | undefined {
    return this.#deployment.plane().state.index.keysOfAgent(this.agentId ?? "-")[0]?.id;
  }

  restart(joinToken?: string): Transport {
    const keys: KeyStore = {
      read: () => ok(this.key),
      write: (key) => ok(void Object.assign(this, { key })),
    };
    this.#starts++;
    const poster = new TokenPoster({
      poster: { post: (...request) => this.#post(...request), close: () => {} },
      keys,
      joinToken: joinToken === undefined ? undefined : new Secret(joinToken),
      hostname: this.hostname,
      attributes: this.attributes,
      agentId: () => this.agentId,
      monotonicMs: () => this.monotonicMs,
      log: () => {},
    });
    this.#transport = new SocketTransport({
      mode: this.link,
      http: pollTransport(new URL("http://master.example"), poster),
      dialer: {
        dial: (path) => poster.withFreshToken(600_000, ({ token }) => this.#dial(path, token)),
        probe: (path) => poster.post(path, "", { timeoutMs: 600_000 }),
      },
      runtime: this.#runtime(),
    });
    return this.#transport;
  }

  /** Returns "ok", or what the agent would log or do. */
  async register(more: Partial<link.RegisterRequest> = {}): Promise<string> {
    const { hostname, attributes, agentId, sender } = this;
    const resources = this.resourceNames.map(
      (name): mesos.Resource => ({ name, type: "SCALAR", scalar: { value: 64 } }),
    );
    const answer = await this.send("register", {
      protocol_version: 1,
      session_id: sender.session_id,
      agent_info: { hostname, attributes, resources, ...(agentId && { id: sender.agent_id }) },
      ip: "10.0.0.7",
      version: "1.12.0",
      capabilities: this.capabilities.map((type) => ({ type })),
      ...more,
    });
    if (answer.ok) this.agentId = answer.value.agent_id.value;
    return outcomeOf(answer);
  }

  async report(more: Partial<link.ReportRequest> = {}): Promise<string> {
    return outcomeOf(await this.send("report", { ...this.sender, report_number: 1, ...more }));
  }

  poll(acknowledged_command = 0n): Promise<LinkAnswer<"poll">> {
    return this.send("poll", {
      ...this.sender,
      poll_number: ++this.#polls,
      acknowledged_command,
    });
  }

  send<V extends Verb>(verb: V, message: LinkRequest<V>["message"]): Promise<LinkAnswer<V>> {
    const relayId = verb === "register" ? undefined : "relay-1";
    return new Promise((done) =>
      this.#transport.send({ verb, relayId, message, timeoutMs: 600_000 }, done),
    );
  }

  async #post(...[path, body, { token }]: Parameters<Poster["post"]>): ReturnType<Poster["post"]> {
    if (this.network === "DOWN") return noAnswer("ENETUNREACH");
    this.sent.push({ path, body });
    this.token = token?.reveal() ?? this.token;
    const asked = this.#deployment.request(this.prefix + path, { as: token?.reveal(), body });
    const cut = this.#wait(path.endsWith("/poll") ? this.proxy.cutsPollsMs : undefined);
    const [answer, isLost] = await Promise.all([Promise.race([asked, cut]), this.fault(path)]);
    if (isLost || !answer) return err({ code: "UNREACHABLE", errno: "ECONNRESET" });
    return await postedIn(answer);
  }

  async #dial(path: string, token: Secret | undefined): ReturnType<Dialer["dial"]> {
    if (this.network === "DOWN") return noAnswer("ENETUNREACH");
    this.sent.push({ path, body: "" });
    const headers = this.network === "DROPS_UPGRADES" ? undefined : { Upgrade: "websocket" };
    const answer = await this.#deployment.request(this.prefix + path, {
      as: token?.reveal(),
      headers,
    });
    const wire = wireIn(answer);
    if (this.network === "SWALLOWS_101")
      return await this.#wait(OPEN_TIMEOUT_MS).then(() => noAnswer("ETIMEDOUT"));
    if (this.proxy.delays101Ms) await this.#wait(this.proxy.delays101Ms);
    if (wire) return ok(this.#throughProxy(wire));
    const posted = await postedIn(answer);
    return posted.ok ? noAnswer("no upgrade") : posted;
  }

  #throughProxy(wire: Wire): Wire {
    let isStalled = false;
    const passes = () => this.network === "OPEN" && !isStalled;
    void this.#wait(this.proxy.stallsSocketsMs).then(() => {
      isStalled = true;
    });
    return {
      listen: (onFrame, onEnd) => {
        wire.listen(
          (frame) => isStalled || onFrame(frame),
          (why) => isStalled || onEnd(why),
        );
        void this.#wait(this.proxy.cutsSocketsMs).then(() => onEnd("ECONNRESET"));
      },
      send: (frame) => passes() && wire.send(frame),
      close: () => passes() && wire.close(),
    };
  }

  /** Without a time, for ever. */
  #wait(ms: number | undefined): Promise<undefined> {
    return new Promise((resolve) => {
      if (ms !== undefined) this.#deployment.clock.after(ms, () => resolve(undefined));
    });
  }

  #runtime(): SocketRuntime {
    const after: SocketRuntime["after"] = (delayMs, action) => {
      const timer = this.#deployment.clock.after(delayMs, action);
      return () => Object.assign(timer, { cancelled: true });
    };
    const nowMs = () => this.#deployment.clock.nowMs;
    const log = (line: string) => this.logged.push(line);
    return { nowMs, after, soon: queueMicrotask, random: () => 0, log };
  }
}

async function postedIn(answer: Response): Promise<Posted> {
  const text = await answer.text();
  const retryAfter = answer.headers.get("Retry-After") ?? undefined;
  return answer.ok
    ? ok(text)
    : err({ code: "STATUS", status: answer.status, body: text, retryAfter });
}

function outcomeOf(answer: LinkAnswer<Verb>): string {
  if (answer.ok) return "ok";
  return "why" in answer.error ? answer.error.why : answer.error.code;
}

export function revoke(deployment: TestDeployment, id: string | undefined): Promise<number> {
  return deployment.status(`/tokens/${id}`, { as: deployment.admin, method: "DELETE" });
}

/** The part of a registration that names a task of the framework "f". */
export function withTask(id: string, state: mesos.TaskState = "TASK_RUNNING", run_number = 7n) {
  const framework_id = { value: "f" };
  const task = { name: id, task_id: { value: id }, framework_id, agent_id: { value: "a" }, state };
  return { tasks: [{ task, run_number }], frameworks: [{ id: framework_id, name: id, user: "u" }] };
}
