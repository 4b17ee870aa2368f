/**
 * Parses seccomp profiles in Docker's JSON format. Unknown keys are errors, because a misspelled
 * `excludes` would allow what the author meant to forbid. Pure. Sources: Docker's documentation
 * (engine/security/seccomp), runtime-spec's config-linux.md, libseccomp's seccomp.h.
 */

import { capabilityNames } from "../../../../worker/protocol/tasks/isolation.ts";
import { repeatedKey } from "../../../../worker/std/repeated-key.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import type { CapabilityName } from "../../containerizer.ts";

/** `data`: the errno for ERRNO, the tracer's message for TRACE, otherwise 0. */
export interface Action {
  readonly kind: "KILL_PROCESS" | "KILL_THREAD" | "TRAP" | "ERRNO" | "TRACE" | "LOG" | "ALLOW";
  readonly data: number;
}

/** MASKED_EQ: (argument & value) = (valueTwo & value). All values are unsigned, 64 bits. */
export interface ArgumentTest {
  /** 0 to 5. */
  readonly index: number;
  readonly operator: (typeof OPERATORS)[number];
  readonly value: bigint;
  readonly valueTwo: bigint;
}

/** Conditions that include or exclude a rule. */
export interface Conditions {
  readonly capabilities: readonly CapabilityName[];
  /** As Docker names them, like "amd64". */
  readonly architectures: readonly string[];
  /** The minimum version. */
  readonly kernel: readonly [major: number, minor: number] | undefined;
}

export interface SystemCallRule {
  readonly names: readonly string[];
  readonly action: Action;
  readonly tests: readonly ArgumentTest[];
  readonly includes: Conditions;
  readonly excludes: Conditions;
}

export interface Profile {
  readonly defaultAction: Action;
  readonly rules: readonly SystemCallRule[];
}

const EPERM = 1;
/** The kernel's MAX_ERRNO. A program would not read a larger value as an error. */
const ERRNO_MAX = 4_095;
const DATA_MAX = 0xffff;

const KINDS: { readonly [word: string]: Action["kind"] } = {
  SCMP_ACT_KILL: "KILL_THREAD",
  SCMP_ACT_KILL_THREAD: "KILL_THREAD",
  SCMP_ACT_KILL_PROCESS: "KILL_PROCESS",
  SCMP_ACT_TRAP: "TRAP",
  SCMP_ACT_ERRNO: "ERRNO",
  SCMP_ACT_TRACE: "TRACE",
  SCMP_ACT_LOG: "LOG",
  SCMP_ACT_ALLOW: "ALLOW",
};

/** Profiles write them with the prefix SCMP_CMP_. */
const OPERATORS = ["NE", "LT", "LE", "EQ", "GE", "GT", "MASKED_EQ"] as const;

/** The error is a clause that says where in the profile the mistake is. */
export function parseProfile(json: string): Result<Profile, string> {
  try {
    return ok(readProfile(object(document(json), "it", PROFILE_KEYS)));
  } catch (cause) {
    // The readers below throw at the first mistake.
    return err(cause instanceof Error ? cause.message : String(cause));
  }
}

const PROFILE_KEYS = [
  ...["defaultAction", "defaultErrnoRet", "defaultErrno", "archMap", "architectures", "syscalls"],
  ...["flags", "comment"],
];

function readProfile(profile: Parsed): Profile {
  if (profile.archMap !== undefined && profile.architectures !== undefined) {
    throw new Error("the profile has both `archMap` and `architectures`; remove one of them");
  }
  // TSYNC changes nothing here: the filter is loaded while there is only one thread.
  const flag = list(profile.flags, "`flags`").find((one) => one !== "SECCOMP_FILTER_FLAG_TSYNC");
  if (flag !== undefined)
    throw new Error(`setpriv(1) cannot set the flag ${String(flag)}; remove it from the profile`);
  const defaultAction = readAction("`defaultAction`", {
    word: profile.defaultAction,
    errno: profile.defaultErrnoRet,
    errnoName: profile.defaultErrno,
  });
  const rules = list(profile.syscalls, "`syscalls`").map((rule, index) =>
    readRule(object(rule, `syscalls[${index}]`, RULE_KEYS), `syscalls[${index}]`),
  );
  return { defaultAction, rules };
}

const RULE_KEYS = [
  ...["name", "names", "action", "errnoRet", "errno", "args", "includes", "excludes", "comment"],
];

function readRule(rule: Parsed, where: string): SystemCallRule {
  const names = list(rule.names, `${where}.names`).map((name) => text(name, `${where}.names`));
  if (rule.name !== undefined) names.push(text(rule.name, `${where}.name`));
  if (names.length === 0) throw new Error(`${where} has no \`names\``);
  const action = readAction(`${where}.action`, {
    word: rule.action,
    errno: rule.errnoRet,
    errnoName: rule.errno,
  });
  return {
    names,
    action,
    tests: list(rule.args, `${where}.args`).map((test, index) =>
      readTest(object(test, `${where}.args[${index}]`, TEST_KEYS), `${where}.args[${index}]`),
    ),
    includes: readConditions(rule.includes, `${where}.includes`),
    excludes: readConditions(rule.excludes, `${where}.excludes`),
  };
}

