/** Lists and looks up a cluster's frameworks. */

import { isBuiltIn } from "../../../../worker/protocol/access/built-in-principal.ts";
import { idPrefix, shortId } from "../../../../worker/protocol/ids.ts";
import type * as master from "../../../../worker/protocol/v1/master.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { orFail } from "../command.ts";
import { matching, type Noun, onlyOne } from "./names.ts";

export interface KnownFramework {
  readonly framework: master.ResponseGetFrameworksFramework;
  readonly isCompleted: boolean;
}

const frameworks: Noun<KnownFramework> = {
  noun: "framework",
  list: "rimrock framework list --all",
  idsOf: (known) => [frameworkId(known), shortId(frameworkId(known))],
  namesOf: ({ framework }) => [framework.framework_info.name],
  textOf: (known) => `${frameworkId(known)} (${known.framework.framework_info.name})`,
};

export function frameworkId({ framework }: KnownFramework): string {
  return framework.framework_info.id?.value ?? "";
}

export function shortIdOf(known: KnownFramework): string {
  return (isBuiltIn(known.framework.framework_info) ? idPrefix : shortId)(frameworkId(known));
}

/** Finds a framework by id or name, and prefers active ones to completed ones. */
export async function findFramework(operator: Operator, word: string): Promise<KnownFramework> {
  const all = orFail(matching(word, await knownFrameworks(operator), frameworks));
  const shown = all.filter((known) => shortIdOf(known) === word);
  const found = shown.length > 0 ? shown : all;
  const alive = found.filter(({ isCompleted }) => !isCompleted);
  return orFail(onlyOne(word, alive.length > 0 ? alive : found, frameworks));
}

export async function knownFrameworks(operator: Operator): Promise<readonly KnownFramework[]> {
  const { get_frameworks: answer = {} } = await operator.ask({ type: "GET_FRAMEWORKS" });
  return [
    ...(answer.frameworks ?? []).map((framework) => ({ framework, isCompleted: false })),
    ...(answer.completed_frameworks ?? []).map((framework) => ({ framework, isCompleted: true })),
  ];
}

/** Accepts a full id even if the master no longer knows it. */
export async function frameworkIdOf(operator: Operator, word: string): Promise<string> {
  return /.-\d{4,}$/.test(word) ? word : frameworkId(await findFramework(operator, word));
}
