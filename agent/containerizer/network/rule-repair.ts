/**
 * Finds a container's firewall rules, and puts missing ones back. Pure.
 *
 * The plugins cannot do that: a second ADD fails, and DEL takes away the container's interface.
 */

import type { Rule } from "./machine-view.ts";

/** Not CNI-ADMIN, whose rules are the operator's. */
const SHARED_CHAIN = /^CNI-(?:FORWARD|HOSTPORT-\w+|ISOLATION-STAGE-\d)$/;
/** `portmap` creates one for each container. */
const MAPPING_CHAIN = /^CNI-DN-[0-9a-f]{21}$/;
/** The plugins insert these at the top of their chains, and append all others. */
const GOES_FIRST = /^filter -A FORWARD | -j CNI-(?:ADMIN|HOSTPORT-MASQ)$/;

const chainOf = (rule: Rule): string => rule.split(" ")[2] ?? "";
const targetOf = (rule: Rule): string => / -j (CNI-\S+)$/.exec(rule)?.[1] ?? "";

/** The container's own rules and those that all containers share, in the machine's order. */
export function rulesOf(
  all: Iterable<Rule>,
  { id, addresses }: { readonly id: string; readonly addresses: readonly string[] },
): readonly Rule[] {
  const rules = [...all].filter((rule) => /^\w+ -A /.test(rule));
  const isMarked = (rule: Rule): boolean => rule.includes(` id: \\"${id}\\"`);
  const ownChains = new Set(rules.filter(isMarked).map(targetOf));
  return rules.filter((rule) => {
    if (isMarked(rule) || ownChains.has(chainOf(rule))) return true;
    // Another container's port mappings jump to a shared chain too.
    if (rule.includes(' id: \\"') || MAPPING_CHAIN.test(chainOf(rule))) return false;
    const address = /^filter -A CNI-FORWARD -[sd] ([^/ ]+)/.exec(rule)?.[1];
    if (address !== undefined) return addresses.includes(address);
    return SHARED_CHAIN.test(chainOf(rule)) || SHARED_CHAIN.test(targetOf(rule));
  });
}

/** Input for `iptables-restore --noflush`, which only adds. Empty if nothing is missing. */
export function restorationOf(wanted: readonly Rule[], present: ReadonlySet<Rule>): string {
  if (wanted.every((rule) => present.has(rule))) return "";
  const rules = [...present];
  const commands = new Map<string, Set<string>>();
  // Backwards, so that each rule can go in front of the one that followed it.
  for (const [index, rule] of [...wanted.entries()].reverse()) {
    if (present.has(rule)) continue;
    const [table = "", , chain = "", ...rest] = rule.split(" ");
    const lines = commands.get(table) ?? new Set();
    commands.set(table, lines);
    for (const name of [chain, targetOf(rule)])
      if (name.startsWith("CNI-") && !present.has(`${table} :${name} -`)) lines.add(`-N ${name}`);
    const isInChain = (other: Rule): boolean => other.startsWith(`${table} -A ${chain} `);
    // Nothing may accept a packet before the isolation rules have seen it.
    const next = GOES_FIRST.test(rule)
      ? rules.find((it) => isInChain(it) && targetOf(it) !== "CNI-ISOLATION-STAGE-1")
      : wanted.slice(index + 1).find(isInChain);
    const place = next ? `-I ${chain} ${rules.filter(isInChain).indexOf(next) + 1}` : `-A ${chain}`;
    lines.add(`${place} ${rest.join(" ")}`);
    rules.splice(next ? rules.indexOf(next) : rules.length, 0, rule);
  }
  return [...commands]
    .map(([table, lines]) => `*${table}\n${[...lines].join("\n")}\nCOMMIT\n`)
    .join("");
}

/**
 * The chains of ended containers that earlier releases restored in part: they only mark packets,
 * and nothing jumps to them. A complete chain, of whatever program, also redirects packets.
 */
export function leftoverChains(all: Iterable<Rule>): ReadonlySet<string> {
  const rules = [...all].filter((rule) => rule.startsWith("nat -A "));
  const chains = new Set(rules.map(chainOf).filter((chain) => MAPPING_CHAIN.test(chain)));
  for (const rule of rules) {
    if (targetOf(rule) !== "CNI-HOSTPORT-SETMARK") chains.delete(chainOf(rule));
    chains.delete(/ -[jg] (CNI-DN-\w+)$/.exec(rule)?.[1] ?? "");
  }
  return chains;
}
