/**
 * Attaches network namespaces to CNI networks, and undoes that after any crash. Each namespace has
 * a folder with its `AttachmentRecord`, and the files of its plugins and containers.
 *
 * 1. A plugin's call is on disk before its ADD, and until its DEL has succeeded.
 * 2. DEL gets what ADD got, even if the network's file has changed or is gone.
 * 3. A DEL is not repeated once the next one has begun: the address that it refers to may belong
 *    to another container by then.
 * 4. The caller runs one operation at a time for each namespace.
 */

import { existsSync, readdirSync, rmSync } from "node:fs";
import { open, rename } from "node:fs/promises";
import { isIPv6 } from "node:net";
import { join } from "node:path";
import { segmentationOf } from "../../../worker/protocol/tasks/segments.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf, makeDirectory, readIfExists, withFile } from "../../system/files.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit } from "../../system/programs.ts";
import { Semaphore } from "../../system/waiting.ts";
import { type ContainerId, containerId } from "../containerizer.ts";
import { type Json, parseJson } from "../docker/json.ts";
import type { ProcessIdentity } from "../supervisor/records.ts";
import { admitMappedPorts, forgetUdpFlows, mayLeaveRules, removeRules } from "./firewall-rules.ts";
import type { BridgePort } from "./guard.ts";
import { removeLeftoverChains } from "./leftover-chains.ts";
import { MachineView } from "./machine-view.ts";
import { withMachineMtu } from "./mtu.ts";
import { endHolder, namespacePath, startHolder } from "./namespace-holder.ts";
import { mapsPorts, type PluginConfig, type PluginList } from "./network-file.ts";
import { findNetwork, findPlugin } from "./networks.ts";
import type { NetworkOptions } from "./options.ts";
import { addressesIn, mapsUdp, pluginInputs, requestedAddresses } from "./plugin-messages.ts";
import { type RunProgram, withPrograms } from "./plugin-runner.ts";
import type { Addressing, Member } from "./projects.ts";
import { currentRules, type KeptRules, repairsFor, withoutNeighbors } from "./repairs.ts";
import type { NamedNetwork, NetworkError } from "./spec.ts";

/** The content of record.json. */
export interface AttachmentRecord {
  /** CNI_CONTAINERID. */
  readonly id: ContainerId;
  readonly holder: ProcessIdentity;
  readonly pluginDirectories: readonly string[];
  /** The containers that may be in the namespace. */
  members: readonly ContainerId[];
  /** The network at index N has the interface ethN. */
  readonly networks: Attachment[];
  /** Its plugins may leave rules behind: see `firewall-rules.ts`. */
  readonly hasRules: boolean;
  /** What `repair` restores. Absent in the records of earlier releases. */
  rules?: KeptRules;
  /** Set on the private network, before a container starts. */
  member?: Member;
  /** Set once its ports have the filters of `guardPort`. */
  guardedPorts?: readonly BridgePort[];
}

interface Attachment {
  readonly name: string;
  /** The inputs of the plugins whose ADD has begun, and whose DEL has not succeeded. */
  readonly calls: PluginConfig[];
  /** The latest result of an ADD. */
  result?: Json;
  /** Set if the last call's ADD failed: how many more times to try its DEL. */
  triesLeft?: number;
}

export interface AttachmentOptions extends NetworkOptions {
  readonly directory: string;
  readonly log: (line: string) => void;
}

export const PLUGIN_TIMEOUT_MS = 60_000;
/**
 * A misconfigured plugin fails its DEL as it failed its ADD. Trying forever would keep the address
 * that an earlier plugin has assigned.
 */
const TRIES_AFTER_FAILED_ADD = 3;
/** For each network. With more, a burst of launches would run plugins into their time limit. */
const PLUGINS_AT_ONCE = 8;

export class Attachments {
  readonly #options: AttachmentOptions;
  readonly #slots = new Map<string, Semaphore>();
  /** Plugins create their shared rules without a lock, so a network's first ADD runs alone. */
  readonly #firstAdds = new Map<string, Promise<unknown>>();

