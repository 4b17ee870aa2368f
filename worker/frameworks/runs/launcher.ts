/** What the task of a gang's member becomes with `gang.launcher`. Pure. */

import type { Ability } from "../../protocol/agents/abilities.ts";
import { LAUNCHER_PATH, type LauncherPlan } from "../../protocol/agents/launcher.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeUtf8 } from "../../protocol/wire/utf8.ts";
import { assert } from "../../std/assert.ts";

/** What the members need of their agents, besides one port each. */
export const LAUNCHER_ABILITIES: readonly Ability[] = ["launcher"];

export interface GangMember {
  /** The agent's IP address. */
  readonly address: string;
  /** Allocated to the member, and not used by its command. */
  readonly port: number;
  readonly hostname?: string;
  readonly cpus: number;
}

export interface LauncherAttempt {
  readonly members: readonly GangMember[];
  readonly index: number;
  /** From `Turn.newSecret`, once for each attempt. `Turn.random` can be guessed. */
  readonly secret: string;
}

/**
 * The agent runs the command only in member 0, once all members listen. The others listen until
 * they are killed.
 */
export function withLauncher(
  task: mesos.TaskInfo,
  { members, index, secret }: LauncherAttempt,
): mesos.TaskInfo {
  const own = members[index];
  assert(own !== undefined, "the index is that of a member");
  const plan: LauncherPlan = {
    secret,
    index,
    address: own.address,
    port: own.port,
    ...(index === 0 && {
      members: members.map(({ address, port, hostname, cpus }) => ({
        address,
        port,
        hostname,
        slots: Math.max(1, Math.floor(cpus)),
      })),
    }),
  };
  const data = encodeUtf8(JSON.stringify(plan));
  const volume: mesos.Volume = {
    container_path: LAUNCHER_PATH,
    mode: "RO",
    source: { type: "SECRET", secret: { type: "VALUE", value: { data } } },
  };
  const { container = { type: "MESOS" } } = task;
  return { ...task, container: { ...container, volumes: [...(container.volumes ?? []), volume] } };
}
