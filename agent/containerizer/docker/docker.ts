/** The `docker` entry of the table of containerizers. */
import { err, ok, type Result } from "../../../worker/std/result.ts";
import {
  type ContainerizerModule,
  type ContainerizerOptions,
  describeLaunchError,
} from "../containerizer.ts";
import { DockerContainerizer } from "./docker-containerizer.ts";
import { Engine, type EngineVersion, isBefore } from "./engine.ts";
import type { DockerOptions } from "./spec.ts";

export const DOCKER_DEFAULTS: DockerOptions = {
  socketPath: "/var/run/docker.sock",
  allowPrivileged: false,
  allowVulnerable: false,
  pullStallMs: 120_000,
};

/** Checks that a compatible daemon answers, and that it has no known container escape. */
export async function checkDocker(
  options: DockerOptions,
  log: (line: string) => void = () => {},
): Promise<Result<void, { readonly why: string }>> {
  const engine = new Engine(options.socketPath);
  const versions = await engine.negotiate();
  if (!versions.ok) return err({ why: describeLaunchError(versions.error) });
  if (options.allowVulnerable) return ok(undefined);
  const [known, open] = [knownEscape(versions.value), openEscape(versions.value)];
  if (known === undefined && open !== undefined) log(open);
  if (known === undefined) return ok(undefined);
  return err({ why: `${known}, or start the agent with --docker-allow-vulnerable` });
}

const optionsOf = ({ docker }: ContainerizerOptions): DockerOptions => docker ?? DOCKER_DEFAULTS;

export const dockerContainerizer: ContainerizerModule = {
  summary: "runs containers with the Docker daemon on this machine",
  check: (options) => checkDocker(optionsOf(options), options.log),
  create: (options) => new DockerContainerizer(options, optionsOf(options)),
};

interface Escape {
  readonly id: string;
  readonly component: "Docker" | "runc";
  readonly isVulnerable: (version: Version) => boolean;
  readonly fixed: string;
  /** Version prefixes of distribution packages with a backported fix. */
  readonly patched: readonly RegExp[];
  /** Version prefixes of distribution packages that have no fix. */
  readonly unfixed?: readonly RegExp[];
}

interface Version {
  readonly numbers: readonly [number, number, number];
  /** The 6 in "1.0.0-rc6"; infinite for a final release. */
  readonly candidate: number;
}

/**
 * Versions with known container escapes. The agent refuses them, unless their distribution has no
 * fixed package; then it logs a warning.
 */
const escapes: readonly Escape[] = [
  {
    id: "CVE-2019-5736",
    component: "Docker",
    // 18.06 got a release of its own.
    isVulnerable: ({ numbers }) =>
      isBefore(numbers, [18, 9, 2]) && !(numbers[0] === 18 && numbers[1] === 6 && numbers[2] >= 2),
    fixed: "18.09.2 (or 18.06.2)",
    patched: [],
  },
  {
    id: "CVE-2019-5736",
    component: "runc",
    isVulnerable: ({ numbers, candidate }) =>
      isBefore(numbers, [1, 0, 0]) || (is(numbers, [1, 0, 0]) && candidate < 7),
    fixed: "1.0-rc7",
    patched: [/^1\.0\.0[~-]rc6\+dfsg1-[2-9]/],
  },
  {
    id: "CVE-2024-21626",
    component: "runc",
    isVulnerable: ({ numbers }) => isBefore(numbers, [1, 1, 12]),
    fixed: "1.1.12",
    // Debian 12 and 11 (DSA-5615-1), Ubuntu 22.04 and 20.04 (USN-6619-1).
    patched: [
      /^1\.1\.5\+ds1-1\+deb12u[1-9]/,
      /^1\.0\.0[~-]rc93\+ds1-5\+deb11u[3-9]/,
      /^1\.1\.7-0ubuntu1~2[02]\.04\.[2-9]/,
    ],
  },
  {
    id: "CVE-2025-31133, CVE-2025-52565, CVE-2025-52881",
    component: "runc",
    isVulnerable: ({ numbers, candidate }) =>
      isBefore(numbers, [1, 2, 8]) ||
      (numbers[1] === 3 && isBefore(numbers, [1, 3, 3])) ||
      (is(numbers, [1, 4, 0]) && candidate < 3),
    fixed: "1.2.8, 1.3.3 or later",
    // Ubuntu and others have 1.3.3 itself (USN-7851-1).
    patched: [],
    // Debian 11, 12 and 13 cannot build packages of the fixed versions.
    unfixed: [/^1\.(?:0\.0|1\.\d+)[^-]*\+ds\d+-/],
  },
];

/** Describes an escape that an upgrade would fix, if there is one. */
export function knownEscape(versions: EngineVersion): string | undefined {
  const found = escapesOf(versions).find(({ isFixable }) => isFixable);
  if (found === undefined) return undefined;
  return `${found.what} has a container escape vulnerability (${found.id}); upgrade it to ${found.fixed}`;
}

/** Describes an escape that the distribution has no fix for, if there is one. */
export function openEscape(versions: EngineVersion): string | undefined {
  const found = escapesOf(versions).find(({ isFixable }) => !isFixable);
  if (found === undefined) return undefined;
  return (
    `${found.what} has a container escape vulnerability (${found.id}), and this machine's Linux distribution has no fix: ` +
    `run only images that you trust, or install ${found.fixed} from another source`
  );
}

function escapesOf(versions: EngineVersion) {
  const given = { Docker: versions.engine, runc: versions.runc };
  return escapes.flatMap(({ id, component, isVulnerable, fixed, patched, unfixed = [] }) => {
    const text = given[component];
    const version = text === undefined ? undefined : parse(text);
    if (text === undefined || version === undefined || !isVulnerable(version)) return [];
    if (patched.some((pattern) => pattern.test(text))) return [];
    const isFixable = !unfixed.some((pattern) => pattern.test(text));
    return [{ id, what: `${component} ${text}`, fixed, isFixable }];
  });
}

/** Undefined if the version is not numeric, as in a branch build. */
function parse(text: string): Version | undefined {
  const found = /^v?(\d+)\.(\d+)(?:\.(\d+))?(?:[~-]rc\.?(\d+))?/.exec(text);
  if (found === null) return undefined;
  const candidate = found[4] === undefined ? Number.POSITIVE_INFINITY : Number(found[4]);
  return { numbers: [Number(found[1]), Number(found[2]), Number(found[3] ?? 0)], candidate };
}

function is(one: Version["numbers"], other: Version["numbers"]): boolean {
  return one.every((number, index) => number === other[index]);
}
