/**
 * How a task's settings for segments of the private network reach its agent: as labels of that
 * network. A user can write labels too, so the agent reads only what is well-formed.
 */

import type { Network } from "../services/task-fields.ts";
import type * as mesos from "../v1/mesos.ts";

export const SEGMENTS_MAX = 32;
/** Of all the names of a task's segments, which every agent gets for each member. */
export const SEGMENTS_LENGTH_MAX = 1_024;
/** For segments and for the names in them. */
export const SEGMENT_NAME = /^\w[\w.-]{0,252}$/;
/** Ends an alias that stands for one name for each instance, with its number in this place. */
export const NUMBERED = "*";

export interface OpenPort {
  readonly port: number;
  readonly protocol: "tcp" | "udp";
}

export interface Segmentation {
  readonly segments: readonly string[];
  readonly isInternal: boolean;
  readonly links: readonly (readonly [name: string, service: string])[];
  readonly domain: string | undefined;
  /** Routers and published ports lead to these, with or without a host port. */
  readonly ports: readonly OpenPort[];
}

export function segmentLabels(
  { segments, internal, links = {}, domain }: Network,
  ports: readonly { readonly listening: number; readonly protocols: readonly string[] }[],
): readonly { readonly key: string; readonly value: string }[] {
  if (segments === undefined) return [];
  return Object.entries({
    segments: segments.map(({ name }) => name),
    internal: [internal === true],
    links: Object.entries(links).map((link) => link.join("=")),
    domain: [domain],
    ports: ports.flatMap((it) => it.protocols.map((protocol) => `${it.listening}/${protocol}`)),
  }).map(([key, words]) => ({ key: `rimrock.${key}`, value: words.join(" ") }));
}

/** For a task that reaches what a service reaches, but must not get its clients. */
export function withoutAliases(networks: readonly Network[]): readonly Network[] {
  return networks.map((it) =>
    it.segments ? { ...it, segments: it.segments.map(({ name }) => ({ name })) } : it,
  );
}

/** Undefined for a task without segments, which is in all of them. */
export function segmentationOf({ labels }: mesos.NetworkInfo = {}): Segmentation | undefined {
  const words = (key: string): readonly string[] | undefined => {
    const label = labels?.labels?.find((it) => it.key === `rimrock.${key}`);
    return label && (label.value ?? "").split(" ");
  };
  const isName = (word: string): boolean => SEGMENT_NAME.test(word);
  const segments = words("segments")?.filter(isName).slice(0, SEGMENTS_MAX);
  if (segments === undefined) return undefined;
  const fits = (_: string, at: number) =>
    segments.slice(0, at + 1).join("").length <= SEGMENTS_LENGTH_MAX;
  return {
    segments: segments.filter(fits),
    isInternal: words("internal")?.[0] === "true",
    links: (words("links") ?? []).flatMap((word) => {
      const [name = "", service = ""] = word.split("=");
      return isName(name) ? [[name, service] as const] : [];
    }),
    domain: words("domain")?.find(isName),
    ports: openPortsIn(words("ports") ?? []),
  };
}

/** Reads words like `80/tcp`. */
export function openPortsIn(words: readonly string[]): readonly OpenPort[] {
  return words.flatMap((word) => {
    const [, port, protocol] = /^([1-9]\d{0,4})\/(tcp|udp)$/.exec(word) ?? [];
    return port ? { port: Number(port), protocol: protocol === "udp" ? "udp" : "tcp" } : [];
  });
}
