/**
 * A whole control plane in memory: the production hosts of master and relays behind the production
 * ports, on virtual time. The same options give the same run.
 *
 * `plane.clock.runUntil` lets time pass, and throws once a host has thrown or logged an error.
 */

import type { BuiltInName } from "../../../worker/api/built-ins.ts";
import { defaultSettings, type MasterSettings } from "../../../worker/core/state/settings.ts";
import type { MasterState } from "../../../worker/core/state/state.ts";
import type { LivesPorts } from "../../../worker/durable/backup/lives.ts";
import type { LifePorts } from "../../../worker/durable/life.ts";
import { MasterHost, type MasterPorts } from "../../../worker/durable/master-host.ts";
import {
  FrameworkHost,
  type FrameworkPorts,
} from "../../../worker/frameworks/host/framework-host.ts";
import { builtIns } from "../../../worker/frameworks/index.ts";
import { masterAccessOf } from "../../../worker/objects/master-access.ts";
import { clusterOf, type Stubs } from "../../../worker/objects/stubs.ts";
import { CLUSTER_DELETED } from "../../../worker/ports/backup.ts";
import type { Cluster } from "../../../worker/ports/ports.ts";
import type { RelayId } from "../../../worker/protocol/ids.ts";
import { RelayHost, type RelayPorts } from "../../../worker/relay/relay-host.ts";
import type { ObjectPorts } from "../../../worker/runtime/runtime.ts";
import { defined } from "../../../worker/std/assert.ts";
import { type Prng, prng } from "../../../worker/std/prng.ts";
import { uuid } from "../../../worker/std/uuid.ts";
import { Clock } from "./clock.ts";
import { Disk } from "./disk.ts";
import { FakeRecovery, keptHost } from "./kept-host.ts";
import { type Instance, MemoryObject, type ObjectOptions } from "./object.ts";
import { MemorySockets } from "./sockets.ts";
import { MemoryStore, type OpenStore } from "./store.ts";
import { MemoryTexts, type TextFaults } from "./texts.ts";

export interface ControlPlaneOptions {
  /** Absent: the master runs without its keeper, so it has no imports and restores. */
  readonly listed?: Pick<LivesPorts, "clusterId" | "directory">;
  /** Further ports of the master's followers. */
  readonly ports?: Partial<MasterPorts>;
  readonly clock?: Clock;
  readonly random?: Prng;
  readonly settings?: Partial<MasterSettings>;
  /** Absent: every write succeeds and is durable at once. */
  readonly openStore?: OpenStore;
  /** Carries a call between master and relay. Absent: it arrives at once. */
  readonly network?: <T>(call: () => Promise<T>) => Promise<T>;
  /** Carries a call to or from a built-in framework. Absent: `network` does. */
  readonly frameworkNetwork?: ControlPlaneOptions["network"];
  /** Replaces built-in frameworks. */
  readonly builtIns?: Partial<typeof builtIns>;
  /** Absent: every write of a built-in framework succeeds and is durable at once. */
  readonly textFaults?: TextFaults;
  readonly observeFramework?: (name: BuiltInName, instance: Instance) => FrameworkPorts["observe"];
  readonly observeMaster?: LifePorts["observe"];
  readonly observeRelay?: (relayId: RelayId, instance: Instance) => RelayPorts["observe"];
  readonly onRpc?: ObjectOptions<unknown>["onRpc"];
  /** Whether the error that a host logs now stems from an injected fault. */
  readonly expectsError?: (line: string) => boolean;
}

export class ControlPlane {
  readonly clock: Clock;
  readonly settings: MasterSettings;
  readonly cluster: Cluster;
  readonly master: MemoryObject<MasterHost>;
  readonly recovery = new FakeRecovery(() => this.#durable);
  /** The source of seeds and ids. */
  random: Prng;
  /** The store of the master's latest instance. */
  store = new MemoryStore();
  /** The master's turns, over all its lives. */
  turns = 0;
  /** What the hosts have logged. */
  readonly logged: string[] = [];
  relayRowsWritten = 0;
  readonly #options: ControlPlaneOptions;
  readonly #relays = new Map<RelayId, MemoryObject<RelayHost>>();
  readonly #sockets = new Map<RelayId, MemorySockets>();
  readonly #frameworks = new Map<BuiltInName, MemoryObject<FrameworkHost>>();
  readonly #texts = new Map<BuiltInName, MemoryTexts>();
  readonly #stubs: Stubs = {
    master: () => this.master.stub(),
    relay: (relayId) => this.relay(relayId).stub(),
    framework: (name) => this.framework(name).stub(),
  };
  #durable = new Disk();
  #state: MasterState | undefined;

