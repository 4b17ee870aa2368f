/** Has the gateway open the ports of `rimrock.publish` that belong on this machine. */

import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer, type Server } from "node:net";
import { type PortKey, readPortKey } from "../../worker/protocol/services/endpoints.ts";
import type { MachineView } from "../containerizer/network/machine-view.ts";
import type { Listed } from "../endpoints/copy.ts";
import { busyPorts } from "../host/launch/busy-ports.ts";
import type { Log } from "../host/log.ts";
import { readIfReadable, replacePrivate } from "../system/files.ts";
import { Semaphore } from "../system/waiting.ts";
import { type Gateway, whyClosed } from "./gateway.ts";

/** Otherwise sshd would lose its port when it restarts, or starts after the agent. */
const FREE_MS = 60_000;
/** In the file, it marks a port that was open once. */
const OPENED = "opened:";
const ANY_IP = "0.0.0.0";
const REASONS: Readonly<Record<string, string>> = {
  EADDRINUSE:
    "another program uses it. Publish another port, or free it and wait a minute. If the router has it, use rimrock.hosts",
  EADDRNOTAVAIL:
    "the machine does not have that address. Constrain the service to the machine that has it",
  RESERVED: "the agent needs it for the private network. Publish another port",
  EACCES: "the agent does not run as root. Publish a port above 1023",
  OUTER_EADDRINUSE:
    "another program uses it on the computer that runs this local cluster. Stop that program, or publish another port",
  OUTER_EACCES:
    "only root can open it on the computer that runs this local cluster. Publish a port above 1023",
};

interface Options {
  readonly gateway: Pick<Gateway, "listen" | "publishedPorts">;
  /** Those whose ports belong here. Undefined: not known yet. */
  services(): readonly Listed[] | undefined;
  readonly projects: {
    hosts(service: string): boolean;
    redirect(open: ReadonlySet<string>, machine?: MachineView): Promise<void>;
  };
  /** A host port that is mapped to a container has no socket. */
  isMapped(port: number): boolean;
  /** Ports that the agent may need later, and that may therefore look free. */
  readonly ownPorts: readonly PortKey[];
  readonly ip: string;
  readonly master: URL;
  /** Lists the ports of other programs, and its own, for the next agent process. */
  readonly file: string;
  monotonicMs(): number;
  readonly log: Log;
}

export class Publisher {
  readonly #options: Options;
  readonly #turns = new Semaphore(1);
  /** When another program last had each port. */
  readonly #busyMs = new Map<string, number>();
  /** Abstract sockets, which show the cluster's other local agents that a port is open. */
  readonly #markers = new Map<PortKey, Server>();
  #warnings = new Map<string, string>();
  /** The wanted ports that have been open. With a sentence, the port has been lost since. */
  #opened = new Map<PortKey, string | undefined>();
  #stored: string;