  constructor(options: AttachmentOptions) {
    this.#options = options;
  }

  folderOf(id: ContainerId): string {
    return join(this.#options.directory, id);
  }

  list(): readonly ContainerId[] {
    const { directory } = this.#options;
    const names = existsSync(directory) ? readdirSync(directory) : [];
    return names.map(containerId).flatMap((id) => (id.ok ? id.value : []));
  }

  /** In the background. Runs no program on a machine that has never had such a network. */
  removeLeftovers(): void {
    const { directory, log } = this.#options;
    if (existsSync(directory)) void removeLeftoverChains(log);
  }

  /** Undefined if no plugin was called. Throws if the record is unreadable. */
  read(id: ContainerId): AttachmentRecord | undefined {
    const content = readIfExists(this.#recordOf(id));
    if (content === undefined) return undefined;
    // Written whole by `save`.
    const record: AttachmentRecord = JSON.parse(content);
    if (record.rules !== undefined) record.rules = withoutNeighbors(record);
    return record;
  }

  /** Syncs, because a plugin's own files may survive a power failure. */
  async save(record: AttachmentRecord): Promise<void> {
    const path = this.#recordOf(record.id);
    await withFile(open(`${path}.new`, "w", 0o600), async (file) => {
      await file.writeFile(JSON.stringify(record));
      await file.sync();
    });
    await rename(`${path}.new`, path);
    await withFile(open(this.folderOf(record.id), "r"), (folder) => folder.sync());
  }

  /** Creates the namespace. After an error, `release` cleans up. Throws file system errors. */
  async attach(
    { id, members }: Pick<AttachmentRecord, "id" | "members">,
    infos: readonly NamedNetwork[],
    addressing?: Addressing,
  ): Promise<Result<AttachmentRecord, NetworkError>> {
    const wanted: (readonly [PluginList, NamedNetwork])[] = [];
    for (const info of infos) {
      const list = this.#find(info, addressing);
      if (!list.ok) return list;
      wanted.push([await withMachineMtu(list.value, new MachineView()), info]);
    }
    makeDirectory(this.folderOf(id), 0o700);
    const holder = await startHolder(this.#recordOf(id));
    if (!holder.ok) return failed(infos[0], holder.error);
    const { pluginDirectories } = this.#options;
    const hasRules = wanted.some(([list]) => mayLeaveRules(list));
    const { identity } = holder.value;
    const record = { id, holder: identity, pluginDirectories, members, networks: [], hasRules };
    try {
      await this.save(record);
    } catch (cause) {
      endHolder(record.holder);
      throw cause;
    }
    holder.value.keep();
    for (const [list, info] of wanted) {
      const add = () =>
        this.#withPrograms(id, list.name, (run) => this.#add(run, record, list, info));
      const first = this.#firstAdds.get(list.name);
      const adding = first === undefined ? add() : first.then(add, add);
      if (first === undefined) this.#firstAdds.set(list.name, adding);
      const added = await adding;
      if (!added.ok) return failed(info, added.error);
    }
    await this.#keepRules(record, new MachineView());
    return ok(record);
  }

  /** Returns what it could not restore, as a clause. Throws if it cannot tell. */
  async repair(record: AttachmentRecord, machine: MachineView): Promise<string | undefined> {
    if (record.rules === undefined) await this.#keepRules(record, machine);
    const suspected = await repairsFor(record, machine);
    if (suspected.ok && suspected.value.length === 0) return undefined;
    // The repair of another container may have restored what both share.
    const repairs = suspected.ok ? await repairsFor(record, new MachineView()) : suspected;
    if (!repairs.ok) throw new Error(repairs.error);
    for (const {
      what,
      argv: [file, ...argv],
      input,
    } of repairs.value) {
      // Unlike a plugin, it needs no files, so it also works on a full disk.
      const exit = await captureProgram(file, argv, {
        env: BARE_ENVIRONMENT,
        input,
        timeout: PLUGIN_TIMEOUT_MS,
      });
      if (exit.code !== 0)
        return `cannot restore ${what}: ${exit.stderr.split("\n")[0] || describeExit(file, exit)}`;
      this.#options.log(`restored ${what} for container ${record.id}`);
    }
    // A newer iptables may spell a rule differently, which would then be added in every round.
    record.rules = await currentRules(record, new MachineView());
    return undefined;
  }

  /**
   * Deletes one port's rules, because portmap's DEL would interrupt the others too. Idempotent. The
   * error is a clause. Throws file system errors.
   */
  async unmapPort(record: AttachmentRecord, hostPort: number): Promise<Result<unknown, string>> {
    const present = await currentRules({ ...record, rules: {} }, new MachineView());
    const kept = Object.entries(record.rules ?? present);
    if (!kept.some(([, rules]) => rules.some((rule) => rule.includes(" -j CNI-DN-"))))
      return err("its plugins do not map ports with iptables");
    if (kept.some(([firewall]) => !(firewall in present))) return err("cannot read its rules");
    const maps = (rule: string): boolean =>
      rule.startsWith("nat -A CNI-DN-") && rule.includes(` --dport ${hostPort} `);
    // First, so that no repair restores them.
    record.rules = Object.fromEntries(
      kept.map(([name, all]) => [name, all.filter((it) => !maps(it))]),
    );
    await this.save(record);
    return await this.#withPrograms(record.id, "", async (run) => {
      for (const [firewall, rules] of Object.entries(present)) {
        const lines = rules.filter(maps).map((rule) => rule.replace("nat -A", "-D"));
        const input = ["*nat", ...lines, "COMMIT\n"].join("\n");
        const deleted = await run([`${firewall}-restore`, "-w", "--noflush"], { input });
        if (!deleted.ok) return deleted;
      }
      for (const { calls, result } of record.networks)
        if (calls.some(mapsUdp)) await forgetUdpFlows(run, addressesIn(result));
      return ok(undefined);
    });
  }

  async #keepRules(record: AttachmentRecord, machine: MachineView): Promise<void> {
    record.rules = await currentRules(record, machine);
    if (Object.keys(record.rules).length > 0) await this.save(record);
  }

