/** What a gang adds to a run's rules, needs and launches. Pure. */

import {
  GANG_MEMBERS_MAX,
  GANG_PER_AGENT_MAX,
  type RunDefinition,
} from "../../protocol/runs/runs.ts";
import {
  isOnPrivateNetwork,
  MEMBER_LABEL,
  PRIVATE_NETWORK,
} from "../../protocol/tasks/networks.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { utf8Length } from "../../protocol/wire/utf8.ts";
import { type Needs, totalScalars } from "../../sdk/placement/needs.ts";
import type { Placement } from "../../sdk/placement/placer.ts";
import { reachableHostOf } from "../../sdk/placement/site.ts";
import { assert, defined } from "../../std/assert.ts";
import { formatBytes, formatNumber } from "../../std/readable.ts";
import { textHash } from "../../std/text-hash.ts";
import type { Problems } from "../task/refusal.ts";
import { isOnHost } from "../task/task-rules.ts";
import { LAUNCHER_ABILITIES, withLauncher } from "./launcher.ts";

/** All members are launched in one step, each with its own copy of the definition. */
const LAUNCH_BYTES = 16 * 1024 ** 2;
/** One entry of RIMROCK_MEMBER_ADDRESSES, with an IPv6 address: the agents are not yet known. */
const ADDRESS_BYTES = 48;

export function* gangProblems(definition: RunDefinition): Problems {
  const { gang, each, instances = 1, networks = [] } = definition;
  if (gang === undefined) return;
  if (each) yield ["/each", "conflicts with 'gang'; tell members apart by RIMROCK_MEMBER_INDEX"];
  if (definition.maxFailedInstances !== undefined)
    yield ["/maxFailedInstances", "conflicts with 'gang', which stops at its first failure"];
  if (definition.spare)
    yield ["/spare", "conflicts with 'gang': one member without CPU time would stall all"];
  if (!isOnHost(networks) && !isOnPrivateNetwork({ networks }))
    yield [
      "/networks",
      `conflicts with 'gang': members reach each other on the agents' network or ${PRIVATE_NETWORK}`,
    ];
  if ("tasks" in definition) yield ["/tasks", "conflicts with 'gang': each member is one task"];
  else if (gang.launcher && definition.command.length === 0)
    yield ["/command", "is required with 'gang.launcher'"];
  const bytes = utf8Length(JSON.stringify({ ...definition, each: undefined }));
  // The largest n with n * (bytes + n * ADDRESS_BYTES) <= LAUNCH_BYTES.
  const root = Math.sqrt(bytes ** 2 + 4 * ADDRESS_BYTES * LAUNCH_BYTES);
  const most = Math.floor((root - bytes) / (2 * ADDRESS_BYTES));
  if (instances <= most || instances > GANG_MEMBERS_MAX) return;
  const addresses = formatBytes(instances * ADDRESS_BYTES);
  const copies = `${formatNumber(instances)} members with ${formatBytes(bytes)} of settings and files and up to ${addresses} of RIMROCK_MEMBER_ADDRESSES each`;
  yield [
    "",
    `A gang must not exceed ${formatBytes(LAUNCH_BYTES)} in total, but this one has ${copies}. ` +
      `Use at most ${formatNumber(most)} members, or put large files into an image or a volume`,
  ];
}

/** A member always has a port. The launcher takes one of its own, which comes last. */
export function memberNeeds(needs: Needs, { gang }: RunDefinition): Needs {
  if (gang === undefined) return needs;
  const parts = needs.parts.map(({ scalars, ports = [] }) => ({
    scalars,
    ports: gang.launcher || ports.length === 0 ? [...ports, 0] : ports,
  }));
  const abilities = [...(needs.abilities ?? []), ...(gang.launcher ? LAUNCHER_ABILITIES : [])];
  const perAgent = Math.min(gang.perAgent ?? Infinity, GANG_PER_AGENT_MAX);
  return { ...needs, parts, abilities, perAgent };
}

