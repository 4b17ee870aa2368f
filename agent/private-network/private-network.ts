/**
 * Keeps this agent's members of the private network in step with their projects (decision 37).
 *
 * 1. A namespace is closed before a container starts in it.
 * 2. By then, the container knows the services that were defined at its launch, and they admit it.
 * 3. A project stops admitting an address before the address is released. If that write fails,
 *    repairs repeat it; the bridge assigns its other free addresses before it reuses this one.
 */

import { setTimeout as sleep } from "node:timers/promises";
import {
  apartText,
  type DownSubnets,
  type Peer,
  type ProbeState,
} from "../../worker/protocol/link/peers.ts";
import { portKeyOf } from "../../worker/protocol/services/endpoints.ts";
import { MEMBER_NAME, projectOf } from "../../worker/protocol/tasks/networks.ts";
import { isSameJson } from "../../worker/std/plain-json.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import { admitPeers } from "../containerizer/network/guard.ts";
import type { MachineView } from "../containerizer/network/machine-view.ts";
import type { Addressing, Member, Projects, Recovered } from "../containerizer/network/projects.ts";
import type { Membership } from "../containerizer/network/spec.ts";
import type { ProjectNames, TaskSettings } from "../dns/task-server.ts";
import { type EndpointCopy, UNKNOWN } from "../endpoints/copy.ts";
import type { Log } from "../host/log.ts";
import { tryFile } from "../system/files.ts";
import { coalesced } from "../system/waiting.ts";
import { isolate, writeHosts, writeRules } from "./namespace-rules.ts";
import type { OwnPeer } from "./own-peer.ts";
import { describeProject, type Project, setMembersOf } from "./project.ts";
import { type Redirect, Redirects } from "./redirects.ts";

/** A launch and the endpoints travel separately. */
const PUSH_WAIT_MS = 10_000;
const POLL_MS = 20;
const LINK_POLL_MS = 250;
/** The other members of a gang may still be fetching files. */
const GANG_WAIT_MS = 600_000;
/** As long as the control plane gives a program without checks to listen. */
const LISTEN_MS = 2_000;

interface Joined {
  readonly member: Member;
  /** Outdated endpoints list a restarted instance as ready. */
  isRestarting?: boolean;
  /** What its rules say. Undefined: unknown. */
  written?: Project;
  guardedDevice?: string;
  /** The addresses that its guard admits. Undefined: unknown. */
  admitted?: string;
  /** A clause, while its rules or its guard are outdated. */
  problem?: string;
}

interface Options {
  readonly endpoints: EndpointCopy;
  readonly gateway: { configure(settings: TaskSettings & { down?: DownSubnets }): Promise<void> };
  readonly peer: OwnPeer;
  readonly agentIp: string;
  readonly log: Log;
}

