/** The machines' image: a base image with the agent's packages. The agent is sent at each start. */
import { type ChildProcess, spawn } from "node:child_process";
import { appendFileSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { FEATURE_PACKAGES } from "../../../worker/protocol/agents/packages.ts";
import { textHash } from "../../../worker/std/text-hash.ts";
import { exitOf } from "../../system/programs.ts";
import { docker } from "./docker.ts";
import install from "./install.sh";

const IMAGE_NAME = "rimrock-machine";
const DEFAULT_BASE = "node:26-bookworm-slim";
const PACKAGES = [
  ...new Set(FEATURE_PACKAGES.map(({ name }) => name)),
  ...["crun", "wireguard-go"],
  // Tasks without an image run in the machine, and commonly use these.
  ...["ca-certificates", "curl", "procps", "python3"],
];
const PROGRESS_MS = 5_000;
const PROGRESS_COLUMNS = 90;

export interface Recipe {
  readonly base: string;
  /** The build has to pull it. */
  readonly isBaseMissing: boolean;
  readonly dockerfile: string;
  /** The image that all clusters with this recipe share. */
  readonly image: string;
  readonly isBuilt: boolean;
  /** Built from earlier recipes, or earlier versions of the same base. */
  readonly outdated: readonly string[];
}

/** A temporary cluster builds an image of its own, which it can remove without asking others. */
export function temporaryImage(cluster: string): string {
  return `${IMAGE_NAME}:temporary-${cluster}`;
}

export async function findRecipe(environment: NodeJS.ProcessEnv): Promise<Recipe> {
  const base = environment.RIMROCK_MACHINE_IMAGE || DEFAULT_BASE;
  const [baseId, listed] = await Promise.all([
    docker("image", "inspect", "--format", "{{.Id}}", "--", base),
    docker("image", "ls", "--format", "{{.Repository}}:{{.Tag}}", IMAGE_NAME),
  ]);
  const command = JSON.stringify(["sh", "-c", install, "install", ...PACKAGES]);
  const dockerfile = `FROM ${base}\nRUN ${command}\n`;
  // A user rebuilds their own base under the same name.
  const version = base !== DEFAULT_BASE && baseId.ok ? baseId.value.join() : "";
  const prefix = `${IMAGE_NAME}:${textHash(base)}-`;
  const image = `${prefix}${textHash(dockerfile + version)}`;
  const images = listed.ok ? listed.value : [];
  const outdated = images.filter((name) => name.startsWith(prefix) && name !== image);
  const isBuilt = images.includes(image);
  // Docker's exit code is the same for every failure.
  const isBaseMissing = !baseId.ok && /no such image/i.test(baseId.error);
  return { base, isBaseMissing, dockerfile, image, isBuilt, outdated };
}

export interface BuildOptions {
  readonly logFile: string;
  /** A temporary cluster's log is printed instead of named. */
  readonly isTemporary?: boolean;
  readonly signal?: AbortSignal;
  readonly report: (line: string) => void;
  /** Receives the build's process, which must not outlive the supervisor. */
  readonly onBuild: (child: ChildProcess) => void;
}

/** Reports the build's latest line every few seconds. Throws if it fails. */
export async function buildImage(
  { base, dockerfile, image }: Recipe,
  { logFile, isTemporary, signal, report, onBuild }: BuildOptions,
): Promise<void> {
  report(`Building the machines' image from ${base}, which can take a few minutes`);
  writeFileSync(logFile, "");
  const child = spawn("docker", ["build", "--force-rm", "--tag", image, "-"], {
    signal,
    detached: true,
  });
  onBuild(child);
  child.stdin.on("error", () => {}).end(dockerfile);
  let latest = "";
  for (const input of [child.stdout, child.stderr])
    createInterface({ input }).on("line", (line) => {
      appendFileSync(logFile, `${line}\n`);
      latest = line.trim().slice(0, PROGRESS_COLUMNS) || latest;
    });
  let seconds = 0;
  const timer = setInterval(() => {
    seconds += PROGRESS_MS / 1_000;
    report(`  ${seconds} s: ${latest}`);
  }, PROGRESS_MS);
  const { code } = await exitOf(child);
  clearInterval(timer);
  if (code === 0) return;
  const log = isTemporary ? "its log above" : logFile;
  throw new Error(
    `cannot build the machines' image from ${base}: see ${log}. Docker must reach the image's ` +
      "registry and Debian's packages, unless RIMROCK_MACHINE_IMAGE names an image that has node, crun and iptables",
  );
}