  constructor(options: Options) {
    this.#options = options;
    this.#stored = readIfReadable(options.file) ?? "";
    for (const word of this.#stored.match(/\S+/g) ?? [])
      if (word.startsWith(OPENED))
        this.#opened.set(word.slice(OPENED.length) as PortKey, undefined);
      else this.#busyMs.set(word, options.monotonicMs());
  }

  /** Sentences, if one of the service's ports is not open. */
  warningOf(service: string): string | undefined {
    return this.#warnings.get(service);
  }

  /** A port that has never been open is a mistake in its service, and not the machine's fault. */
  get lostPorts(): readonly string[] {
    return [...this.#opened.values()].flatMap((sentence) => sentence ?? []);
  }

  /** Call it after each change, and regularly with `machine`, whose rules it then repairs. */
  update(machine?: MachineView): Promise<void> {
    return this.#turns.run(async () => {
      const { gateway, services, projects, file, log } = this.#options;
      const [open, listed] = [gateway.publishedPorts, services()];
      if (open === undefined || listed === undefined) return;
      const wanted = new Map(
        listed.flatMap(({ id, private: { published = [], bound = [] } = {} }) =>
          [...published, ...(projects.hosts(id) ? bound : [])].map(({ key }) => [key, id] as const),
        ),
      );
      for (const key of new Set([...open, ...this.#markers.keys()]))
        if (!wanted.has(key) || this.#isOwn(key)) await this.#close(key);
      const warnings = new Map<string, string>();
      const opened = new Map<PortKey, string | undefined>();
      for (const [key, id] of wanted) {
        const isOpen = open.includes(key) && !this.#isOwn(key);
        if (isOpen) await this.#mark(key);
        const errno = isOpen ? undefined : await this.#open(key);
        if (errno === undefined || this.#opened.has(key))
          opened.set(
            key,
            errno && `It cannot reopen the published port ${key}: ${whyClosed(errno)}.`,
          );
        if (errno === undefined) continue;
        const first = warnings.get(id);
        // `CLOSED_PORT` matches this.
        const reason = `Port ${key} is not open: ${REASONS[errno] ?? errno}.`;
        warnings.set(id, first ? `${first} ${key} is closed too.` : reason);
      }
      // A rule would take any other port from its program, and anyone can hold a marker.
      const served = gateway.publishedPorts?.filter((key) => wanted.has(key) && !this.#isOwn(key));
      await projects.redirect(new Set(served), machine);
      for (const [id, text] of warnings) if (text !== this.warningOf(id)) log(`${id}: ${text}`);
      [this.#warnings, this.#opened] = [warnings, opened];
      const text = this.#toStore();
      if (text !== this.#stored && !replacePrivate(file, text, ".new").ok)
        log(`cannot write ${file}`);
      this.#stored = text;
    });
  }

  #toStore(): string {
    const opened = [...this.#opened.keys()].map((key) => OPENED + key);
    return [...this.#busyMs.keys(), ...opened].join(" ");
  }

  #isOwn(key: PortKey): boolean {
    const { port, protocol } = readPortKey(key);
    return this.#options.ownPorts.includes(`${port}/${protocol}`);
  }

  /** Returns the errno, unless this agent or another one now serves the port. */
  async #open(key: PortKey): Promise<string | undefined> {
    if (this.#isOwn(key)) return "RESERVED";
    const { gateway, monotonicMs, isMapped } = this.#options;
    const { hostIp, port, protocol } = readPortKey(key);
    // The agent's DNS server has port 53 on local addresses.
    const ip = hostIp ?? (port === 53 ? this.#options.ip : ANY_IP);
    const isMarked = await this.#mark(key);
    if (isMapped(port) || (await busyPorts([{ port, protocol }], ip, hostIp)).length > 0) {
      if (!isMarked) return void this.#busyMs.delete(key);
      this.#busyMs.set(key, monotonicMs());
    }
    const isFree = monotonicMs() - (this.#busyMs.get(key) ?? -FREE_MS) >= FREE_MS;
    const opened = isFree ? await gateway.listen(key, { ip, port }) : undefined;
    if (opened?.ok) return void this.#busyMs.delete(key);
    await this.#close(key);
    return opened?.error ?? "EADDRINUSE";
  }

  async #close(key: PortKey): Promise<void> {
    await this.#options.gateway.listen(key, undefined);
    this.#markers.get(key)?.close();
    this.#markers.delete(key);
  }

  /** False if another agent has the marker. */
  async #mark(key: PortKey): Promise<boolean> {
    if (this.#markers.has(key)) return true;
    const name = createHash("sha256").update(`${this.#options.master} ${key}`).digest("hex");
    const marker = createServer((socket) => socket.destroy()).on("error", () => {});
    await once(marker.unref().listen(`\0rimrock-${name}`), "listening").catch(() => {});
    if (marker.listening) this.#markers.set(key, marker);
    return marker.listening;
  }
}