export class PrivateNetwork implements Projects {
  /** Called when the members or the endpoints have changed. */
  onChange: (() => void) | undefined;
  /** Whether a namespace's tasks run, and have passed their checks. */
  isReady: ((id: ContainerId) => boolean) | undefined;
  readonly #options: Options;
  readonly #joined = new Map<ContainerId, Joined>();
  readonly #update = coalesced(() => this.#writeAll().then(this.onChange));
  /** The services that run here, or did until now and run nowhere else. */
  #hosted = new Set<string | undefined>();
  /** Still reported, or a gang would wait for a member that came and went between two pushes. */
  readonly #departed = new Set<Member>();
  #isRecovered = false;
  #sentNames = "[]";
  #sentDown = "";
  readonly #redirects: Redirects;
  #redirectProblem: string | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.#redirects = new Redirects({ range: options.peer.range, agentIp: options.agentIp });
    options.endpoints.onChange(() => void this.#update());
    options.peer.onProbes = () => void Promise.all([this.#sendDown(), this.#update()]);
  }

  get members(): readonly Member[] {
    return [...this.#joined.values()].map(({ member }) => member);
  }

  /** Stays true between the two instances of an update that stops the old one first. */
  hosts(service: string): boolean {
    return this.#hosted.has(service);
  }

  /** Redirects the published ports that are open here to the ready members. Never throws. */
  async redirect(open: ReadonlySet<string>, machine?: MachineView): Promise<void> {
    const { endpoints, peer, log, agentIp } = this.#options;
    if (peer.subnet === undefined) return;
    const up = [...this.#joined.values()].filter((it) => it.written && !it.isRestarting);
    const listed = (up.length > 0 && endpoints.list()) || [];
    const wanted = listed.flatMap(({ id, private: { redirected = [], ready = [] } = {} }) =>
      redirected.flatMap((entry): Redirect[] => {
        const { port, protocol, containerPort, hostIp } = entry;
        const targets = up.flatMap(({ member: { service, launch, ports, ip } }) => {
          const listens = ports?.some(
            (it) => it.port === containerPort && it.protocol === protocol,
          );
          return service === id && listens && ready.includes(launch) ? ip : [];
        });
        if (targets.length === 0 || !open.has(portKeyOf(entry))) return [];
        // The agent's DNS server has port 53 on other local addresses.
        const ip = hostIp ?? (port === 53 ? agentIp : undefined);
        return [{ ip, port, protocol, containerPort, targets }];
      }),
    );
    const problem = await this.#redirects.update(peer.folder, wanted, machine).then(
      () => undefined,
      ({ message }: Error) => message,
    );
    if (problem && problem !== this.#redirectProblem)
      log(`cannot redirect published ports, so services see the machine's address: ${problem}`);
    this.#redirectProblem = problem;
  }

  async recover(members: readonly Recovered[]): Promise<void> {
    for (const { member, guardedDevice } of members) this.#add(member, guardedDevice);
    this.#isRecovered = true;
    await this.#update();
  }

  addressing(): Promise<Result<Addressing, string>> {
    return this.#options.peer.addressing();
  }

  async admit({ project, admission }: Membership): Promise<Result<string, string>> {
    return admission?.author ? await this.#options.peer.admit(admission) : ok(project);
  }

  async join(member: Member, signal: AbortSignal): Promise<Result<void, string>> {
    if (!this.#joined.has(member.id)) {
      const isolated = await isolate(member, this.#options.peer.range);
      if (!isolated.ok) return isolated;
      this.#add(member);
      await this.#update();
    }
    const obstacle = member.isRestart
      ? undefined
      : ((await this.#awaitPush(member, signal)) ?? (await this.#awaitLinks(member, signal)));
    await this.#update();
    const problem = obstacle ?? this.problemOf(member.id);
    return problem === undefined ? ok(undefined) : err(problem);
  }

  async guard(id: ContainerId, device: string): Promise<Result<void, string>> {
    const joined = this.#joined.get(id);
    if (joined === undefined) return err("its network namespace has left the project");
    joined.guardedDevice = device;
    await this.#update();
    // Other problems must not keep a user from debugging the container.
    return joined.admitted === undefined
      ? err(joined.problem ?? "it has no packet filter")
      : ok(undefined);
  }

  async leave(id: ContainerId): Promise<void> {
    const member = this.#joined.get(id)?.member;
    if (member?.name) {
      this.#departed.add(member);
      setTimeout(() => this.#departed.delete(member) && this.#update(), PUSH_WAIT_MS).unref();
    }
    if (this.#joined.delete(id)) await this.#update();
  }

  /** Repeats what has failed. */
  async repair(): Promise<void> {
    if ([...this.#joined.values()].some(({ problem }) => problem)) await this.#update();
  }

  problemOf(id: ContainerId): string | undefined {
    return this.#joined.get(id)?.problem;
  }

  #add(member: Member, guardedDevice?: string): void {
    const joined = { member, guardedDevice, isRestarting: member.isRestart };
    this.#joined.set(member.id, joined);
    if (!member.isRestart) return;
    let wasReady = false;
    const timer = setInterval(() => {
      const isReady = this.isReady?.(member.id) === true;
      joined.isRestarting = !(wasReady && isReady);
      wasReady = isReady;
      if (joined.isRestarting && this.#joined.get(member.id) === joined) return;
      clearInterval(timer);
      void this.#update();
    }, LISTEN_MS).unref();
  }

  /**
   * Other agents learn of the member when this one does. If the control plane has just become
   * unreachable, an older copy has to do. Returns a clause if the member must not start.
   */
  async #awaitPush(
    { service, ip, project, launch, name = "" }: Member,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const { endpoints, peer, log } = this.#options;
    const until = async (withinMs: number, isDone: () => unknown): Promise<void> => {
      for (let ms = 0; ms < withinMs && !signal.aborted && !isDone(); ms += POLL_MS)
        await sleep(POLL_MS);
    };
    await until(PUSH_WAIT_MS, () =>
      peer.pushed?.members.some((it) => it.ip === ip && (!service || it.launch === launch)),
    );
    if (peer.refusal) return peer.refusal;
    if (peer.pushed === undefined) return "the agent receives no endpoints; see its log";
    if (endpoints.list()?.find(({ id }) => id === service)?.service === UNKNOWN)
      log(
        `the endpoint table is full, so ${service} has no published ports, and its instances get connections before they are ready`,
      );
    const [, gang, size = 0] = MEMBER_NAME.exec(name) ?? [];
    if (gang === undefined) return undefined;
    const isWhole = (): boolean =>
      endpoints.peers
        .flatMap(({ members }) => members)
        .filter((it) => it.project === project && it.name?.endsWith(gang)).length >= Number(size);
    await until(GANG_WAIT_MS, isWhole);
    return isWhole() ? undefined : "the gang's other members did not join within 10 min";
  }

  /** Waits for the links to routers and to the project's other machines, and returns likewise. */
  async #awaitLinks(
    { project, admission, name }: Member,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const { endpoints, peer } = this.#options;
    const isInProject = ({ members }: Peer) => members.some((it) => it.project === project);
    const isAwaited = (it: Peer) => (it.isRouter || isInProject(it)) && peer.isConnecting(it);
    await peer.update();
    while (!signal.aborted && endpoints.peers.some(isAwaited))
      await sleep(LINK_POLL_MS).then(peer.update);
    const [own, all] = [peer.pushed, endpoints.peers];
    const needed = all.filter((it) => !it.isLost && (isInProject(it) || (it.isRouter && !name)));
    const apart = needed.map((it) => own && apartText(own, it, all)).find(Boolean);
    if (!apart || !admission || name) return name && apart;
    // The control plane knows which side of the project has to give way.
    const admitted = await peer.admit(admission);
    return admitted.ok ? undefined : admitted.error;
  }

  async #writeAll(): Promise<void> {
    if (!this.#isRecovered) return;
    const { endpoints, gateway, peer } = this.#options;
    const all = [...this.#joined.values()];
    const recent = [...this.members, ...this.#departed].slice(0, 256);
    const reported = recent.map(
      ({ ip, project, launch, service, name, tenant, segments, host }) => {
        return { ip, project, launch, service, name, tenant, segments, host };
      },
    );
    if (!isSameJson(reported, peer.members)) void peer.update();
    peer.members = reported;
    const listed = (all.length + this.#hosted.size > 0 && endpoints.list()) || [];
    const { pushed } = peer;
    const elsewhere = new Set(
      endpoints.peers
        .filter((it) => pushed && it !== pushed)
        .flatMap((it) => it.members.map(({ service }) => service)),
    );
    const between = listed.flatMap(({ id }) => (this.hosts(id) && !elsewhere.has(id) ? id : []));
    this.#hosted = new Set([...between, ...reported.map(({ service }) => service)]);
    const known = [
      ...all.map(({ member, isRestarting }) => ({ ...member, isDown: isRestarting })),
      ...peer.neighbors.flatMap((neighbor) => {
        const link = peer.probeStateOf(neighbor);
        const isDown = neighbor.isLost || link === "SUSPECT" || link === "DEAD";
        return neighbor.members.map((it) => ({ ...it, isDown, link }));
      }),
    ];
    const projects: ProjectNames[] = [];
    for (const key of new Set(all.map(({ member }) => member.project))) {
      const own = all.filter(({ member }) => member.project === key);
      const members = known.filter((it) => it.project === key);
      const services = listed.filter((it) => it.private && projectOf(it) === key);
      const sets = services.filter((it) => setMembersOf(it).length > 0);
      const hasOwnNames = ({ member }: Joined): boolean =>
        member.segments !== undefined || sets.some(({ id }) => id === member.service);
      const views = [
        own.filter((it) => !hasOwnNames(it)),
        ...own.filter(hasOwnNames).map((joined) => [joined]),
      ];
      const writes = views.flatMap((view) => {
        if (view[0] === undefined) return [];
        const viewer = hasOwnNames(view[0]) ? view[0].member : undefined;
        const project = describeProject(key, members, services, peer.range, viewer);
        const [clients, { names, hidden }] = [view.map(({ member }) => member.ip), project];
        projects.push({ clients, names: [...names], hidden, isInternal: viewer?.isInternal });
        return view.map((joined) => this.#write(joined, project));
      });
      await Promise.all(writes);
    }
    if (JSON.stringify(projects) === this.#sentNames) return;
    this.#sentNames = JSON.stringify(projects);
    await gateway.configure({ projects });
  }

  async #sendDown(): Promise<void> {
    const { gateway, peer } = this.#options;
    const subnetsIn = (state: ProbeState): string[] =>
      peer.neighbors.flatMap((it) => (peer.probeStateOf(it) === state ? it.subnet : []));
    const down = { suspect: subnetsIn("SUSPECT"), dead: subnetsIn("DEAD") };
    if (JSON.stringify(down) === this.#sentDown) return;
    this.#sentDown = JSON.stringify(down);
    await gateway.configure({ down });
  }

  async #write(joined: Joined, now: Project): Promise<void> {
    const { member, written: before } = joined;
    // First, because such a container can make its own rules fail or wait.
    const unguarded = await updateGuard(joined, now);
    const rules = await writeRules(member, { before, now });
    const hosts = tryFile("write to", member.folder, () => writeHosts(member, now));
    const unwritten = hosts.ok ? undefined : `cannot write its hosts file: ${hosts.error.errno}`;
    const problem = unguarded ?? (rules.ok ? unwritten : rules.error);
    if (problem && problem !== joined.problem)
      this.#options.log(`the private network of container ${member.id} is outdated: ${problem}`);
    joined.written = rules.ok ? now : undefined;
    joined.problem = problem;
  }
}

/** Returns a clause if it fails. */
async function updateGuard(joined: Joined, { peers }: Project): Promise<string | undefined> {
  if (joined.guardedDevice === undefined || joined.admitted === peers.join()) return undefined;
  const written = await admitPeers(joined.guardedDevice, peers);
  joined.admitted = written.ok ? peers.join() : undefined;
  return written.ok ? undefined : written.error;
}
