/** The machine's firewall rules and interfaces, each read at most once, and only if needed. */

import { err, ok, type Result } from "../../../worker/std/result.ts";
import { ignoreErrors } from "../../system/files.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit } from "../../system/programs.ts";
import { type Json, listOf, objectOf } from "../docker/json.ts";

const READ_TIMEOUT_MS = 10_000;

export const FIREWALLS = ["iptables", "ip6tables"] as const;
export type Firewall = (typeof FIREWALLS)[number];
/** A line of iptables-save after its table's name: "nat -A OUTPUT …", or "filter :FORWARD DROP". */
export type Rule = string;

/** Errors are clauses. */
export class MachineView {
  readonly #rules: { [F in Firewall]?: Promise<Result<ReadonlySet<Rule>, string>> } = {};
  #links: Promise<Result<readonly Json[], string>> | undefined;

  rules(firewall: Firewall): Promise<Result<ReadonlySet<Rule>, string>> {
    this.#rules[firewall] ??= readRules(firewall, READ_TIMEOUT_MS);
    return this.#rules[firewall];
  }

  /** How the kernel would reach the internet, including policy routing. It sends nothing. */
  defaultRoute(): Promise<Result<Json, string>> {
    const parse = (text: string): Json => objectOf(listOf(JSON.parse(text))[0]);
    return read("ip", ["-json", "route", "get", "203.0.113.254"], parse);
  }

  links(): Promise<Result<readonly Json[], string>> {
    const parse = (text: string): Json[] => listOf(JSON.parse(text)).map(objectOf);
    this.#links ??= read("ip", ["-json", "address", "show"], parse);
    return this.#links;
  }
}

export function readRules(
  firewall: Firewall,
  timeoutMs: number,
): Promise<Result<ReadonlySet<Rule>, string>> {
  return read(`${firewall}-save`, [], (text) => new Set(rulesIn(text)), timeoutMs);
}

async function read<T>(
  file: string,
  argv: readonly string[],
  parse: (text: string) => T,
  timeoutMs = READ_TIMEOUT_MS,
): Promise<Result<T, string>> {
  const exit = await captureProgram(file, argv, {
    env: BARE_ENVIRONMENT,
    timeout: timeoutMs,
    // Rules that were cut off would count as missing.
    stdoutKept: Infinity,
  });
  if (exit.code !== 0) return err(describeExit(file, exit));
  const parsed = ignoreErrors(() => parse(exit.stdout));
  return parsed === undefined ? err(`cannot parse the output of ${file}`) : ok(parsed);
}

export function rulesIn(saved: string): readonly Rule[] {
  let table = "";
  return saved.split("\n").flatMap((line) => {
    if (line.startsWith("*")) table = line.slice(1);
    return /^(?::|-A )/.test(line) ? `${table} ${line.replace(/ \[\d+:\d+\]$/, "")}` : [];
  });
}
