/**
 * Compose itself reads the files, so that variables, `.env`, profiles, `extends` and overrides mean
 * what they do there. That needs no Docker daemon.
 */

import { spawnSync } from "node:child_process";
import { existsSync, statSync } from "node:fs";
import { dirname, resolve, sep } from "node:path";
import * as v from "valibot";
import { parseDocument, visit } from "yaml";
import { isWithin } from "../../../../worker/std/paths.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { type Project, projectSchema, type Report, type Surroundings } from "./model.ts";
import { reportUnread } from "./unread-keys.ts";

export type ComposeFiles = Omit<Surroundings, "volumes" | "secretVersions">;

const OUTPUT_BYTES = 64 * 1024 ** 2;
const MISSING =
  "reading a Compose file needs Docker Compose 2.28 or newer, as 'docker compose' or 'docker-compose'; " +
  "install it from https://docs.docker.com/compose/install/ (the Docker daemon is needed only to build)";

/** `paths`: files to merge in order, or one directory in which Compose finds its own. */
export function readCompose(
  { environment }: CommandContext,
  paths: readonly string[],
  report: Report,
): ComposeFiles {
  const [first = "."] = paths;
  const isFolder = statSync(first).isDirectory();
  const folder = resolve(isFolder ? first : dirname(first));
  const files = isFolder
    ? ["--project-directory", folder]
    : paths.flatMap((it) => ["-f", resolve(it)]);
  const envFiles = environment.COMPOSE_ENV_FILES?.replace(/[^,]+/g, (path) => resolve(path));
  const env = { ...environment, COMPOSE_ENV_FILES: envFiles };
  const run = ([program = "", ...words]: readonly string[], cwd = ".") =>
    spawnSync(program, words, { cwd, env, encoding: "utf8", maxBuffer: OUTPUT_BYTES });
  const isUsable = (program: string[]): boolean =>
    run([...program, "config", "--help"]).stdout?.includes("--environment") === true;
  const compose = [["docker", "compose"], ["docker-compose"]].find(isUsable) ?? fail(MISSING);
  const config = (...flags: string[]): string => {
    // With unresolved paths, Compose looks for each env_file in the current directory.
    const cwd = flags.includes("--no-path-resolution") ? folder : ".";
    const { status, stdout, stderr, error } = run([...compose, ...files, "config", ...flags], cwd);
    const messages = messagesIn(stderr ?? "");
    if (status !== 0) fail(`Compose cannot read ${first}: ${error?.message ?? messages.join(" ")}`);
    for (const message of messages) report.warn("Compose", message);
    return stdout;
  };
  const override = first.replace(/(?=\.ya?ml$)/, ".override");
  if (!isFolder && paths.length === 1 && override !== first && existsSync(override))
    report.warn(override, "is not used; to merge it, add it with -f");
  if (isFolder)
    report.warn(first, "only its Compose file is applied, with its override file if there is one");
  // The JSON form leaves out a service's x-rimrock.
  const project = projectIn(config(), report);
  let relative: readonly string[] | undefined;
  return {
    project,
    folder,
    isRelative(source) {
      if (isWithin(source, folder, sep)) return true;
      relative ??= Object.values(projectIn(config("--no-path-resolution"), report).services)
        .flatMap(({ volumes }) => volumes.map(({ source = "" }) => source))
        .flatMap((written) => (written.startsWith(".") ? resolve(folder, written) : []));
      return relative.includes(resolve(source));
    },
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
