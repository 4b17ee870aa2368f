/**
 * Ranks the image platforms that a host can run. Pure. Sources: image-spec's image-index.md
 * ("platform"); the rules are those of containerd's `platforms` (`Normalize`, `Only`).
 */

/** In OCI terms: os "linux", architecture "amd64", variant "v3" or empty. */
export interface Platform {
  readonly os: string;
  readonly architecture: string;
  readonly variant: string;
}

export interface MachineFacts {
  /** Node's `process.arch`. */
  readonly architecture: string;
  readonly endianness: "BE" | "LE";
  /** From /proc/cpuinfo; used only on x86-64. */
  readonly processorFlags: ReadonlySet<string>;
}

/** Go's names, where they differ from Node's. */
const GO_NAMES: Readonly<Record<string, string>> = { x64: "amd64", ia32: "386" };
const LITTLE_ENDIAN: Readonly<Record<string, string>> = { ppc64: "ppc64le", mipsel: "mipsle" };

/** The flags that each x86-64 level adds: the psABI's table, under Linux's names. */
const AMD64_LEVELS: readonly (readonly [string, readonly string[]])[] = [
  ["v2", ["cx16", "lahf_lm", "popcnt", "sse4_1", "sse4_2", "ssse3"]],
  ["v3", ["avx", "avx2", "bmi1", "bmi2", "f16c", "fma", "abm", "movbe", "xsave"]],
  ["v4", ["avx512f", "avx512bw", "avx512cd", "avx512dq", "avx512vl"]],
];

/** The platforms that the host can run, best first. */
export function platformsOf(machine: MachineFacts): readonly Platform[] {
  const { endianness, architecture: given } = machine;
  const named = (endianness === "LE" ? LITTLE_ENDIAN[given] : undefined) ?? GO_NAMES[given];
  const architecture = named ?? given;
  const all = (name: string, ...variants: readonly string[]): readonly Platform[] =>
    variants.map((variant) => ({ os: "linux", architecture: name, variant }));
  const arm = all("arm", "v7", "v6", "v5");
  if (architecture === "amd64") {
    return [...all("amd64", ...amd64Variants(machine), ""), ...all("386", "")];
  }
  if (architecture === "arm64") return [...all("arm64", ""), ...all("arm", "v8"), ...arm];
  return architecture === "arm" ? arm : all(architecture, "");
}

function amd64Variants({ processorFlags }: MachineFacts): readonly string[] {
  const missing = AMD64_LEVELS.findIndex(
    ([, flags]) => !flags.every((flag) => processorFlags.has(flag)),
  );
  const levels = missing < 0 ? AMD64_LEVELS : AMD64_LEVELS.slice(0, missing);
  return levels.map(([level]) => level).toReversed();
}

/** The platform's index in `platforms`, if it is there. */
export function rankOf(platform: Platform, platforms: readonly Platform[]): number | undefined {
  const { os, architecture, variant } = normalized(platform);
  const rank = platforms.findIndex(
    (each) => each.os === os && each.architecture === architecture && each.variant === variant,
  );
  return rank < 0 ? undefined : rank;
}

const SYNONYMS: Readonly<Record<string, readonly [architecture: string, variant?: string]>> = {
  i386: ["386", ""],
  x86_64: ["amd64"],
  "x86-64": ["amd64"],
  aarch64: ["arm64"],
  armhf: ["arm", "v7"],
  armel: ["arm", "v6"],
};
/** The default variants. */
const PLAIN: Readonly<Record<string, string>> = { amd64: "v1", arm64: "v8" };

function normalized(platform: Platform): Platform {
  const [name, fixed] = SYNONYMS[platform.architecture.toLowerCase()] ?? [];
  const architecture = name ?? platform.architecture.toLowerCase();
  const given = (fixed ?? platform.variant).toLowerCase().replace(/^(?=\d)/, "v");
  const variant = architecture === "arm" && given === "" ? "v7" : given;
  const isPlain = variant === PLAIN[architecture];
  return { os: platform.os.toLowerCase(), architecture, variant: isPlain ? "" : variant };
}
