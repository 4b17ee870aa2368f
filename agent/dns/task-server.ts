/** Chooses the addresses of the DNS server for this agent's tasks. */

import { type Address, addressText } from "../../worker/protocol/services/endpoints.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { RoutedNetwork } from "../containerizer/resolvers.ts";
import type { Log } from "../host/log.ts";
import { HostResolver } from "./host-resolver.ts";
import {
  assignIp,
  candidateIps,
  DNS_PORT,
  keepIp,
  OTHER_PORT,
  resolverIps,
  routedIpOf,
} from "./own-address.ts";
import type { Find } from "./zone.ts";

/** For `--dns`, for tasks on the host's network, and for those with their own. */
export type DnsRole = "dns" | "tasks" | "routed";

/** What names mean to some members of one project of the private network. */
export interface ProjectNames {
  readonly clients: readonly string[];
  readonly names: readonly (readonly [name: string, ip: string])[];
  /** The services in other segments. */
  readonly hidden?: readonly string[];
  /** No other name exists for them. */
  readonly isInternal?: boolean;
}

export interface TaskSettings {
  readonly projects?: readonly ProjectNames[];
  /** One for each container that has its own. */
  readonly networks?: readonly RoutedNetwork[];
  /** Set once a container has a resolv.conf there. */
  readonly resolverDirectory?: string;
}

/** Runs the DNS servers. `agent/gateway` implements it. */
export interface DnsHost {
  /** Changes when the servers have been down, which `onRestart` reports. */
  readonly mark: string;
  onRestart: (() => void) | undefined;
  /** For the names that its copy of the endpoints cannot answer. */
  find: Find | undefined;
  listen(role: DnsRole, address: Address | undefined): Promise<Result<number, string>>;
  configure(settings: TaskSettings): Promise<void>;
}

/** Listens on the first free one of the work directory's addresses. The error is a clause. */
export async function listenOnOwnIp<T>(
  { workDirectory, port }: { readonly workDirectory: string; readonly port: number },
  listen: (address: Address) => Promise<Result<T, string>>,
): Promise<Result<{ readonly address: Address; readonly listener: T }, string>> {
  let problem: string | undefined;
  for (const ip of candidateIps(workDirectory)) {
    const address = { ip, port };
    const listening = await listen(address);
    if (listening.ok) return ok({ listener: listening.value, address });
    problem ??= listening.error;
  }
  return err(problem ?? "");
}

export const PORT_ADVICE =
  "make the other DNS server listen only on its own addresses (for dnsmasq, set bind-interfaces)";

export class TaskServer {
  /** Undefined until it listens. */
  address: Address | undefined;
  /** Set once it also listens for containers with their own networks. */
  routedIp: string | undefined;
  readonly host: HostResolver = new HostResolver(() => resolverIps(this.address));
  readonly gateway: DnsHost;
  readonly #workDirectory: string;
  readonly #log: Log;
  #routing: Promise<boolean> | undefined;

  constructor(workDirectory: string, gateway: DnsHost, log: Log) {
    this.gateway = gateway;
    this.#workDirectory = workDirectory;
    this.#log = log;
  }

  /** Tasks start even if this fails. `wantsPort53`: the agent can give tasks a resolv.conf. */
  async listen({ wantsPort53 }: { readonly wantsPort53: boolean }): Promise<void> {
    const workDirectory = this.#workDirectory;
    for (const port of wantsPort53 ? [DNS_PORT, OTHER_PORT] : [OTHER_PORT]) {
      const listening = await listenOnOwnIp({ workDirectory, port }, (address) =>
        this.gateway.listen("tasks", address),
      );
      if (listening.ok) {
        this.address = listening.value.address;
        keepIp(workDirectory, this.address.ip);
        return this.#log(`serving DNS for tasks at ${addressText(this.address)}`);
      }
      const advice = port === DNS_PORT ? `; ${PORT_ADVICE}, or pass --no-task-dns` : "";
      this.#log(`service names do not resolve in tasks: the agent ${listening.error}${advice}`);
    }
  }

  /** False if it cannot. Each later call tries again. */
  listenForNetworks(): Promise<boolean> {
    this.#routing ??= this.#route().then((isListening) => {
      if (!isListening) this.#routing = undefined;
      return isListening;
    });
    return this.#routing;
  }

  async #route(): Promise<boolean> {
    if (this.address?.port !== DNS_PORT) return false;
    const ip = routedIpOf(this.address.ip);
    const assigned = await assignIp(ip);
    const listening = assigned.ok
      ? await this.gateway.listen("routed", { ip, port: DNS_PORT })
      : err(`cannot add the address ${ip}: ${assigned.error}`);
    if (listening.ok) this.routedIp = ip;
    else
      this.#log(`service names do not resolve in container networks: the agent ${listening.error}`);
    return listening.ok;
  }
}
