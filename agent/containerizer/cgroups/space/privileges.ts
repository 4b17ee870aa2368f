/**
 * Turns a container's capabilities(7) into setpriv(1) options. The names are Mesos'; setpriv
 * gets numbers, because old versions lack some names.
 */

import { capabilityNames } from "../../../../worker/protocol/tasks/isolation.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import type { CapabilityName, CapabilitySets } from "../../containerizer.ts";

export interface PrivilegeFacts {
  /** Allowed by the operator. */
  readonly allowed: readonly CapabilityName[];
  readonly asked: CapabilitySets | undefined;
  /** The command runs as root. */
  readonly isRoot: boolean;
  /** From /proc/sys/kernel/cap_last_cap. */
  readonly lastNumber: number;
}

/** All that its processes can ever acquire, provided `capabilityOptions` accepts the facts. */
export function possibleCapabilities({
  allowed,
  asked,
  isRoot,
}: Omit<PrivilegeFacts, "lastNumber">): readonly CapabilityName[] {
  const bounding = asked?.bounding ?? allowed;
  // Root gets its whole bounding set; other users get only their ambient set.
  return isRoot ? (asked?.effective ?? bounding) : bounding;
}

/** A clause, if the container may not have what it asks for. */
export function capabilityProblem({
  allowed,
  asked,
}: Pick<PrivilegeFacts, "allowed" | "asked">): string | undefined {
  const bounding = asked?.bounding ?? allowed;
  const excess = bounding.find((name) => !allowed.includes(name));
  if (excess !== undefined) return notAllowed(excess);
  const beyond = asked?.effective?.find((name) => !bounding.includes(name));
  if (beyond === undefined) return undefined;
  if (!allowed.includes(beyond)) return notAllowed(beyond);
  return `${beyond} is in the effective capabilities, but not in the bounding capabilities; add it to \`bounding_capabilities\` too`;
}

/** The error is a clause. */
export function capabilityOptions(facts: PrivilegeFacts): Result<readonly string[], string> {
  const { asked, isRoot, lastNumber } = facts;
  const problem = capabilityProblem(facts);
  if (problem !== undefined) return err(problem);
  const kept = possibleCapabilities(facts);
  const dropped = Array.from({ length: lastNumber + 1 }, (_, number) => number).filter(
    (number) => !kept.some((name) => capabilityNames.indexOf(name) === number),
  );
  const handed = isRoot ? [] : (asked?.effective ?? []).map((name) => `+${word(name)}`);
  return ok([
    ...(dropped.length === 0
      ? []
      : [`--bounding-set=${dropped.map((number) => `-cap_${number}`).join(",")}`]),
    `--inh-caps=${["-all", ...handed].join(",")}`,
    ...(handed.length === 0 ? [] : [`--ambient-caps=${handed.join(",")}`]),
  ]);
}

function word(name: CapabilityName): string {
  return `cap_${capabilityNames.indexOf(name)}`;
}

function notAllowed(name: CapabilityName): string {
  return `the capability ${name} is not allowed; remove it from the task, or add it to the agent's --allowed-capabilities`;
}

/** Parses comma-separated names, Mesos' JSON, or ALL. The error reads on from the option's name. */
export function parseCapabilities(text: string): Result<readonly CapabilityName[], string> {
  if (text.trim() === "ALL") return ok(capabilityNames);
  const json = /^\s*\{\s*"capabilities"\s*:\s*\[(.*)\]\s*\}\s*$/s.exec(text)?.[1];
  const words = (json ?? text).split(",").map((one) => one.trim().replaceAll('"', ""));
  const names: CapabilityName[] = [];
  for (const one of words.filter((each) => each !== "")) {
    const name = capabilityNames.find((known) => known === one.replace(/^CAP_/, ""));
    if (name === undefined)
      return err(`has the unknown capability '${one}'; use names like NET_RAW, or ALL`);
    names.push(name);
  }
  return ok(names);
}