  /** One attempt to undo `attach`. Idempotent. The error is a clause. */
  async release(id: ContainerId): Promise<Result<void, string>> {
    try {
      const record = this.read(id);
      const released = record && (await this.#detach(record));
      if (released?.ok === false) return released;
      if (record !== undefined) endHolder(record.holder);
      rmSync(this.folderOf(id), { recursive: true, force: true });
      return ok(undefined);
    } catch (cause) {
      return err(`cannot use the files in ${this.folderOf(id)}: ${errnoOf(cause)}`);
    }
  }

  #find(info: NamedNetwork, addressing?: Addressing): Result<PluginList, NetworkError> {
    const list = findNetwork({ ...this.#options, ...addressing }, info.name);
    if (!list.ok) return err({ code: "NETWORK_FAILED", message: list.error });
    if (!info.port_mappings?.length || mapsPorts(list.value)) return list;
    return failed(info, "it cannot map host ports; add the portmap plugin, or remove the mappings");
  }

  async #add(
    run: RunProgram,
    record: AttachmentRecord,
    list: PluginList,
    info: NamedNetwork,
  ): Promise<Result<unknown, string>> {
    const attachment: Attachment = { name: list.name, calls: [] };
    record.networks.push(attachment);
    for (const input of pluginInputs(list, info)) {
      attachment.calls.push(input);
      await this.save(record);
      const added = await this.#call(run, "ADD", { record, attachment, input });
      const result = added.ok ? parseJson(added.value) : undefined;
      if (result === undefined) {
        attachment.triesLeft = TRIES_AFTER_FAILED_ADD;
        await this.save(record);
        return added.ok ? err(`${input.type} did not print a result in JSON`) : added;
      }
      attachment.result = result;
    }
    await this.save(record);
    const addresses = addressesIn(attachment.result);
    const ignored = requestedAddresses(info).find((address) => !addresses.includes(address));
    if (ignored !== undefined) {
      const assigned = addresses.join(", ") || "no address";
      return err(`its plugins assigned ${assigned} instead of the requested ${ignored}`);
    }
    const isFiltered = list.plugins.some(({ type }) => type === "firewall");
    const hasPorts = info.port_mappings?.length || segmentationOf(info)?.ports.length;
    for (const address of isFiltered && hasPorts ? addresses : []) {
      const admitted = await admitMappedPorts(run, { id: record.id, address });
      if (!admitted.ok) return admitted;
    }
    return ok(undefined);
  }

  /** A network that fails does not hold up the others. */
  async #detach(record: AttachmentRecord): Promise<Result<unknown, string>> {
    const { id, networks } = record;
    const errors: string[] = [];
    for (const attachment of networks.toReversed()) {
      const { name } = attachment;
      const deleted = await this.#withPrograms(id, name, (run) =>
        this.#delete(run, record, attachment),
      );
      if (!deleted.ok) errors.push(`in the network '${name}', ${deleted.error}`);
    }
    if (errors.length > 0) return err(errors.join("; "));
    if (!record.hasRules) return ok(undefined);
    const hasIpv6 = networks.some(({ result }) => addressesIn(result).some(isIPv6));
    return await this.#withPrograms(id, "", (run) => removeRules(run, { id, hasIpv6 }));
  }

  async #delete(
    run: RunProgram,
    record: AttachmentRecord,
    attachment: Attachment,
  ): Promise<Result<unknown, string>> {
    for (const input of attachment.calls.toReversed()) {
      const deleted = await this.#call(run, "DEL", { record, attachment, input });
      if (!deleted.ok) {
        if (attachment.triesLeft === undefined) return deleted;
        if (--attachment.triesLeft > 0) {
          await this.save(record);
          return deleted;
        }
        const what = `a plugin of the network '${attachment.name}' for container ${record.id}`;
        this.#options.log(`gave up on ${what}, as ADD and DEL both failed: ${deleted.error}`);
      }
      if (mapsUdp(input)) await forgetUdpFlows(run, addressesIn(attachment.result));
      attachment.calls.pop();
      attachment.triesLeft = undefined;
      await this.save(record);
    }
    return ok(undefined);
  }

  async #call(
    run: RunProgram,
    command: "ADD" | "DEL",
    call: { record: AttachmentRecord; attachment: Attachment; input: PluginConfig },
  ): Promise<Result<string, string>> {
    const { record, attachment, input } = call;
    // The operator may have moved the plugins since the ADD.
    const directories = [
      ...new Set([...record.pluginDirectories, ...this.#options.pluginDirectories]),
    ];
    const path = directories.join(":");
    const program = findPlugin(directories, input.type);
    if (program === undefined) return err(`the CNI plugin ${input.type} is not in ${path}`);
    const environment = {
      CNI_COMMAND: command,
      CNI_CONTAINERID: record.id,
      CNI_NETNS: namespacePath(record.holder) ?? "",
      CNI_IFNAME: `eth${record.networks.indexOf(attachment)}`,
      CNI_PATH: path,
    };
    const text = JSON.stringify({ ...input, prevResult: attachment.result });
    const called = await run([program], { input: text, environment });
    return called.ok ? called : err(`the CNI plugin ${called.error}`);
  }

  #withPrograms<T>(id: ContainerId, network: string, use: (run: RunProgram) => Promise<T>) {
    const slots = this.#slots.get(network) ?? new Semaphore(PLUGINS_AT_ONCE);
    this.#slots.set(network, slots);
    const place = { folder: this.folderOf(id), timeoutMs: PLUGIN_TIMEOUT_MS };
    return slots.run(() => withPrograms(place, use));
  }

  #recordOf(id: ContainerId): string {
    return join(this.folderOf(id), "record.json");
  }
}

export function failed(info: NamedNetwork | undefined, why: string): Result<never, NetworkError> {
  return err({
    code: "NETWORK_FAILED",
    message: `Cannot join the network '${info?.name}': ${why}`,
  });
}
