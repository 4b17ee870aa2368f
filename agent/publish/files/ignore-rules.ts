/**
 * The patterns of a `.gitignore` file. Source: gitignore(5). Git matches bytes, not characters, so
 * all text in here has one character per byte (latin1).
 */

export interface IgnoreRule {
  /** Matches a path from the repository's root. */
  readonly pattern: RegExp;
  readonly isNegated: boolean;
  readonly isForFolders: boolean;
}

export interface RuleScope {
  /** The folder of the rules, from the repository's root: empty, or with a final slash. */
  readonly prefix: string;
  readonly ignoresCase: boolean;
}

export function parseRules(text: string, { prefix, ignoresCase }: RuleScope): IgnoreRule[] {
  const lines = text.replace(/^\xef\xbb\xbf/, "").split("\n");
  return lines.flatMap((written) => {
    if (written.startsWith("#")) return [];
    const line = written.replace(/\r$/, "").replace(/(\\.)| +$/gs, "$1");
    const glob = line.replace(/^!/, "").replace(/\/$/, "");
    const source = glob === "" ? undefined : sourceOf(glob.replace(/^\//, ""));
    if (source === undefined) return [];
    const anyDepth = glob.includes("/") ? "" : "(?:.*/)?";
    const pattern = new RegExp(
      `^${literal(prefix)}${anyDepth}${source}$`,
      ignoresCase ? "si" : "s",
    );
    return { pattern, isNegated: line.startsWith("!"), isForFolders: line.endsWith("/") };
  });
}

/** The last matching rule decides. The caller checks the path's parent folders. */
export function matchesRules(
  rules: readonly IgnoreRule[],
  { path, isFolder }: { readonly path: string; readonly isFolder: boolean },
): boolean {
  const last = rules.findLast(
    (rule) => (isFolder || !rule.isForFolders) && rule.pattern.test(path),
  );
  return last?.isNegated === false;
}

/** Stars, a bracket expression, an escaped character, or any other character. */
const TOKEN = /\*+|\[[!^]?(?=(\]?))\1(?:(?=(\[:[^\]]*:\]|\\.|[^\]\\]))\2)*\]|\\.|./gs;

/** Undefined for a malformed pattern, which matches nothing. */
function sourceOf(glob: string): string | undefined {
  let source = "";
  let skipsSlash = false;
  for (const { 0: token, index } of glob.matchAll(TOKEN)) {
    const next = glob[index + token.length];
    const isWhole = token.startsWith("**") && (glob[index - 1] ?? "/") === "/";
    if (skipsSlash) skipsSlash = false;
    else if (isWhole && next === undefined) source += ".*";
    else if (isWhole && next === "/") [source, skipsSlash] = [`${source}(?:.*/)?`, true];
    else {
      const part = tokenSource(token);
      if (part === undefined) return undefined;
      source += part;
    }
  }
  return source;
}

function tokenSource(token: string): string | undefined {
  if (token === "[" || token === "\\") return undefined;
  if (token === "?") return "[^/]";
  if (token.startsWith("*")) return "[^/]*";
  return token.startsWith("[") ? bracketSource(token.slice(1, -1)) : literal(token.slice(-1));
}

const CLASSES: ReadonlyMap<string, string> = new Map(
  Object.entries({
    alnum: "0-9A-Za-z",
    alpha: "A-Za-z",
    blank: " \\t",
    cntrl: "\\0-\\x1f\\x7f",
    digit: "0-9",
    graph: "!-~",
    lower: "a-z",
    print: " -~",
    punct: "!-/:-@\\[-`{-~",
    space: " \\t\\n\\r",
    upper: "A-Z",
    xdigit: "0-9A-Fa-f",
  }),
);

/** A class like `[:digit:]`, or a character with the optional end of its range. */
const MEMBER = /\[:([^\]]*):\]|\\?(.)(?:-\\?(.))?/gs;

function bracketSource(body: string): string | undefined {
  const isNegated = /^[!^]/.test(body);
  const members = [...body.slice(+isNegated).matchAll(MEMBER)].map(([, name, from = "", to]) => {
    if (name !== undefined) return CLASSES.get(name);
    return to !== undefined && from < to ? `${literal(from)}-${literal(to)}` : literal(from);
  });
  if (members.includes(undefined)) return undefined;
  return `(?!/)[${isNegated ? "^" : ""}${members.join("")}]`;
}

function literal(text: string): string {
  return text.replace(/\W/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`);
}
