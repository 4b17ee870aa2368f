/**
 * A Compose project in a folder and a cluster in memory, for fast tests. The output of
 * `compose config` comes from NAME.recorded.yaml, beside the test's NAME.test.ts.
 *
 * With RIMROCK_RECORD=1, the real `docker-compose` adds what is missing. To drop the recordings
 * that no test uses, delete the file first.
 */
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { expect, onTestFinished } from "vitest";
import { parse, stringify } from "yaml";
import { relativePwd } from "../../agent/compose/bind-sources.ts";
import { openProject } from "../frameworks/api/project.ts";
import { imitateDocker } from "../simulator/data/compose/docker.ts";

type Files = Readonly<Record<string, string>>;

export interface Recording {
  /** What Compose may read, by its path in the project's folder. */
  readonly files: Files;
  /** By the arguments of `docker-compose`. */
  readonly outputs: Record<string, string>;
}

/** Stands for the temporary folder, in the recordings and in the output of commands. */
const TOP = "/TOP";
const READ_BY_COMPOSE = /compose[^/]*\.ya?ml$|\.env$/;

/** The project is /shop. Every image exists, and declares no volume, port or health check. */
export async function open(text: string, files: Files = {}, agents = undefined) {
  const project = await openProject(agents);
  const top = temporaryFolder();
  const folder = join(top, "shop");
  const file = expect.getState().testPath.replace(/\.test\.ts$/, ".recorded.yaml");
  const write = (path: string, content: string): void => put(folder, { [path]: content });
  put(folder, { "compose.yaml": text, ...files });
  let newest = 1;
  /** Points every tag to the next image, whose digest ends in its number. */
  const publish = (): number => ++newest;
  const withDocker = <T>(work: () => Promise<T>): Promise<T> => {
    const restore = imitateDocker(
      () => newest,
      (words) => replay(file, folder, words).replaceAll(TOP, top),
    );
    return work().finally(restore);
  };
  const run = async (line: string, how = {}) => {
    const { code, out, err } = await withDocker(() => project.start(line.trim(), how).end());
    await project.cluster.advance(30_000);
    return { code, out: out.replaceAll(top, TOP), err: err.replaceAll(top, TOP) };
  };
  const apply = (flags = "", how = {}) => run(`apply -f ${folder}/compose.yaml ${flags}`, how);
  const git = (...words: string[]): string =>
    execFileSync("git", words, {
      cwd: folder,
      env: { PATH: process.env.PATH },
      stdio: "pipe",
    }).toString();
  const stored = (name: string) => project.services.definition(`/shop/${name}`);
  return { ...project, folder, write, run, apply, git, stored, publish, withDocker };
}

export function recordingsIn(file: string): Recording[] {
  return fs.existsSync(file) ? parse(fs.readFileSync(file, "utf8")) : [];
}

/** Runs the real Compose. */
export function record(files: Files, command: string): string {
  const top = temporaryFolder();
  const cwd = join(top, "shop");
  put(cwd, files);
  const isUnresolved = command.includes("--no-path-resolution");
  const output = execFileSync("docker-compose", command.split(" "), {
    cwd,
    env: { PATH: process.env.PATH, HOME: top, PWD: isUnresolved ? relativePwd(cwd) : cwd },
    stdio: "pipe",
  }).toString();
  const located = output.replaceAll(top, TOP);
  // Compose lists the services in no fixed order.
  return command.includes("--services") ? located.trim().split("\n").sort().join("\n") : located;
}

function replay(file: string, folder: string, words: readonly string[]): string {
  const command = words.slice(1).join(" ").replaceAll(`${folder}/`, "").replaceAll(folder, ".");
  const paths = fs
    .readdirSync(folder, { recursive: true })
    .filter((it) => READ_BY_COMPOSE.test(it));
  const files = Object.fromEntries(
    paths.sort().map((path) => [path, fs.readFileSync(join(folder, path), "utf8")]),
  );
  const all = loaded.get(file) ?? recordingsIn(file);
  loaded.set(file, all);
  const found = all.find((it) => isDeepStrictEqual(it.files, files)) ?? { files, outputs: {} };
  if (command in found.outputs) return found.outputs[command];
  if (!process.env.RIMROCK_RECORD)
    throw new Error(`'${command}' is not recorded; run this test once with RIMROCK_RECORD=1`);
  found.outputs[command] = record(files, command);
  if (!all.includes(found)) all.push(found);
  fs.writeFileSync(file, stringify(all, { lineWidth: 0 }));
  return found.outputs[command];
}
const loaded = new Map<string, Recording[]>();

function temporaryFolder(): string {
  const top = fs.mkdtempSync(join(fs.realpathSync(tmpdir()), "rimrock-compose-"));
  onTestFinished(() => fs.rmSync(top, { recursive: true }));
  return top;
}

function put(folder: string, files: Files): void {
  for (const [path, content] of Object.entries(files)) {
    fs.mkdirSync(dirname(join(folder, path)), { recursive: true });
    fs.writeFileSync(join(folder, path), content);
  }
}
