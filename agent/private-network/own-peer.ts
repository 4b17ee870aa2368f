/**
 * This agent as a peer on the private network: its subnet, its tunnel and its reports. It does
 * nothing until it is needed, and from then on works from stored data without the control plane.
 */

import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import {
  ADMIT_PATH,
  type Admission,
  halvesOf,
  type Peer,
  type PeerMember,
  type PeerReport,
  type ProbeState,
  REPORT_PATH,
  relayOf,
  whyApart,
} from "../../worker/protocol/link/peers.ts";
import { isSameJson } from "../../worker/std/plain-json.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { overlaps } from "../../worker/std/subnets.ts";
import { TUNNEL_DEVICE } from "../containerizer/network/default-bridge.ts";
import { MachineView } from "../containerizer/network/machine-view.ts";
import type { Addressing } from "../containerizer/network/projects.ts";
import type { EndpointCopy } from "../endpoints/copy.ts";
import type { Poster } from "../host/link/poster.ts";
import type { Log } from "../host/log.ts";
import { readIfReadable, tryFile } from "../system/files.ts";
import { coalesced } from "../system/waiting.ts";
import { writeWholeFile } from "../system/whole-file.ts";
import { Tunnel } from "./tunnel.ts";
import {
  ensureBlackhole,
  ensureBlackholeNow,
  ensureRules,
  PROBE_PORT,
  tunnelMtu,
} from "./wireguard.ts";

/** In the meta directory. */
export const SUBNET_FILE = "private-subnet";
const UNREACHABLE = "the control plane is unreachable";
const TIMEOUT_MS = 10_000;
/** When a link heals, the first handshake comes before the first response to a probe. */
const FIREWALL_NOTE_MS = 10_000;

interface Options {
  readonly facts: Pick<Peer, "hostname" | "range" | "endpoint" | "isRouter">;
  /** A clause, if it has no WireGuard. */
  readonly lack: string | undefined;
  /** It joins as soon as any agent has, to route or to relay. */
  readonly volunteers: boolean;
  readonly linkMtu: number | undefined;
  readonly folder: string;
  readonly endpoints: EndpointCopy;
  readonly log: Log;
}

