/**
 * Finds registry credentials in Docker's formats: `auths`, `credHelpers` and `credsStore` in
 * `config.json`, and the older `.dockercfg`. Each pull rereads them, so rotation needs no restart.
 *
 * As in Mesos, a task may fetch such a file into its sandbox. That file is untrusted: it is read
 * without following symlinks, and cannot name a helper program.
 */
import { execFile } from "node:child_process";
import { closeSync, constants, fstatSync, openSync, readFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";
import type { DockerError } from "./errors.ts";
import { type Json, objectOf, parseJson, text } from "./json.ts";

/** A login to a registry, with the field names of the Engine's `X-Registry-Auth`. */
export interface RegistryLogin {
  readonly serveraddress: string;
  readonly username?: string;
  readonly password?: string;
  /** A refresh token, exchanged for access tokens. */
  readonly identitytoken?: string;
  /** An access token. */
  readonly registrytoken?: string;
}

export interface CredentialSource {
  /** A path, or the file's JSON itself; undefined: `$DOCKER_CONFIG` or `~/.docker`. */
  readonly config: string | undefined;
  /** The JSON of the task's `docker.config`, which is preferred to `config` and names no helper. */
  readonly own?: string;
  readonly sandboxDirectory?: string;
}

/** Docker Hub's key in these files. */
const HUB = "https://index.docker.io/v1/";
const FILE_BYTES_MAX = 1_048_576;
const HELPER_TIMEOUT_MS = 30_000;
const IN_SANDBOX = [[".docker", "config.json"], [".dockercfg"]] as const;

/** The value of `X-Registry-Auth`; undefined for an anonymous pull. */
export async function credentialsFor(
  registry: string,
  source: CredentialSource,
): Promise<Result<string | undefined, DockerError>> {
  const login = await findLogin(registry, source);
  return login.ok ? ok(login.value && encode(login.value)) : login;
}

export async function findLogin(
  registry: string,
  { config, own, sandboxDirectory }: CredentialSource,
): Promise<Result<RegistryLogin | undefined, DockerError>> {
  for (const names of IN_SANDBOX) {
    const read = sandboxDirectory ? readOwn(sandboxDirectory, names) : ok(undefined);
    if (!read.ok) return read;
    const found = read.value && inFile(read.value, registry);
    if (found !== undefined) return ok(found);
  }
  const given = parse(own ?? "{}", "the image's `docker.config`");
  if (!given.ok) return given;
  const login = inFile(given.value, registry);
  if (login !== undefined) return ok(login);
  const read = readConfig(config);
  if (!read.ok || read.value === undefined) return read.ok ? ok(undefined) : read;
  const { file, from } = read.value;
  const helper = helperFor(file, registry);
  if (helper !== undefined) return askHelper(helper, registry, from);
  return ok(inFile(file, registry));
}

/** The keys under which a file may list a registry. */
function namesOf(registry: string): readonly string[] {
  const hub = registry === "docker.io" || registry === "index.docker.io";
  const hosts = hub ? ["docker.io", "index.docker.io", "registry-1.docker.io"] : [registry];
  return [
    ...(hub ? [HUB] : []),
    ...hosts.flatMap((host) => [host, `https://${host}`, `http://${host}`]),
    ...hosts.flatMap((host) =>
      ["/", "/v1", "/v1/", "/v2", "/v2/"].map((end) => `https://${host}${end}`),
    ),
  ];
}

function inFile(file: Json, registry: string): RegistryLogin | undefined {
  const auths = "auths" in file ? objectOf(file.auths) : file;
  const name = namesOf(registry).find((each) => Object.hasOwn(auths, each));
  if (name === undefined) return undefined;
  const entry = objectOf(auths[name]);
  const identitytoken = text(entry.identitytoken);
  if (identitytoken !== undefined) return { identitytoken, serveraddress: name };
  const registrytoken = text(entry.registrytoken);
  if (registrytoken !== undefined) return { registrytoken, serveraddress: name };
  const pair = Buffer.from(text(entry.auth) ?? "", "base64").toString("utf8");
  const colon = pair.indexOf(":");
  const username = colon < 0 ? text(entry.username) : pair.slice(0, colon);
  const password = colon < 0 ? text(entry.password) : pair.slice(colon + 1).replace(/\0+$/, "");
  if (username === undefined || password === undefined) return undefined;
  return { username, password, serveraddress: name };
}

/** URL-safe base64 with padding. Without the padding, Docker pulls anonymously. */
function encode(auth: RegistryLogin): string {
  const encoded = Buffer.from(JSON.stringify(auth)).toString("base64");
  return encoded.replaceAll("+", "-").replaceAll("/", "_");
}

/** Reads the operator's file. Only the default file may be missing. */
function readConfig(
  config: string | undefined,
): Result<{ file: Json; from: string } | undefined, DockerError> {
  if (config?.trimStart().startsWith("{") === true) {
    const from = "--docker-config";
    const file = parse(config, from);
    return file.ok ? ok({ file: file.value, from }) : file;
  }
  const path =
    config ?? join(process.env.DOCKER_CONFIG ?? join(homedir(), ".docker"), "config.json");
  try {
    const file = parse(readFileSync(path, "utf8"), path);
    return file.ok ? ok({ file: file.value, from: path }) : file;
  } catch (cause) {
    if (config === undefined && errnoOf(cause) === "ENOENT") return ok(undefined);
    return err({ code: "CREDENTIALS_UNUSABLE", from: path, why: errnoOf(cause) });
  }
}

/** Reads a file in the sandbox, which the task's author controls. */
function readOwn(sandbox: string, names: readonly string[]): Result<Json | undefined, DockerError> {
  const { O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK, O_RDONLY } = constants;
  const from = join(sandbox, ...names);
  const opened: number[] = [];
  try {
    // Open one component at a time, so that no symlink leads out of the sandbox.
    let at = openSync(sandbox, O_RDONLY | O_DIRECTORY);
    opened.push(at);
    for (const [index, name] of names.entries()) {
      const kind = index === names.length - 1 ? O_NONBLOCK : O_DIRECTORY;
      at = openSync(`/proc/self/fd/${at}/${name}`, O_RDONLY | O_NOFOLLOW | kind);
      opened.push(at);
    }
    const { size, ...found } = fstatSync(at);
    if (!fstatSync(at).isFile() || size > FILE_BYTES_MAX) {
      const why = `it must be a regular file of at most ${FILE_BYTES_MAX} bytes (mode ${found.mode.toString(8)})`;
      return err({ code: "CREDENTIALS_UNUSABLE", from, why });
    }
    return parse(readFileSync(at, "utf8"), from);
  } catch (cause) {
    const errno = errnoOf(cause);
    if (errno === "ENOENT") return ok(undefined);
    return err({ code: "CREDENTIALS_UNUSABLE", from, why: errno });
  } finally {
    for (const file of opened) closeSync(file);
  }
}

function parse(content: string, from: string): Result<Json, DockerError> {
  const file = parseJson(content);
  return file
    ? ok(file)
    : err({ code: "CREDENTIALS_UNUSABLE", from, why: "the content is not valid JSON" });
}

function helperFor(file: Json, registry: string): string | undefined {
  const helpers = objectOf(file.credHelpers);
  const name = namesOf(registry).find((each) => Object.hasOwn(helpers, each));
  const helper = name === undefined ? text(file.credsStore) : text(helpers[name]);
  return helper === "" ? undefined : helper;
}

/**
 * Runs a credential helper: the registry on stdin, JSON on stdout.
 * Protocol: https://github.com/docker/docker-credential-helpers
 */
async function askHelper(
  helper: string,
  registry: string,
  from: string,
): Promise<Result<RegistryLogin | undefined, DockerError>> {
  if (!/^[A-Za-z0-9][A-Za-z0-9._-]*$/.test(helper)) {
    return err({
      code: "CREDENTIALS_UNUSABLE",
      from,
      why: `'${helper}' is not a valid credential helper name`,
    });
  }
  const program = `docker-credential-${helper}`;
  const server = registry === "docker.io" ? HUB : registry;
  const printed = await new Promise<Result<string, string>>((resolve) => {
    const options = { timeout: HELPER_TIMEOUT_MS, maxBuffer: FILE_BYTES_MAX } as const;
    const child = execFile(program, ["get"], options, (failed, stdout) =>
      resolve(
        failed === null ? ok(stdout) : err(/not found/i.test(stdout) ? "" : whyOf(failed, stdout)),
      ),
    );
    // The callback reports a helper that fails to start or reads nothing.
    child.stdin?.on("error", () => {});
    child.stdin?.end(`${server}\n`);
  });
  if (!printed.ok) {
    // The helper has no login for this registry, so pull anonymously.
    if (printed.error === "") return ok(undefined);
    return err({ code: "CREDENTIALS_UNUSABLE", from, why: `${program}: ${printed.error}` });
  }
  const parsed = parse(printed.value, program);
  if (!parsed.ok) return parsed;
  const [username, password] = [text(parsed.value.Username), text(parsed.value.Secret)];
  // Some helpers print empty strings if they have no login.
  if (username === undefined || password === undefined || username + password === "")
    return ok(undefined);
  if (username === "<token>") return ok({ identitytoken: password, serveraddress: server });
  return ok({ username, password, serveraddress: server });
}

function whyOf(failed: Error, stdout: string): string {
  if ("code" in failed && failed.code === "ENOENT")
    return "the credential helper was not found on the agent's PATH";
  return (
    stdout.trim().slice(0, 300) || failed.message.split("\n")[0] || "the credential helper failed"
  );
}
