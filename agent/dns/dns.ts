/** The agent's two DNS servers: the one for its own tasks, and the one that `--dns` asks for. */

import { realpathSync } from "node:fs";
import { type Address, addressText } from "../../worker/protocol/services/endpoints.ts";
import { defined } from "../../worker/std/assert.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { Resolvers } from "../containerizer/resolvers.ts";
import type { Log } from "../host/log.ts";
import { ContainerFiles } from "./container-files.ts";
import { finderOf, type Sources } from "./finder.ts";
import { assignIp, isAssigned, routedIpOf, unassignIp } from "./own-address.ts";
import { serviceVariables } from "./service-variables.ts";
import { type DnsHost, TaskServer } from "./task-server.ts";

export interface DnsOptions {
  readonly gateway: DnsHost;
  readonly workDirectory: string;
  readonly dns: Address | undefined;
  readonly servesTaskDns: boolean;
  readonly log: Log;
}

/** Which containers can be given a resolv.conf. */
export interface Mounts {
  readonly mesos: boolean;
  readonly docker: boolean;
}

export class AgentDns {
  readonly #options: DnsOptions;
  readonly #server: TaskServer;
  readonly #files: ContainerFiles;

  constructor(options: DnsOptions) {
    const { log } = options;
    const workDirectory = realpathSync(options.workDirectory);
    const server = new TaskServer(options.workDirectory, options.gateway, log);
    this.#options = options;
    this.#server = server;
    this.#files = new ContainerFiles({ server, workDirectory, log });
  }

  /** Even without a server, they look after the containers of an earlier agent process. */
  get resolvers(): Resolvers {
    return this.#files;
  }

  /** Call it before the containerizer recovers. The error is a sentence. */
  async listen(sources: Sources, mounts: Mounts): Promise<Result<void, string>> {
    const { gateway, dns: address, servesTaskDns, log } = this.#options;
    this.#files.hasMounts = mounts.mesos;
    // The first lookup may come while the control plane is down.
    this.#files.onNeed = () => sources.endpoints.follow();
    gateway.find = finderOf(sources);
    const listening = await gateway.listen("dns", address);
    if (!listening.ok) return err(`--dns ${listening.error}`);
    if (address) log(`serving DNS for .mesos names at ${addressText(address)}`);
    if (servesTaskDns) await this.#server.listen({ wantsPort53: mounts.mesos || mounts.docker });
    else for (const role of ["tasks", "routed"] as const) await gateway.listen(role, undefined);
    return ok(undefined);
  }

  /** For the value of a task's `RIMROCK_SERVICES`. The error is a sentence. */
  serviceVariables(list: string): Promise<Result<Record<string, string>, string>> {
    return serviceVariables(
      list,
      defined(this.#options.gateway.find, "it listens before a launch"),
    );
  }

  /** `firewall`: changes when the machine's rules do. */
  async repair(firewall: string): Promise<void> {
    const { routedIp: ip } = this.#server;
    if (ip !== undefined && !isAssigned(ip)) {
      const assigned = await assignIp(ip);
      const what = `the DNS address ${ip}`;
      this.#options.log(
        assigned.ok ? `restored ${what}` : `cannot restore ${what}: ${assigned.error}`,
      );
    }
    this.#files.repair(firewall);
  }

  /** The routed address stays for the containers that still use it. */
  leave(): void {
    const { address } = this.#server;
    if (address && !this.#files.hasNetworks) unassignIp(routedIpOf(address.ip));
  }
}