export class OwnPeer {
  poster: Poster | undefined;
  agentId: (() => string | undefined) | undefined;
  /** Undefined until they are recovered. */
  members: readonly PeerMember[] | undefined;
  /** Called when the probes of a link have a new result. */
  onProbes: (() => void) | undefined;
  /** Brings the tunnel up to date, and starts a report if one is due. */
  readonly update = coalesced(() => this.#update());
  readonly #report = coalesced(() => this.#send());
  readonly #options: Options;
  readonly #tunnel: Tunnel;
  /** By subnet, for the peers that are back but have not responded to a probe. */
  readonly #firewallNotes = new Map<string, NodeJS.Timeout>();
  #subnet: string | undefined;
  #facts: Omit<PeerReport, "heard" | "silent" | "members"> | undefined;
  #isNeeded = false;
  #hasLeft = false;
  #hasBlackhole = false;
  #hasReported = false;
  #mtu = 0;
  #problem: string | undefined;
  /** Why the last report failed. */
  #failure: string | undefined;
  /** Set when the firewall is to be checked. */
  #machine: MachineView | undefined;
  #sent: { readonly report: PeerReport; readonly atMs: number } | undefined;

  constructor(options: Options) {
    const { folder, endpoints, volunteers, lack, log } = options;
    this.#options = options;
    this.#tunnel = new Tunnel(folder, (peer, now, before) => this.#noteProbes(peer, now, before));
    const stored = readIfReadable(join(folder, SUBNET_FILE));
    if (stored && overlaps(stored, halvesOf(this.range).members)) this.#subnet = stored;
    this.#isNeeded = stored !== undefined;
    if (this.#isNeeded || volunteers) endpoints.follow();
    let known = "[]";
    endpoints.onChange(() => {
      const { pushed } = this;
      if (pushed && this.#facts && !lack && !this.#hasLeft)
        this.#tunnel.watch({ ...pushed, ...this.#facts }, endpoints.peers);
      const links = JSON.stringify(endpoints.peers.map(({ members: _, ...rest }) => rest));
      if (links === known) return;
      if (known === "[]" && lack && options.facts.isRouter)
        log(`the router reaches the private network unencrypted, through host ports: ${lack}`);
      known = links;
      this.#isNeeded ||= volunteers && !lack;
      // The gateway is the next listener, and may connect to a member at once.
      if (this.#isNeeded && !lack && !this.#hasBlackhole) ensureBlackholeNow(this.range);
      void this.update();
    });
  }

  get range(): string {
    return this.#options.facts.range;
  }

  get folder(): string {
    return this.#options.folder;
  }

  /** Undefined until it has joined. */
  get subnet(): string | undefined {
    return this.#subnet;
  }

  /** This agent as the others see it. */
  get pushed(): Peer | undefined {
    const { endpoints, facts } = this.#options;
    return endpoints.peers.find(
      (it) => it.subnet === this.#subnet && it.hostname === facts.hostname,
    );
  }

  /** A clause, while the control plane rejects this agent's reports. */
  get refusal(): string | undefined {
    return this.#failure === UNREACHABLE ? undefined : this.#failure;
  }

  /** The others, to which packets go through the tunnel or stay on this machine. */
  get neighbors(): readonly Peer[] {
    const { endpoints, lack } = this.#options;
    const own = this.pushed;
    return endpoints.peers.filter(
      (it) =>
        own &&
        it !== own &&
        it.range === this.range &&
        (it.machine === own.machine || (it.publicKey && !lack)),
    );
  }

  /** Whether it is too early to say if this agent reaches the other. */
  isConnecting(other: Peer): boolean {
    const [own, all] = [this.pushed, this.#options.endpoints.peers];
    if (!own || other.isLost || whyApart(own, other, all)) return false;
    const { handshake = "BLOCKED" } = this.#tunnel.stateOf(relayOf(own, other, all) ?? other) ?? {};
    return handshake !== "DIRECT" && handshake !== "BLOCKED";
  }

  /** Undefined if it is not probed. */
  probeStateOf(other: Peer): ProbeState | undefined {
    return this.#tunnel.stateOf(other)?.probe;
  }

  /** Joins the network if need be. The error is a clause. */
  async addressing(): Promise<Result<Addressing, string>> {
    this.#isNeeded = true;
    this.#options.endpoints.follow();
    this.#machine = new MachineView();
    await this.update();
    if (this.pushed === undefined) await this.#report();
    if (this.#subnet && this.#facts)
      return ok({ privateSubnet: this.#subnet, bridgeMtu: this.#mtu });
    return err(`the agent has no subnet: ${this.#failure ?? this.#problem}`);
  }

  /** Returns the project. The error is a clause. */
  admit(admission: Admission): Promise<Result<string, string>> {
    return this.#post(ADMIT_PATH, admission);
  }

  async repair(machine: MachineView): Promise<void> {
    this.#machine = machine;
    await this.update();
  }

  /** For an agent that exits with its tasks. */
  async leave(): Promise<void> {
    this.#hasLeft = true;
    await this.update();
    if (!this.#isNeeded || this.#options.lack) return;
    await this.#tunnel
      .remove(this.range)
      .catch((cause) => this.#options.log(`cannot remove the tunnel: ${cause}`));
  }

  #noteProbes({ hostname, subnet }: Peer, now: ProbeState | undefined, before?: ProbeState): void {
    const { log } = this.#options;
    clearTimeout(this.#firewallNotes.get(subnet));
    const wasDown = this.#firewallNotes.delete(subnet) || before === "SUSPECT" || before === "DEAD";
    if (now === "SUSPECT") log(`${hostname} does not respond, so new connections avoid it`);
    else if (wasDown && now === "UP") log(`${hostname} responds again`);
    else if (wasDown && now === "RELAYED") log(`${hostname} responds again, through a relay`);
    else if (wasDown && now === "UNKNOWN") {
      const note = `${hostname} is up, but its firewall drops TCP port ${PROBE_PORT} on ${TUNNEL_DEVICE}`;
      this.#firewallNotes.set(subnet, setTimeout(log, FIREWALL_NOTE_MS, note).unref());
    }
    this.onProbes?.();
    void this.#report();
  }

  async #update(): Promise<void> {
    if (!this.#isNeeded || this.#hasLeft) return;
    const problem = await this.#setUp().then(
      () => undefined,
      ({ message }: Error) => message,
    );
    if (problem && problem !== this.#problem)
      this.#options.log(`the private network does not reach other machines: ${problem}`);
    this.#problem = problem;
    void this.#report();
  }

  async #setUp(): Promise<void> {
    const { facts, lack, linkMtu, endpoints } = this.#options;
    // First, because a router uses members' addresses even if everything below fails.
    if (!lack) await ensureBlackhole(this.range);
    this.#hasBlackhole = true;
    const machine = this.#machine ?? (this.#facts ? undefined : new MachineView());
    this.#machine = undefined;
    this.#mtu ||= await tunnelMtu(linkMtu);
    this.#facts ??= {
      ...facts,
      machine: `${readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim()} ${statSync("/proc/self/ns/net").ino}`,
      publicKey: lack ? undefined : await this.#tunnel.publicKey(),
    };
    const { pushed } = this;
    try {
      if (pushed && !lack)
        await this.#tunnel.update({ ...pushed, ...this.#facts }, endpoints.peers, this.#mtu);
    } finally {
      if (machine) await ensureRules(this.range, machine);
    }
  }

  async #send(): Promise<void> {
    const { members, pushed } = this;
    if (this.#facts === undefined || members === undefined) return;
    const report = {
      ...this.#facts,
      ...this.#tunnel.found,
      subnet: this.#subnet,
      problem: this.#problem,
      members,
    };
    // A control plane of an earlier release drops these fields.
    const dropped = this.#hasReported &&
      !pushed?.links && { links: undefined, doubtedBy: undefined };
    // Comparing with the pushed entry also notices a control plane that was restored from a backup.
    if (
      isSameJson(pushed, { ...pushed, ...report, ...dropped, isLost: undefined }) &&
      !this.#sent &&
      !this.#failure
    )
      return;
    if (this.#sent && isSameJson(report, this.#sent.report)) {
      if (performance.now() - this.#sent.atMs > TIMEOUT_MS) this.#sent = undefined;
      return;
    }
    const posted = await this.#post(REPORT_PATH, report);
    const failure = posted.ok ? this.#keep(posted.value) : posted.error;
    if (failure && failure !== this.#failure)
      this.#options.log(`cannot report to the private network: ${failure}`);
    this.#failure = failure;
    this.#hasReported ||= posted.ok;
    this.#sent = failure ? undefined : { report, atMs: performance.now() };
  }

  /** Returns a clause if it fails. */
  #keep(subnet: string): string | undefined {
    if (subnet === this.#subnet) return undefined;
    if (!/^[\d.]+\/24$/.test(subnet)) return "the response did not come from a control plane";
    const path = join(this.#options.folder, SUBNET_FILE);
    const written = tryFile("write", path, () => writeWholeFile(path, subnet));
    if (!written.ok) return `cannot write ${path}: ${written.error.errno}`;
    if (this.#subnet)
      this.#options.log(
        `the private subnet is now ${subnet}; restart the tasks in ${this.#subnet}`,
      );
    this.#subnet = subnet;
    void this.update();
    return undefined;
  }

  async #post(path: string, body: object): Promise<Result<string, string>> {
    const text = JSON.stringify({ ...body, agentId: this.agentId?.() });
    const posted = await this.poster?.post(path, text, { timeoutMs: TIMEOUT_MS });
    if (posted?.ok) return posted;
    if (posted?.error.code === "STATUS" && posted.error.status < 429)
      return err(posted.error.body.slice(0, 500));
    return err(posted?.error.code === "REFUSED" ? posted.error.why : UNREACHABLE);
  }
}
