/**
 * The gateway's router and DNS servers, with all that they need to answer without the agent. They
 * run in the agent until the cluster has a service, and then in a process of their own.
 */

import { randomUUID } from "node:crypto";
import { Server } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { type Address, dnsLabelOf } from "../../worker/protocol/services/endpoints.ts";
import { assert, defined, unreachable } from "../../worker/std/assert.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { overlaps } from "../../worker/std/subnets.ts";
import type { Found } from "../dns/directory.ts";
import { type Leader, leaderOf } from "../dns/leader.ts";
import { answerMessage } from "../dns/message.ts";
import { type Answerer, DnsServer } from "../dns/server.ts";
import { TaskQueries } from "../dns/task-queries.ts";
import { Watchdog } from "../dns/watchdog.ts";
import type { Prefer } from "../dns/zone.ts";
import { type Listed, UNKNOWN } from "../endpoints/copy.ts";
import { parseTrustedProxies, type Trust } from "../host/http/trusted-proxies.ts";
import { Counts } from "../router/counts.ts";
import type { NamedProxies } from "../router/headers.ts";
import { limitsOfProcess } from "../router/limits.ts";
import { RouterServer } from "../router/server.ts";
import { changeBetween, RouteTable } from "../router/table.ts";
import { Semaphore } from "../system/waiting.ts";
import { type Handle, handOver, type Parcel } from "./handover.ts";
import type {
  AgentRequest,
  Call,
  Reply,
  Request,
  Role,
  Settings,
  Status,
  Update,
} from "./messages.ts";
import { isPortKey } from "./messages.ts";
import { PortServer } from "./port-server.ts";

/** c-ares may give up after 250 ms, and then stays with the machine's server. */
const PATIENCE_MS = 150;

interface Listener {
  readonly address: Address;
  readonly server: RouterServer | DnsServer | PortServer;
}

export class Servers {
  settings: Settings = {};
  /** Undefined while no agent is connected. */
  agent: Call<AgentRequest, Found> | undefined;
  onUpdate: ((update: Update) => void) | undefined;
  /** Set once a successor has the sockets. Resolves when the last connection has ended. */
  drained: Promise<void> | undefined;
  readonly table = new RouteTable({ hasLocalNames: false });
  readonly #listeners = new Map<Role, Listener>();
  readonly #proxies: NamedProxies = {};
  readonly #turns = new Semaphore(1);
  readonly counts = new Counts();
  readonly #tasks = new TaskQueries(() => this.#listeners.get("tasks")?.address);
  readonly #watchdog = new Watchdog();
  #mark: string = randomUUID();
  #byLabel: ReadonlyMap<string, readonly Listed[]> | undefined;
  #leader: Leader | undefined;

  /** Undefined: the request is for the successor. */
  readonly serve: Call<Request, Reply> = (request) =>
    this.#turns.run(async () => {
      if (this.drained) return undefined;
      const done = await this.#perform(request);
      const takesTraffic = request.type === "UPDATE" && request.takesTraffic;
      const traffic = takesTraffic && { traffic: this.table.takeTraffic() };
      return done.ok ? ok({ ...this.#status(), ...traffic }) : done;
    });

  inherit({ mark, metrics }: Status, update: Update): void {
    this.#mark = mark;
    this.counts.resume(metrics);
    this.#update(update);
  }

  adopt(role: Role, address: Address, handle: Handle): void {
    const server = this.#listeners.get(role)?.server ?? this.#newServer(role);
    this.#listeners.set(role, { address, server });
    if (handle instanceof Server) server.adopt(handle);
    else if ("adoptUdp" in server) server.adoptUdp(handle);
  }

  /** Call it once this process alone answers for the sockets. */
  guardResolvers(): void {
    const { resolverDirectory } = this.settings;
    if (resolverDirectory !== undefined) this.#watchdog.start(resolverDirectory, this.#mark);
  }