function readAction(
  where: string,
  given: { readonly word: unknown; readonly errno: unknown; readonly errnoName: unknown },
): Action {
  const word = text(given.word, where);
  if (word === "SCMP_ACT_NOTIFY") {
    throw new Error(`${where} is SCMP_ACT_NOTIFY, which this agent does not support`);
  }
  const kind = Object.hasOwn(KINDS, word) ? KINDS[word] : undefined;
  if (kind === undefined) {
    throw new Error(`${where} '${word}' must be one of ${Object.keys(KINDS).join(", ")}`);
  }
  if (kind !== "ERRNO" && kind !== "TRACE") return { kind, data: 0 };
  if (given.errno === undefined && given.errnoName !== undefined) {
    throw new Error(`${where} specifies its errno only by name; set errnoRet to the number`);
  }
  const data = given.errno === undefined ? EPERM : number(given.errno, `the errno of ${where}`);
  const most = kind === "ERRNO" ? ERRNO_MAX : DATA_MAX;
  if (data > most) throw new Error(`the errno ${data} of ${where} is above ${most}`);
  return { kind, data };
}

const TEST_KEYS = ["index", "value", "valueTwo", "op", "comment"];
const ARGUMENT_INDEX_MAX = 5;

function readTest(test: Parsed, where: string): ArgumentTest {
  const index = number(test.index ?? 0, `${where}.index`);
  if (index > ARGUMENT_INDEX_MAX) {
    throw new Error(`${where}.index is ${index}; the argument index must be 0 to 5`);
  }
  const word = text(test.op, `${where}.op`);
  const words = OPERATORS.map((name) => `SCMP_CMP_${name}`);
  const operator = OPERATORS[words.indexOf(word)];
  if (operator === undefined) {
    throw new Error(`${where}.op '${word}' must be one of ${words.join(", ")}`);
  }
  const value = wideNumber(test.value ?? 0, `${where}.value`);
  return { index, operator, value, valueTwo: wideNumber(test.valueTwo ?? 0, `${where}.valueTwo`) };
}

function readConditions(given: unknown, where: string): Conditions {
  const { caps, arches, minKernel } = object(given ?? {}, where, ["caps", "arches", "minKernel"]);
  return {
    capabilities: list(caps, `${where}.caps`).map((cap) => readCapability(cap, `${where}.caps`)),
    architectures: list(arches, `${where}.arches`).map((arch) => text(arch, `${where}.arches`)),
    kernel: minKernel === undefined ? undefined : readVersion(minKernel, `${where}.minKernel`),
  };
}

function readCapability(given: unknown, where: string): CapabilityName {
  const word = text(given, where);
  const name = capabilityNames.find((known) => `CAP_${known}` === word.toUpperCase());
  if (name === undefined) throw new Error(`${where} has the unknown capability '${word}'`);
  return name;
}

function readVersion(given: unknown, where: string): readonly [number, number] {
  const [, major, minor] = /^(\d{1,4})\.(\d{1,4})$/.exec(text(given, where)) ?? [];
  if (major === undefined || minor === undefined) {
    throw new Error(`${where} must be a version such as 4.8`);
  }
  return [Number(major), Number(minor)];
}

/** Each reader below returns a checked value or throws. */
type Parsed = Readonly<Record<string, unknown>>;

const WIDE_MAX = 2n ** 64n - 1n;

/** Rejects any key that is not in `keys`. */
function object(value: unknown, where: string, keys: readonly string[]): Parsed {
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw new Error(`${where} must be an object`);
  }
  const stray = Object.keys(value).find((key) => !keys.includes(key));
  if (stray !== undefined) {
    throw new Error(`${where} has the unknown field '${stray}'; valid fields: ${keys.join(", ")}`);
  }
  // Callers check each value.
  return value as Parsed;
}

/** Quotes long numbers for `wideNumber`: JSON.parse would silently round 64-bit arguments. */
function document(json: string): unknown {
  const repeated = repeatedKey(json);
  if (repeated !== undefined) throw new Error(repeated);
  const kept = json.replaceAll(/"(?:[^"\\]|\\.)*"|\d{16,}/g, (piece) =>
    piece.startsWith('"') ? piece : `"${piece}"`,
  );
  try {
    return JSON.parse(kept);
  } catch {
    throw new Error(`invalid JSON: ${syntaxErrorOf(json)}`);
  }
}

/** Parses the original text, so that the error's position matches the file. */
function syntaxErrorOf(json: string): string {
  try {
    JSON.parse(json);
    return "numbers of 16 or more digits cannot have a fraction or a sign";
  } catch (cause) {
    return cause instanceof Error ? cause.message : String(cause);
  }
}

function list(given: unknown, where: string): readonly unknown[] {
  if (given === undefined || given === null) return [];
  if (!Array.isArray(given)) throw new Error(`${where} must be an array`);
  return given;
}

function text(given: unknown, where: string): string {
  if (typeof given !== "string" || given === "")
    throw new Error(`${where} must be a non-empty string`);
  return given;
}

function number(given: unknown, where: string): number {
  if (typeof given !== "number" || !Number.isSafeInteger(given) || given < 0) {
    throw new Error(`${where} must be a non-negative integer`);
  }
  return given;
}

/** Unsigned, 64 bits. */
function wideNumber(given: unknown, where: string): bigint {
  const isDigits = typeof given === "string" && /^\d{1,20}$/.test(given);
  const value = BigInt(isDigits ? given : number(given, where));
  if (value > WIDE_MAX) throw new Error(`${where} is above ${WIDE_MAX}`);
  return value;
}
