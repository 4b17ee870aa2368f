/** What an accepted definition says without effect. A warning is a sentence. */

import type { TaskFields } from "../../protocol/services/task-fields.ts";
import { isOnPrivateNetwork } from "../../protocol/tasks/networks.ts";
import { isObject } from "../../protocol/wire/descriptor.ts";
import { cutText } from "../../std/cut-text.ts";
import { parameterWarnings } from "./docker-parameters.ts";
import { mayUseOwnRuntime, ownRuntimeFields, usesOwnRuntime } from "./own-runtime.ts";

const FIELDS_NAMED = 5;
const NAME_LENGTH = 60;
/** Proxies refuse responses with long headers. */
const HEADER_LENGTH = 2_000;
const WARNING_LENGTH = 1_000;

export function taskWarnings(task: TaskFields): string[] {
  const { cmd, args, env, networks, container } = task;
  const hasLabels = networks.some(({ labels = {} }) => Object.keys(labels).length > 0);
  const isOwn = task.dockerDefaults === true && usesOwnRuntime(task);
  const mayBeOwn = mayUseOwnRuntime(task);
  const keys = container?.docker?.parameters.map(({ key }) => key) ?? [];
  const streams = ["tty", "interactive"].filter((key) => keys.includes(key));
  return [
    ...parameterWarnings(task, isOwn || mayBeOwn ? streams : []),
    ...(mayBeOwn ? streams : []).map(
      (key) => `The Docker parameter '${key}' is ignored on agents with Docker.`,
    ),
    ...(isOwn ? projectWarnings(task) : []),
    ...hostNameWarnings([cmd, ...args, ...Object.values(env)]),
    ...(hasLabels && container?.type === "DOCKER"
      ? [
          "The labels in 'networks' are ignored: only the CNI plugins of a MESOS container receive them.",
        ]
      : []),
  ];
}

/** Part of what isolates projects is in each container's own network namespace (decision 37). */
function projectWarnings(task: TaskFields): string[] {
  const docker = task.container?.docker;
  if (docker === undefined || !isOnPrivateNetwork(task)) return [];
  const bounding = ownRuntimeFields(docker, task).linux_info?.bounding_capabilities;
  if (!docker.privileged && !bounding?.capabilities?.includes("NET_ADMIN")) return [];
  const what = docker.privileged ? "A privileged container" : "A container with NET_ADMIN";
  return [
    `${what} can get around the isolation from other projects on its machine. ` +
      "Use only images that you trust, or give it a machine of its own.",
  ];
}

/** The value of a `Warning` header: the clients of Marathon and Chronos refuse new fields. */
export function warningHeader(warnings: Iterable<string>): string | undefined {
  const texts: string[] = [];
  let length = 0;
  for (const warning of warnings) {
    const isFull = length > HEADER_LENGTH;
    const text = isFull ? "More warnings are omitted." : warning.slice(0, WARNING_LENGTH);
    texts.push(`299 rimrock ${JSON.stringify(text.replace(/[^ -~]/g, "?"))}`);
    length += text.length;
    if (isFull) break;
  }
  return texts.length === 0 ? undefined : texts.join(", ");
}

/** Names the fields of `sent` that its schema has dropped. `shown`: fields of responses. */
export function unknownFieldWarnings(
  sent: unknown,
  parsed: unknown,
  shown: readonly string[],
): string[] {
  const names: string[] = [];
  for (const name of droppedFields(sent, parsed)) {
    if (!shown.includes(name)) names.push(cutText(name, NAME_LENGTH));
    if (names.length === FIELDS_NAMED) break;
  }
  return names.map((name) => `The field '${name}' is unknown and is ignored.`);
}

function* droppedFields(sent: unknown, parsed: unknown): Iterable<string> {
  if (Array.isArray(sent) && Array.isArray(parsed)) {
    for (const [index, item] of sent.entries()) {
      for (const name of droppedFields(item, parsed[index])) yield `[${index}].${name}`;
    }
  } else if (isObject(sent) && isObject(parsed)) {
    for (const [key, value] of Object.entries(sent)) {
      if (isEmpty(value)) continue;
      if (!Object.hasOwn(parsed, key)) yield key;
      for (const name of droppedFields(value, parsed[key]))
        yield `${key}${Array.isArray(value) ? "" : "."}${name}`;
    }
  }
}

/** Clients send every field that they know, set or not. */
function isEmpty(value: unknown): boolean {
  return !value || (typeof value === "object" && Object.keys(value).length === 0);
}

/** Host names that DC/OS and Mesos-DNS resolve, and that work differently here. */
export function hostNameWarnings(texts: readonly unknown[]): string[] {
  const pattern = /\.thisdcos\.directory\b|\b(?:leader|master)\.mesos\b/;
  const found = new Set(texts.map((text) => typeof text === "string" && pattern.exec(text)?.[0]));
  return [...found].flatMap((name) => {
    if (!name) return [];
    return name.startsWith(".")
      ? `Names under thisdcos.directory do not resolve in Rimrock; use SERVICE.marathon.mesos, or 'rimrock service proxy'.`
      : `The name ${name} resolves to the host of the cluster's URL, which may reject other names and ports; use that URL.`;
  });
}