  /** Frees the addresses at once, and gives open requests a moment to finish. */
  async close(): Promise<void> {
    await Promise.all([...this.#listeners.values()].map(({ server }) => server.close()));
  }

  async #perform(request: Request): Promise<Result<unknown, string>> {
    switch (request.type) {
      case "UPDATE":
        this.#update(request);
        return ok(this.guardResolvers());
      case "LISTEN":
        return await this.#listen(request.role, request.address);
      case "HAND_OVER":
        return await this.#handOver(request.argv);
      default:
        return unreachable(request);
    }
  }

  #status(): Status {
    return {
      mark: this.#mark,
      hasCopy: this.table.services !== undefined,
      published: [...this.#listeners.keys()].filter(isPortKey),
      metrics: this.counts.metrics(),
      addresses: Object.fromEntries([...this.#listeners].map(([role, it]) => [role, it.address])),
    };
  }

  #update(update: Update): void {
    const { settings, services } = update;
    if (settings.master && settings.master !== this.settings.master)
      this.#leader = leaderOf(new URL(settings.master));
    if (settings.projects) this.#tasks.projects = settings.projects;
    if (settings.networks) this.#tasks.admit(settings.networks);
    if (settings.hasLocalNames !== undefined) this.table.setLocalNames(settings.hasLocalNames);
    if (settings.trust) this.#trust(settings.trust);
    this.settings = { ...this.settings, ...settings };
    if (services?.isWhole) this.table.apply(undefined);
    if (services) {
      this.table.apply(services.change);
      this.#byLabel = undefined;
    }
    if (settings.down) this.table.avoid([...settings.down.suspect, ...settings.down.dead]);
    if (settings.down || services) this.#leaveDeadMachines({ isNews: settings.down !== undefined });
    this.onUpdate?.(update);
  }

  /** Their clients would otherwise wait for minutes, until TCP gives up. */
  #leaveDeadMachines({ isNews }: { readonly isNews: boolean }): void {
    const { dead = [] } = this.settings.down ?? {};
    const isDead = ({ ip }: Address): boolean => dead.some((subnet) => overlaps(ip, subnet));
    // A published port waits until there is another instance.
    for (const { server } of dead.length > 0 ? this.#listeners.values() : [])
      if (server instanceof PortServer || (isNews && server instanceof RouterServer))
        server.abandon(isDead);
  }

  #trust({ proxies, headers }: Trust): void {
    const parsed = parseTrustedProxies(proxies);
    assert(parsed.ok, "the agent has checked its options");
    // Even an empty list takes time to search.
    this.#proxies.addresses = proxies.length > 0 ? parsed.value : undefined;
    this.#proxies.headers = headers;
  }

  async #listen(role: Role, address: Address | undefined): Promise<Result<unknown, string>> {
    const old = this.#listeners.get(role);
    const isSamePort = old?.address.port === address?.port;
    if (isSamePort && old?.address.ip === address?.ip) return ok(undefined);
    const closeOld = (): void => void (this.#listeners.delete(role) && old?.server.close());
    if (address === undefined) return ok(closeOld());
    // 0.0.0.0 conflicts with every other address.
    if (isSamePort) closeOld();
    const server = this.#newServer(role);
    const port = await server.listen(address);
    if (!port.ok) return port;
    closeOld();
    this.#listeners.set(role, { address: { ...address, port: port.value }, server });
    return port;
  }

  #newServer(role: Role): Listener["server"] {
    if (isPortKey(role))
      return new PortServer(role, () => this.table.published(role), limitsOfProcess());
    if (role === "router")
      return new RouterServer(this.table, limitsOfProcess(), this.counts, this.#proxies);
    const answer: Answerer = (bytes, transport, from, serverIp) => {
      const leader = defined(this.#leader, "settings arrive before addresses");
      const find = Object.assign(this.#find.bind(this), { leader, serverIp });
      return role === "dns"
        ? answerMessage(bytes, transport, find)
        : this.#tasks.answer(bytes, transport, from, find);
    };
    return new DnsServer(answer, (line) => void this.agent?.({ type: "LOG", line }));
  }

  /** The agent looks up what the copy lacks, or may have wrong. */
  async #find(label: string, prefer: Prefer = () => true): Promise<Found> {
    const { services } = this.table;
    this.#byLabel ??= byLabel(services?.values() ?? []);
    const known = services ? this.#byLabel.get(label)?.find(prefer)?.service : UNKNOWN;
    if (known !== UNKNOWN && this.settings.isCurrent) return ok(known);
    const asked = this.agent?.({ type: "FIND", label });
    if (known === UNKNOWN) return (await asked) ?? err("the agent is not running");
    const found = await Promise.race([asked, sleep(PATIENCE_MS, undefined)]);
    return found?.ok && (!found.value || prefer(found.value)) ? found : ok(known);
  }

  async #handOver(argv: readonly [string, ...string[]]): Promise<Result<unknown, string>> {
    const services = { change: changeBetween(undefined, this.table.services), isWhole: true };
    const update: Update = { type: "UPDATE", settings: this.settings, services };
    const sockets = [...this.#listeners].flatMap(([role, { address, server }]) =>
      server.handles.map((handle): Parcel => [{ type: "SOCKET", role, address }, handle]),
    );
    const state: Parcel = [{ type: "STATE", status: this.#status(), update }];
    const parcels: Parcel[] = [state, ...sockets, [{ type: "END" }]];
    const handed = await handOver(argv, parcels, this.counts, (later) => this.#update(later));
    if (!handed.ok) return handed;
    this.#watchdog.dismiss();
    const drains = [...this.#listeners.values()].map(({ server }) => server.drain());
    this.drained = Promise.all(drains).then(handed.value);
    return handed;
  }
}

/** The services of each DNS label, oldest first. */
function byLabel(services: Iterable<Listed>): ReadonlyMap<string, readonly Listed[]> {
  const labeled = new Map<string, Listed[]>();
  for (const service of [...services].sort((a, b) => a.number - b.number)) {
    const label = dnsLabelOf(service.id);
    labeled.set(label, [...(labeled.get(label) ?? []), service]);
  }
  return labeled;
}
