/**
 * Keeps this agent's members of the private network in step with their projects (decision 37).
 *
 * 1. A namespace is closed before a container starts in it.
 * 2. By then, the container knows the services that were defined at its launch, and they admit it.
 * 3. A project stops admitting an address before the address is released. If that write fails,
 *    repairs repeat it; the bridge assigns its other free addresses before it reuses this one.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import { tryFile } from "../containerizer/host/files.ts";
import { Semaphore } from "../containerizer/host/waiting.ts";
import type { Member, Projects } from "../containerizer/network/projects.ts";
import type { DnsHost, ProjectNames } from "../dns/task-server.ts";
import type { EndpointCopy } from "../endpoints/copy.ts";
import type { Log } from "../shell/log.ts";
import { isolate, writeHosts, writeRules } from "./namespace-rules.ts";
import { describeProject, type Project } from "./project.ts";

/** A launch and the endpoints travel separately. */
const PUSH_WAIT_MS = 10_000;
const PUSH_POLL_MS = 20;
/** Outdated endpoints list a restarted instance as ready, so others are preferred for this long. */
const RESTART_MS = 10_000;

interface Joined {
  readonly member: Member;
  isRestarting?: boolean;
  /** What its rules say. Undefined: unknown. */
  written?: Project | undefined;
  /** A clause, while they are outdated. */
  problem?: string | undefined;
}

interface Options {
  readonly endpoints: EndpointCopy;
  readonly gateway: Pick<DnsHost, "configure">;
  readonly log: Log;
}

export class PrivateNetwork implements Projects {
  /** Called when the members or the endpoints have changed. */
  onChange: (() => void) | undefined;
  readonly #options: Options;
  readonly #joined = new Map<ContainerId, Joined>();
  readonly #turns = new Semaphore(1);
  /** An update that has not begun, and so covers all changes until now. */
  #next: Promise<void> | undefined;
  #sentNames = "[]";

  constructor(options: Options) {
    this.#options = options;
    options.endpoints.onChange(() => void this.#update());
  }

  get members(): readonly Member[] {
    return [...this.#joined.values()].map(({ member }) => member);
  }

  async recover(members: readonly Member[]): Promise<void> {
    for (const member of members) this.#joined.set(member.id, { member });
    if (members.length > 0) this.#options.endpoints.follow();
    await this.#update();
  }

  async join(member: Member, signal: AbortSignal): Promise<Result<void, string>> {
    this.#options.endpoints.follow();
    if (!member.isRestart && !(await this.#awaitEndpoints(member, signal)))
      return err("the agent receives no endpoints for it; check that it has joined with a token");
    if (!this.#joined.has(member.id)) {
      const isolated = await isolate(member);
      if (!isolated.ok) return isolated;
      const joined = { member, isRestarting: member.isRestart };
      this.#joined.set(member.id, joined);
      if (member.isRestart)
        setTimeout(() => {
          joined.isRestarting = false;
          void this.#update();
        }, RESTART_MS).unref();
    }
    await this.#update();
    const problem = this.problemOf(member.id);
    return problem === undefined ? ok(undefined) : err(problem);
  }

  async leave(id: ContainerId): Promise<void> {
    if (this.#joined.delete(id)) await this.#update();
  }

  /** Repeats what has failed. */
  async repair(): Promise<void> {
    if ([...this.#joined.values()].some(({ problem }) => problem)) await this.#update();
  }

  problemOf(id: ContainerId): string | undefined {
    return this.#joined.get(id)?.problem;
  }

  /** If the control plane has just become unreachable, an older copy has to do. */
  async #awaitEndpoints({ service, launch }: Member, signal: AbortSignal): Promise<boolean> {
    const entry = () => this.#options.endpoints.list()?.find(({ id }) => id === service)?.private;
    for (let ms = 0; ms < PUSH_WAIT_MS && !signal.aborted; ms += PUSH_POLL_MS) {
      if (entry()?.launches.includes(launch)) break;
      await sleep(PUSH_POLL_MS);
    }
    return entry() !== undefined;
  }

  #update(): Promise<void> {
    this.#next ??= this.#turns.run(async () => {
      // Lets the assignment above happen first.
      await undefined;
      this.#next = undefined;
      await this.#writeAll();
      this.onChange?.();
    });
    return this.#next;
  }

  async #writeAll(): Promise<void> {
    const { endpoints, gateway } = this.#options;
    const all = [...this.#joined.values()];
    const listed = (all.length > 0 && endpoints.list()) || [];
    const projects: ProjectNames[] = [];
    for (const key of new Set(all.map(({ member }) => member.project))) {
      const own = all.filter(({ member }) => member.project === key);
      const members = own.map((it) => (it.isRestarting ? { ...it.member, launch: "" } : it.member));
      const project = describeProject(key, members, listed);
      await Promise.all(own.map((joined) => this.#write(joined, project)));
      projects.push({ clients: project.peers, names: [...project.names] });
    }
    if (JSON.stringify(projects) === this.#sentNames) return;
    this.#sentNames = JSON.stringify(projects);
    await gateway.configure({ projects });
  }

  async #write(joined: Joined, now: Project): Promise<void> {
    const { member, written: before } = joined;
    const rules = await writeRules(member, { before, now });
    const hosts = tryFile("write to", member.folder, () => writeHosts(member, now));
    const unwritten = hosts.ok ? undefined : `cannot write its hosts file: ${hosts.error.errno}`;
    const problem = rules.ok ? unwritten : rules.error;
    if (problem && problem !== joined.problem)
      this.#options.log(`the private network of container ${member.id} is outdated: ${problem}`);
    joined.written = rules.ok ? now : undefined;
    joined.problem = problem;
  }
}
