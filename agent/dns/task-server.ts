/**
 * The DNS server for this agent's tasks. Unlike that of `--dns`, it forwards other names to the
 * machine's resolver, so it serves only this machine and the agent's own containers.
 */

import { type Address, addressText } from "../../worker/protocol/services/endpoints.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { RoutedNetwork } from "../containerizer/resolvers.ts";
import type { Log } from "../shell/log.ts";
import { type Forward, forwarderOf } from "./forwarder.ts";
import { HostResolver } from "./host-resolver.ts";
import { refuseMessage } from "./message.ts";
import { assignIp, candidateIps, DNS_PORT, keepIp, OTHER_PORT, routedIpOf } from "./own-address.ts";
import { type Answerer, listenForDns } from "./server.ts";
import { answerTask, type Upstream } from "./task-answer.ts";
import type { Find } from "./zone.ts";

/** Listens on the first free one of the work directory's addresses. The error is a clause. */
export async function listenOnOwnIp(
  { workDirectory, port }: { readonly workDirectory: string; readonly port: number },
  answer: Answerer,
  log: Log,
): Promise<Result<{ readonly address: Address; close(): void }, string>> {
  let problem: string | undefined;
  for (const ip of candidateIps(workDirectory)) {
    const address = { ip, port };
    const listening = await listenForDns(address, answer, log);
    if (listening.ok) return ok({ ...listening.value, address });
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
  /** Undefined if no container of the agent has an address in that network. */
  networkOf: (ip: string) => RoutedNetwork | undefined = () => undefined;
  readonly host: HostResolver = new HostResolver(() =>
    this.address?.port === DNS_PORT ? [this.address.ip, routedIpOf(this.address.ip)] : [],
  );
  readonly #workDirectory: string;
  readonly #log: Log;
  /** By their servers. */
  readonly #forwarders = new Map<string, Forward>();
  #answer: Answerer = async (bytes) => refuseMessage(bytes);
  #routing: Promise<boolean> | undefined;

  constructor(workDirectory: string, log: Log) {
    this.#workDirectory = workDirectory;
    this.#log = log;
  }

  /** Tasks start even if this fails. `wantsPort53`: the agent can give tasks a resolv.conf. */
  async listen(find: Find, { wantsPort53 }: { readonly wantsPort53: boolean }): Promise<void> {
    const workDirectory = this.#workDirectory;
    this.#answer = async (bytes, transport, from) => {
      const network = this.networkOf(from);
      return network || ["127.0.0.1", this.address?.ip, this.routedIp].includes(from)
        ? await answerTask(bytes, transport, find, this.#upstreamOf(network))
        : refuseMessage(bytes);
    };
    for (const port of wantsPort53 ? [DNS_PORT, OTHER_PORT] : [OTHER_PORT]) {
      const listening = await listenOnOwnIp({ workDirectory, port }, this.#answer, this.#log);
      if (listening.ok) {
        this.address = listening.value.address;
        keepIp(workDirectory, this.address.ip);
        return this.#log(`serving DNS for tasks at ${addressText(this.address)}`);
      }
      const advice = port === DNS_PORT ? `; ${PORT_ADVICE}, or pass --no-task-dns` : "";
      this.#log(`service names do not resolve in tasks: the agent ${listening.error}${advice}`);
    }
  }

  #upstreamOf(network: RoutedNetwork | undefined): Upstream {
    const { servers, search = this.host.settings.search } = network?.dns ?? {};
    const key = servers?.join() ?? "";
    const forward =
      this.#forwarders.get(key) ?? forwarderOf(() => servers ?? this.host.settings.servers);
    this.#forwarders.set(key, forward);
    return { forward, search };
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
      ? await listenForDns({ ip, port: DNS_PORT }, this.#answer, this.#log)
      : err(`cannot add the address ${ip}: ${assigned.error}`);
    if (listening.ok) this.routedIp = ip;
    else
      this.#log(`service names do not resolve in container networks: the agent ${listening.error}`);
    return listening.ok;
  }
}