  constructor(options: ControlPlaneOptions = {}) {
    this.#options = options;
    this.clock = options.clock ?? new Clock();
    this.random = options.random ?? prng(1);
    this.settings = { ...defaultSettings, ...options.settings };
    this.cluster = clusterOf(this.#stubs, { hasAddress: true });
    this.master = this.#object((ports, instance) => this.#createMaster(ports, instance));
  }

  /** The state of the master's latest life. Call `wake` first if it may have been evicted. */
  get state(): MasterState {
    return defined(this.#state, "the master has started");
  }

  /** Starts the master unless it is running. Takes no virtual time. */
  wake(): Promise<void> {
    return new Promise((resolve, reject) => this.master.call(() => resolve()).catch(reject));
  }

  relay(relayId: RelayId): MemoryObject<RelayHost> {
    const relay = this.#relays.get(relayId) ?? this.#newRelay(relayId);
    this.#relays.set(relayId, relay);
    return relay;
  }

  sockets(relayId: RelayId): MemorySockets {
    const sockets =
      this.#sockets.get(relayId) ?? new MemorySockets(this.clock, () => this.relay(relayId));
    this.#sockets.set(relayId, sockets);
    return sockets;
  }

  framework(name: BuiltInName): MemoryObject<FrameworkHost> {
    const framework = this.#frameworks.get(name) ?? this.#newFramework(name);
    this.#frameworks.set(name, framework);
    return framework;
  }

  /** The disk of the framework's present or next instance. */
  texts(name: BuiltInName): MemoryTexts {
    const { textFaults } = this.#options;
    const texts =
      this.#texts.get(name) ?? new MemoryTexts(textFaults && { ...textFaults, clock: this.clock });
    this.#texts.set(name, texts);
    return texts;
  }

  #createMaster(objectPorts: ObjectPorts, instance: Instance) {
    this.#durable = this.recovery.nextSession();
    const store =
      this.#options.openStore?.(this.#durable, this.clock) ?? new MemoryStore(this.#durable);
    instance.onEnd.add(() => {
      this.#durable = store.survivor();
    });
    this.store = store;
    const ports: MasterPorts = {
      // Only where a commit takes time do the callers let time pass.
      pause: async (durationMs) => {
        if (store.commitsTakeTime)
          await new Promise<void>((resolve) => objectPorts.runtime.after(durationMs, resolve));
      },
      ...objectPorts,
      clusterId: this.#options.listed?.clusterId ?? "default",
      ...this.#options.ports,
      store,
      callRelay: (call) =>
        this.#send(instance, () => this.#stubs.relay(call.relayId).fromMaster(call)),
      callBuiltIn: (name, delivered) =>
        this.#send(
          instance,
          () => this.#stubs.framework(name).exchange(delivered),
          this.#options.frameworkNetwork,
        ),
      observe: (state, stamped) => {
        if (instance.status === "ENDED") return () => {};
        this.#state = state;
        this.turns++;
        return this.#options.observeMaster?.(state, stamped) ?? (() => {});
      },
    };
    const { settings, recovery } = this;
    const { listed } = this.#options;
    const host = new MasterHost(ports, settings);
    const kept =
      listed &&
      keptHost(host, {
        ...objectPorts,
        ...listed,
        store,
        settings,
        recovery,
        onListed: () => {},
        exclusively: (work) => work(),
        deleteAll: async () => store.disk.become(new Disk()),
      });
    return { host: kept ?? host, sync: () => store.sync() };
  }

  #newRelay(relayId: RelayId): MemoryObject<RelayHost> {
    const stored = new Map<string, unknown>();
    return this.#object((objectPorts, instance) => {
      const ports: RelayPorts = {
        ...objectPorts,
        store: {
          get: async <T>(key: string) => stored.get(key) as T | undefined,
          put: (key, value) => {
            this.relayRowsWritten++;
            return instance.write(() => stored.set(key, value));
          },
        },
        sockets: this.sockets(relayId).portsOf(instance),
        callMaster: (batch) => this.#send(instance, () => this.#stubs.master().relayBatch(batch)),
        readEndpoints: (read) =>
          this.#send(
            instance,
            () => this.#stubs.framework("services").readEndpoints(read),
            this.#options.frameworkNetwork,
          ),
        observe: this.#options.observeRelay?.(relayId, instance),
      };
      return { host: new RelayHost(ports, this.settings) };
    });
  }

  #newFramework(name: BuiltInName): MemoryObject<FrameworkHost> {
    const { observeFramework, frameworkNetwork } = this.#options;
    return this.#object((objectPorts, instance) => {
      const texts = this.texts(name);
      instance.onEnd.add(() => this.#texts.set(name, texts.survivor()));
      const host = new FrameworkHost(this.#options.builtIns?.[name] ?? builtIns[name], {
        ...objectPorts,
        name,
        texts,
        master: masterAccessOf(this.cluster),
        requestExchange: (early) =>
          this.#send(instance, () => this.#stubs.master().collect(name, early), frameworkNetwork),
        reportEndpoints: (id) =>
          this.#send(instance, () => this.#stubs.relay(id).endpointsChanged(id), frameworkNetwork),
        observe: observeFramework?.(name, instance),
      });
      const wipe = () => {
        instance.end(CLUSTER_DELETED);
        this.#texts.delete(name);
      };
      return { host: Object.assign(host, { wipe }), sync: () => texts.sync() };
    });
  }

  #send<T>(from: Instance, call: () => Promise<T>, network = this.#options.network): Promise<T> {
    return from.send(() => network?.(call) ?? call());
  }

  #object<H extends MasterHost | RelayHost | FrameworkHost>(
    create: ObjectOptions<H>["create"],
  ): MemoryObject<H> {
    const { onRpc, expectsError } = this.#options;
    const runtime = {
      uuid: () => uuid(this.random),
      seed: () => this.random.below(2 ** 32),
      log: (line: string) => void this.logged.push(line),
      logError: (line: string) => {
        this.logged.push(line);
        if (expectsError?.(line) !== true) this.clock.fail(line);
      },
    };
    return new MemoryObject({ clock: this.clock, runtime, create, onRpc });
  }
}
