/** Turns advice such as "install zstd and unzip" into the command of this distribution. */

import { DISTRIBUTIONS, FEATURE_PACKAGES } from "../../worker/protocol/agents/packages.ts";

const NAMES = [
  ...DISTRIBUTIONS.flatMap(({ names }) => Object.keys(names)),
  ...FEATURE_PACKAGES.map(({ name }) => name),
  ...["bash", "coreutils", "runc"],
];
/** The longest first, because one name can start with another. */
const PACKAGE = `(?:${NAMES.sort((a, b) => b.length - a.length).join("|")})`;
/** Advice that names a version asks for more than the distribution has. */
const ADVICE = new RegExp(`\\binstall (${PACKAGE}(?: and ${PACKAGE})*)\\b(?! \\d)`, "g");

/**
 * Clauses: where to get what the distribution lacks, and last "run: COMMAND" for the rest. None
 * without a package or a known distribution. `osRelease`: from /etc/os-release.
 */
export function installAdvice(message: string, osRelease: string): readonly string[] {
  const found = DISTRIBUTIONS.find(({ pattern }) => new RegExp(pattern, "m").test(osRelease));
  if (found === undefined) return [];
  const { manager, names, notes } = found;
  const named = [...message.matchAll(ADVICE)].flatMap(([, list = ""]) => list.split(" and "));
  const clauses = [...new Set(named.flatMap((name) => notes[name] ?? []))];
  const own = [...new Set(named.map((name) => names[name] ?? name))].filter(Boolean);
  if (own.length === 0) return clauses;
  const update = manager === "apt-get" ? "apt-get update && " : "";
  return [...clauses, `run: ${update}${manager} install ${own.join(" ")}`];
}
