/**
 * Compiles a profile into the BPF program that the kernel runs for each system call. Pure.
 *
 * 1. The first matching rule in the file decides; if none matches, the default action does.
 * 2. A call from another ABI (32-bit, x32) kills the process, because its numbers differ.
 * 3. All tests of a rule must hold, but two on the same argument are alternatives, as in Docker.
 * 4. An unknown call name is skipped, unless its rule is stricter than the default. Then it is an
 *    error, so that a typo cannot leave a call allowed.
 */
import { assert, defined, unreachable } from "../../../../worker/std/assert.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import type { CapabilityName } from "../../containerizer.ts";
import {
  and,
  branch,
  CODES,
  INSTRUCTIONS_MAX,
  type Instruction,
  load,
  returnValue,
} from "./instructions.ts";
import type { Action, ArgumentTest, Conditions, Profile, SystemCallRule } from "./profile.ts";
import { type Architecture, isSystemCall, systemCalls } from "./system-calls.ts";

export interface FilterFacts {
  readonly architecture: Architecture;
  /** All that the container's processes can ever acquire. */
  readonly capabilities: readonly CapabilityName[];
  readonly kernel: readonly [major: number, minor: number];
}

export interface Filter {
  readonly instructions: readonly Instruction[];
  /** Names that were skipped because Linux has no such call. */
  readonly unknownNames: readonly string[];
}

/** AUDIT_ARCH_… of linux/audit.h. */
const AUDIT_ARCHITECTURE = { x64: 0xc000003e, arm64: 0xc00000b7 } as const;
const DOCKER_ARCHITECTURE = { x64: "amd64", arm64: "arm64" } as const;
/** The first x32 call number, and the number that means "no call". */
const X32 = 0x40000000;
const NO_CALL = 0xffffffff;
/** Offsets in `struct seccomp_data`. */
const NUMBER_AT = 0;
const ARCHITECTURE_AT = 4;

/** SECCOMP_RET_…, in the kernel's order of precedence: strictest first. */
const VERDICTS: { readonly [K in Action["kind"]]: number } = {
  KILL_PROCESS: 0x80000000,
  KILL_THREAD: 0,
  TRAP: 0x00030000,
  ERRNO: 0x00050000,
  TRACE: 0x7ff00000,
  LOG: 0x7ffc0000,
  ALLOW: 0x7fff0000,
};
const STRICTEST_FIRST = Object.keys(VERDICTS);
const KILL = returnValue(VERDICTS.KILL_PROCESS);

/** The error is a clause that says what to change in the profile. */
export function compileProfile(profile: Profile, facts: FilterFacts): Result<Filter, string> {
  const { defaultAction } = profile;
  const rules = profile.rules.filter((rule) => applies(rule, facts));
  const numbered = rulesByNumber(rules, { defaultAction, architecture: facts.architecture });
  if (!numbered.ok) return numbered;
  const otherwise = verdict(defaultAction);
  const runs = runsOf(numbered.value.rules, otherwise);
  if (facts.architecture === "x64") {
    runs.push({ from: X32, leaf: [KILL] }, { from: NO_CALL, leaf: [otherwise] });
  }
  const instructions = [
    load(ARCHITECTURE_AT),
    ...branch(
      { code: CODES.IF_EQUAL, value: AUDIT_ARCHITECTURE[facts.architecture] },
      { fails: [KILL], holds: [load(NUMBER_AT), ...search(runs)] },
    ),
  ];
  if (instructions.length > INSTRUCTIONS_MAX) {
    return err(
      `the profile compiles to ${instructions.length} instructions, but the kernel allows at most 4096`,
    );
  }
  return ok({ instructions, unknownNames: numbered.value.unknownNames });
}