/** One attempt of a gang. `placements` are in the order of the members' indexes. */
export class Members {
  readonly #definition: RunDefinition;
  readonly #placements: readonly Placement[];
  readonly #addresses: string;
  readonly #first: { readonly address: string; readonly port: string };
  readonly #unit: string;
  /** On the private network, where addresses are not known in advance. */
  readonly #names: readonly string[] | undefined;
  readonly #launcher: Omit<Parameters<typeof withLauncher>[1], "index"> | undefined;

  constructor(
    definition: RunDefinition,
    placements: readonly Placement[],
    run: { readonly id: string; readonly needs: Needs; readonly newSecret: () => string },
  ) {
    this.#definition = definition;
    this.#placements = placements;
    this.#unit = run.id;
    const { networks = [] } = definition;
    const hash =
      isOnPrivateNetwork({ networks }) && Math.abs(textHash(run.newSecret())).toString(36);
    if (hash)
      this.#names = placements.map(
        (_, at) => `member-${at}-of-${placements.length}.${hash}.internal`,
      );
    const addressOf = ({ site }: Placement, at: number) =>
      this.#names?.[at] ?? site.ip ?? site.hostname;
    const ownPort = hash && !("tasks" in definition) && definition.ports?.[0]?.port;
    this.#addresses = placements
      .map((it, at) => `${bracketed(addressOf(it, at))}:${ownPort || portOf(it, 0)}`)
      .join();
    const first = defined(placements[0], "a gang has a member");
    this.#first = { address: addressOf(first, 0), port: String(ownPort || portOf(first, 0)) };
    const cpus = totalScalars(run.needs).get("cpus") ?? 0;
    const members = placements.map((it, at) => ({
      address: addressOf(it, at),
      port: portOf(it, -1),
      hostname: reachableHostOf(it.site),
      cpus,
    }));
    this.#launcher = definition.gang?.launcher ? { members, secret: run.newSecret() } : undefined;
  }

  /** The run's definition, with the member's variables. */
  definitionOf(index: number): RunDefinition {
    const definition = this.#definition;
    assert(!("tasks" in definition), "a member is one task");
    const port = portOf(defined(this.#placements[index], "the member is placed"), 0);
    const env = {
      RIMROCK_MEMBER_INDEX: String(index),
      RIMROCK_MEMBER_COUNT: String(this.#placements.length),
      RIMROCK_MEMBER_ADDRESSES: this.#addresses,
      ...(!this.#launcher && !definition.ports?.length && { PORT: String(port) }),
      ...(!this.#launcher && this.#trainingVariables(index, definition.gpus)),
      ...definition.env,
    };
    const name = this.#names?.[index];
    const networks = definition.networks?.map((it) =>
      name ? { ...it, labels: { ...it.labels, [MEMBER_LABEL]: name } } : it,
    );
    return { ...definition, env, networks };
  }

  /** PyTorch reads MASTER_*, and torchrun takes the defaults of its flags from PET_*. */
  #trainingVariables(index: number, gpus: number | undefined): Record<string, string> {
    const { address, port } = this.#first;
    return {
      MASTER_ADDR: address,
      MASTER_PORT: port,
      PET_MASTER_ADDR: address,
      PET_MASTER_PORT: port,
      PET_NNODES: String(this.#placements.length),
      PET_NODE_RANK: String(index),
      ...(gpus ? { PET_NPROC_PER_NODE: String(gpus) } : {}),
    };
  }

  /** Makes the launch of an instance that of a member. */
  operationOf(index: number, { launch }: mesos.OfferOperation): mesos.OfferOperation {
    const task_infos = (launch?.task_infos ?? []).map((task) => ({
      ...(this.#launcher ? withLauncher(task, { ...this.#launcher, index }) : task),
      rimrock_terms: { ...task.rimrock_terms, unit: this.#unit },
    }));
    return { type: "LAUNCH", launch: { task_infos } };
  }
}

function bracketed(address: string): string {
  return address.includes(":") ? `[${address}]` : address;
}

function portOf({ parts }: Placement, at: 0 | -1): number {
  return defined(parts[0]?.ports.at(at), "a member has a port");
}
