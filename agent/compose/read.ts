/**
 * Compose itself reads the files, so that variables, `.env`, profiles, `extends` and overrides mean
 * what they do there. That needs no Docker daemon.
 */

import { spawnSync } from "node:child_process";
import { existsSync, realpathSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import * as v from "valibot";
import { parseDocument, visit } from "yaml";
import { fail } from "../../worker/sdk/operation.ts";
import type { LocalContext } from "../publish/context.ts";
import { errnoOf } from "../system/files.ts";
import { originOf, relativePwd } from "./bind-sources.ts";
import {
  type ComposeFiles,
  idOf,
  mapMounts,
  type Project,
  projectSchema,
  type Report,
} from "./model.ts";
import { reportUnread } from "./unread-keys.ts";

const SILENT: Report = { warn: () => {}, reject: () => {} };
const OUTPUT_BYTES = 64 * 1024 ** 2;
const MISSING =
  "reading a Compose file needs Docker Compose 2.28 or newer, as 'docker compose' or 'docker-compose'; " +
  "install it from https://docs.docker.com/compose/install/ (the Docker daemon is needed only to build)";

interface Asked {
  /** Files to merge in order, or one directory in which Compose finds its own. */
  readonly paths: readonly string[];
  /** As after `docker compose up`. Empty: all of the active profiles. */
  readonly services: readonly string[];
}

export function readCompose(
  { environment }: LocalContext,
  { paths, services }: Asked,
  report: Report,
): ComposeFiles {
  const [first = "."] = paths;
  const isFolder = isDirectory(first);
  const folder = resolve(isFolder ? first : dirname(first));
  const config = configCommand(environment, { paths, folder, isFolder }, report);
  const override = first.replace(/(?=\.ya?ml$)/, ".override");
  if (!isFolder && paths.length === 1 && override !== first && existsSync(override))
    report.warn(override, "is not used; to merge it, add it with -f");
  if (isFolder)
    report.warn(first, "only its Compose file is applied, with its override file if there is one");
  // The JSON form leaves out a service's x-rimrock.
  const read = (more: string[], to: Report): readonly Project[] => {
    const named = services.length > 0 ? [projectIn(config(...more, "--", ...services), to)] : [];
    return [projectIn(config(...more), named.length > 0 ? SILENT : to), ...named];
  };
  const projects = read([], report);
  let unresolved: Project | undefined;
  const project = mapMounts(projects.reduce(merged), (mount, name) => {
    if (mount.type !== "bind") return mount;
    unresolved ??= read(["--no-path-resolution"], SILENT).reduce(merged);
    const written = unresolved.services[name]?.volumes.find((it) => it.target === mount.target);
    const origin = originOf(written?.source ?? "/", folder);
    if (
      origin?.base === "project" &&
      origin.below !== undefined &&
      resolve(".") !== realpathSync(folder)
    )
      report.warn(`services.${name}.volumes`, `$PWD stands for the file's folder, ${folder}`);
    return { ...mount, origin };
  });
  const selected = Object.keys(projects.at(-1)?.services ?? {});
  let defined: readonly string[] | undefined;
  return {
    project,
    selected,
    isLeftAlone(id) {
      if (selected.some((name) => idOf(name) === id)) return false;
      if (services.length > 0) return true;
      defined ??= config("--services").split("\n").map(idOf);
      return defined.includes(id);
    },
    folder,
    variable: (name) =>
      environment[name] ??
      config("--environment")
        .replace(/\n$/, "")
        // A value may have several lines. Base64 ends in "=", so a name needs more after that.
        .split(/\n(?=[A-Za-z_][\w.-]*=[^=\n]|[A-Z_][A-Z\d_]*=(?:\n|$))/)
        .find((line) => line.startsWith(`${name}=`))
        ?.slice(name.length + 1),
  };
}

function isDirectory(path: string): boolean {
  try {
    return statSync(path).isDirectory();
  } catch (cause) {
    return fail(`${path} cannot be read (${errnoOf(cause)})`);
  }
}

/** Returns a function that runs `docker compose config`, and fails if that does. */
function configCommand(
  environment: LocalContext["environment"],
  { paths, folder, isFolder }: { paths: readonly string[]; folder: string; isFolder: boolean },
  report: Report,
): (...flags: string[]) => string {
  const files = isFolder
    ? ["--project-directory", folder]
    : paths.flatMap((it) => ["-f", resolve(it)]);
  const envFiles = environment.COMPOSE_ENV_FILES?.replace(/[^,]+/g, (path) => resolve(path));
  const env = { ...environment, COMPOSE_ENV_FILES: envFiles };
  // With `$PWD` as the folder, the project does not depend on where the command runs.
  const run = ([program = "", ...words]: readonly string[], cwd = ".", PWD = folder) =>
    spawnSync(program, words, {
      cwd,
      env: { ...env, PWD },
      encoding: "utf8",
      maxBuffer: OUTPUT_BYTES,
    });
  const isUsable = (program: string[]): boolean =>
    run([...program, "config", "--help"]).stdout?.includes("--environment") === true;
  const compose = [["docker", "compose"], ["docker-compose"]].find(isUsable) ?? fail(MISSING);
  return (...flags) => {
    // The list of services is for finding those of inactive profiles.
    const profiles = flags.includes("--services") ? ["--profile", "*"] : [];
    // With unresolved paths, Compose looks for each env_file in the current directory.
    const place = flags.includes("--no-path-resolution") ? [folder, relativePwd(folder)] : [];
    const { status, stdout, stderr, error } = run(
      [...compose, ...files, ...profiles, "config", ...flags],
      ...place,
    );
    const messages = messagesIn(stderr ?? "");
    if (status !== 0)
      fail(`Compose cannot read ${paths[0]}: ${error?.message ?? messages.join(" ")}`);
    for (const message of messages) report.warn("Compose", message);
    return stdout;
  };
}

/** For named services, Compose leaves out the others, and what only those use. */
function merged(active: Project, named: Project): Project {
  return {
    ...active,
    services: { ...named.services, ...active.services },
    volumes: { ...named.volumes, ...active.volumes },
    networks: { ...named.networks, ...active.networks },
    secrets: { ...named.secrets, ...active.secrets },
    configs: { ...named.configs, ...active.configs },
  };
}

function projectIn(output: string, report: Report): Project {
  // Compose doubles every $, so that it could read its output again.
  const document = parseDocument(output.replaceAll("$$", "$"));
  // It leaves out the quotes of a text like 12e45678, which is too large to be a number in Go.
  visit(document, {
    Scalar(_, node) {
      if (typeof node.value === "number" && String(node.value) !== node.source)
        node.value = node.source;
    },
  });
  const given: unknown = document.toJS();
  const read = v.safeParse(projectSchema, given);
  if (!read.success) {
    const [issue] = read.issues;
    fail(`cannot read ${v.getDotPath(issue)} in the output of Compose: ${issue.message}`);
  }
  reportUnread(given, read.output, report);
  return read.output;
}

function messagesIn(stderr: string): string[] {
  const lines = stderr.split("\n").filter(Boolean);
  return lines.map((line) => / msg="(.*)"$/.exec(line)?.[1]?.replace(/\\(["\\])/g, "$1") ?? line);
}