/** As in Docker: all included capabilities, one included architecture, nothing excluded. */
function applies({ includes, excludes }: SystemCallRule, facts: FilterFacts): boolean {
  const { capabilities, architecture } = facts;
  const isHere = ({ architectures }: Conditions): boolean =>
    architectures.includes(DOCKER_ARCHITECTURE[architecture]);
  if (!includes.capabilities.every((name) => capabilities.includes(name))) return false;
  if (excludes.capabilities.some((name) => capabilities.includes(name))) return false;
  if (includes.architectures.length > 0 && !isHere(includes)) return false;
  if (isHere(excludes)) return false;
  if (includes.kernel !== undefined && !isAtLeast(facts.kernel, includes.kernel)) return false;
  return excludes.kernel === undefined || !isAtLeast(facts.kernel, excludes.kernel);
}

function isAtLeast(
  [major, minor]: readonly [number, number],
  [wantedMajor, wantedMinor]: readonly [number, number],
): boolean {
  return major === wantedMajor ? minor >= wantedMinor : major > wantedMajor;
}

type Rules = ReadonlyMap<number, readonly SystemCallRule[]>;

function rulesByNumber(
  rules: readonly SystemCallRule[],
  facts: { readonly defaultAction: Action; readonly architecture: Architecture },
): Result<{ readonly rules: Rules; readonly unknownNames: readonly string[] }, string> {
  const numbers = systemCalls[facts.architecture];
  const found = new Map<number, SystemCallRule[]>();
  const unknown = new Set<string>();
  for (const rule of rules) {
    for (const name of rule.names) {
      const number = numbers.get(name);
      if (number !== undefined) {
        found.set(number, [...(found.get(number) ?? []), rule]);
      } else if (!isSystemCall(name)) {
        if (isStricter(rule.action, facts.defaultAction)) {
          return err(`the profile restricts an unknown system call, '${name}'`);
        }
        unknown.add(name);
      }
    }
  }
  return ok({ rules: found, unknownNames: [...unknown] });
}

function isStricter(action: Action, than: Action): boolean {
  return STRICTEST_FIRST.indexOf(action.kind) < STRICTEST_FIRST.indexOf(than.kind);
}

/** Covers the call numbers from `from` up to the next run. */
interface Run {
  readonly from: number;
  readonly leaf: readonly Instruction[];
}

/** Sorted, starting at 0. Adjacent runs with the same unconditional verdict are merged. */
function runsOf(rules: Rules, otherwise: Instruction): Run[] {
  const runs: Run[] = [];
  const add = (run: Run): void => {
    const last = runs.at(-1);
    const isSame =
      last?.leaf.length === 1 &&
      run.leaf.length === 1 &&
      last.leaf[0]?.value === run.leaf[0]?.value;
    if (!isSame) runs.push(run);
  };
  let next = 0;
  for (const [number, ofCall] of [...rules].sort(([a], [b]) => a - b)) {
    if (number > next) add({ from: next, leaf: [otherwise] });
    add({ from: number, leaf: decide(ofCall, otherwise) });
    next = number + 1;
  }
  add({ from: next, leaf: [otherwise] });
  return runs;
}

/** Chains the rules in order, dropping those after an unconditional one. */
function decide(
  [rule, ...later]: readonly SystemCallRule[],
  otherwise: Instruction,
): readonly Instruction[] {
  if (rule === undefined) return [otherwise];
  const answer = [verdict(rule.action)];
  if (rule.tests.length === 0) return answer;
  const rest = decide(later, otherwise);
  const indexes = rule.tests.map(({ index }) => index);
  const isRepeated = new Set(indexes).size < indexes.length;
  const alternatives = isRepeated ? rule.tests.map((test) => [test]) : [rule.tests];
  return [...alternatives.flatMap((tests) => testArguments(tests, answer)), ...rest];
}

/** Binary search on the call number, which is in the accumulator. */
function search(runs: readonly Run[]): readonly Instruction[] {
  const middle = runs.length >> 1;
  const { from, leaf } = defined(runs[middle], "there are runs from 0 on");
  if (runs.length === 1) return leaf;
  return branch(
    { code: CODES.IF_AT_LEAST, value: from },
    { holds: search(runs.slice(middle)), fails: search(runs.slice(0, middle)) },
  );
}

function verdict({ kind, data }: Action): Instruction {
  // `|` returns a signed 32-bit number.
  return returnValue((VERDICTS[kind] | data) >>> 0);
}

const ARGUMENTS_AT = 16;
const ARGUMENT_BYTES = 8;
const HALF_MASK = 0xffffffffn;

/** Runs `then` if all tests hold, or skips it. BPF compares the 64-bit arguments in halves. */
function testArguments(
  tests: readonly ArgumentTest[],
  then: readonly Instruction[],
): readonly Instruction[] {
  let program = then;
  for (const test of tests.toReversed()) {
    program = [...testArgument(test, program.length), ...program];
  }
  return program;
}

/** A jump target: the next step, the guarded code, or past that code. */
type Way = "NEXT" | "HOLDS" | "FAILS";

interface Step {
  readonly code: number;
  readonly value: number;
  readonly whenTrue: Way;
  readonly whenFalse: Way;
}

/** Falls through if the test holds; otherwise skips `behind` more instructions. */
function testArgument(test: ArgumentTest, behind: number): readonly Instruction[] {
  const { index, value, valueTwo, operator } = test;
  const at = ARGUMENTS_AT + index * ARGUMENT_BYTES;
  const isMasked = operator === "MASKED_EQ";
  const wanted = isMasked ? valueTwo & value : value;
  const ways = stepsOf(operator);
  const half = (offset: number, part: (of: bigint) => number, steps: Steps) => [
    load(offset),
    ...(isMasked ? [and(part(value))] : []),
    ...steps.map((step): Step => ({ ...step, value: part(wanted) })),
  ];
  const steps = [...half(at + 4, upper, ways.high), ...half(at, lower, ways.low)];
  return steps.map((step, position) => {
    if (!isStep(step)) return step;
    const left = steps.length - position - 1;
    const distance = (way: Way): number =>
      way === "NEXT" ? 0 : way === "HOLDS" ? left : left + behind;
    const [whenTrue, whenFalse] = [distance(step.whenTrue), distance(step.whenFalse)];
    assert(whenTrue <= 255 && whenFalse <= 255, "six tests are within a jump's reach");
    return { code: step.code, value: step.value, whenTrue, whenFalse };
  });
}

function isStep(step: Step | Instruction): step is Step {
  return typeof step.whenTrue === "string";
}

type Steps = readonly Omit<Step, "value">[];

/** The comparisons for the upper half, and for the lower half if the upper does not decide. */
function stepsOf(operator: ArgumentTest["operator"]): {
  readonly high: Steps;
  readonly low: Steps;
} {
  const { IF_EQUAL, IF_ABOVE, IF_AT_LEAST } = CODES;
  const equalOr = (whenFalse: Way): Steps => [{ code: IF_EQUAL, whenTrue: "NEXT", whenFalse }];
  const above = (whenTrue: Way, whenFalse: Way): Steps => [
    { code: IF_ABOVE, whenTrue, whenFalse: "NEXT" },
    ...equalOr(whenFalse),
  ];
  const last = (code: number, whenTrue: Way, whenFalse: Way): Steps => [
    { code, whenTrue, whenFalse },
  ];
  switch (operator) {
    case "EQ":
    case "MASKED_EQ":
      return { high: equalOr("FAILS"), low: last(IF_EQUAL, "HOLDS", "FAILS") };
    case "NE":
      return { high: equalOr("HOLDS"), low: last(IF_EQUAL, "FAILS", "HOLDS") };
    case "GT":
      return { high: above("HOLDS", "FAILS"), low: last(IF_ABOVE, "HOLDS", "FAILS") };
    case "GE":
      return { high: above("HOLDS", "FAILS"), low: last(IF_AT_LEAST, "HOLDS", "FAILS") };
    case "LT":
      return { high: above("FAILS", "HOLDS"), low: last(IF_AT_LEAST, "FAILS", "HOLDS") };
    case "LE":
      return { high: above("FAILS", "HOLDS"), low: last(IF_ABOVE, "FAILS", "HOLDS") };
    default:
      return unreachable(operator);
  }
}

function upper(value: bigint): number {
  return Number(value >> 32n);
}

function lower(value: bigint): number {
  return Number(value & HALF_MASK);
}
