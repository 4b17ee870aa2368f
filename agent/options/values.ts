/** Parsers for the values of the agent's options. Each sees one value and no other option. */

import { isAbsolute, resolve } from "node:path";
import { parseDomainText } from "../../worker/protocol/agents/domain-text.ts";
import { GPU_SHARE } from "../../worker/protocol/agents/gpu-attributes.ts";
import { HOST_NAME } from "../../worker/protocol/identifiers.ts";
import type { Address } from "../../worker/protocol/services/endpoints.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { isObject } from "../../worker/protocol/wire/descriptor.ts";
import {
  describeTextError,
  parseAttributesText,
  parseResourcesText,
} from "../../worker/resources/text.ts";
import { BYTES_FORM, parseBytes } from "../../worker/std/bytes.ts";
import { DURATION_FORM, formatDuration, parseDurationMs } from "../../worker/std/duration.ts";
import { isWithin } from "../../worker/std/paths.ts";
import { jsonOrUndefined } from "../../worker/std/plain-json.ts";
import { repeatedKey } from "../../worker/std/repeated-key.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { Secret } from "../../worker/std/secret.ts";
import type { ContainerizerName } from "../containerizer/composing.ts";
import { AMD_KIND, type DeviceKind, NVIDIA_KIND } from "../containerizer/devices/spec.ts";
import {
  type ImageSource,
  RUNTIME_CHOICES,
  type RuntimeChoice,
} from "../containerizer/images/options.ts";
import { type LinkMode, linkModes } from "../host/link/socket-transport.ts";
import {
  type ReconfigurationPolicy,
  reconfigurationPolicies,
} from "../host/stored/reconfiguration.ts";
import type { ImageGcConfig } from "../host/upkeep/sandbox-collector.ts";

/** The error completes a sentence that starts with the option's name. */
export type Parsed<T> = Result<T, string>;

/** Returns a file's text, or a clause that says why it cannot be read. */
export type ReadFile = (path: string) => Result<string, string>;

export function commaList(text: string): string[] {
  return text.split(",").map((word) => word.trim());
}

function httpUrl(text: string): URL | undefined {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  return url?.protocol === "http:" || url?.protocol === "https:" ? url : undefined;
}

export function masterUrl(text: string): Parsed<URL> {
  const url = httpUrl(text);
  if (!url) return err(`'${text}' is not a URL; write http://HOST:PORT or https://HOST`);
  const hasMore = url.search || url.hash || url.username || url.password;
  return hasMore ? err(`'${text}' must not contain a query, fragment or credentials`) : ok(url);
}

export function hostname(text: string): Parsed<string> {
  if (HOST_NAME.test(text)) return ok(text);
  return err(`'${text}' is not a host name; use letters, digits, '-' and '.'`);
}

export function ipv4(text: string): Parsed<string> {
  const octets = text.split(".");
  const isOctet = (octet: string) => /^\d{1,3}$/.test(octet) && Number(octet) < 256;
  if (octets.length === 4 && octets.every(isOctet)) return ok(text);
  return err(`'${text}' is not an IPv4 address; write one like 10.0.0.7`);
}

export function port(text: string): Parsed<number> {
  const number = /^\d{1,5}$/.test(text) ? Number(text) : 0;
  if (number >= 1 && number <= 65_535) return ok(number);
  return err(`'${text}' is not a port; write a number from 1 to 65535`);
}

export function addressWith(defaultPort: number): (text: string) => Parsed<Address> {
  return (text) => {
    const [ip = "", number = String(defaultPort), extra] = text.split(":");
    const parsed = port(number);
    if (ipv4(ip).ok && parsed.ok && extra === undefined) return ok({ ip, port: parsed.value });
    return err(`'${text}' is not an address; write one like 127.0.0.1:${defaultPort}`);
  };
}

export function routerAddress(text: string): Parsed<{ ip: string; port: number | undefined }> {
  const [ip = "", number, extra] = text.split(":");
  const isPort = number === undefined || number === "0" || port(number).ok;
  if (ipv4(ip).ok && isPort && extra === undefined)
    return ok({ ip, port: number === undefined ? undefined : Number(number) });
  return err(`'${text}' is not an address; write one like 127.0.0.1:8080`);
}

export function fileCount(text: string): Parsed<number> {
  const count = /^\d{1,3}$/.test(text) ? Number(text) : 0;
  return count >= 1 ? ok(count) : err(`'${text}' is not a number from 1 to 999`);
}

export function share(text: string): Parsed<number> {
  if (/^\d+(\.\d+)?$/.test(text) && Number(text) <= 1) return ok(Number(text));
  return err(`'${text}' is not a fraction; write a number from 0 to 1, like 0.1`);
}

export function durationMs(maxMs = Number.POSITIVE_INFINITY): (text: string) => Parsed<number> {
  return (text) => {
    const parsed = parseDurationMs(text, { bareUnit: "secs" });
    if (parsed.ok && parsed.value > 0 && parsed.value <= maxMs) return parsed;
    const limit = Number.isFinite(maxMs) ? ` and at most ${formatDuration(maxMs)}` : "";
    return err(`'${text}' is not a duration above 0${limit}; write ${DURATION_FORM}`);
  };
}

export function bytes(text: string): Parsed<number> {
  const parsed = parseBytes(text, { bareUnit: "MB" });
  return parsed.ok ? parsed : err(`'${text}' is not a size; write ${BYTES_FORM}`);
}

export function attributes(text: string): Parsed<readonly mesos.Attribute[]> {
  if (/^\s*[[{"]/.test(text)) return err("must not be JSON; use the form rack:r1;level:10");
  const parsed = parseAttributesText(text);
  return parsed.ok ? parsed : err(`: ${describeTextError(parsed.error)}`);
}

export function role(text: string): Parsed<string> {
  const parsed = parseResourcesText("cpus:1", { defaultRole: text });
  return parsed.ok ? ok(text) : err(`'${text}': ${describeTextError(parsed.error)}`);
}

export function domain(text: string): Parsed<mesos.DomainInfo> {
  const parsed = parseDomainText(text);
  return parsed.ok ? parsed : err(`'${text}' ${parsed.error}`);
}

export function reconfigurationPolicy(text: string): Parsed<ReconfigurationPolicy> {
  const policy = reconfigurationPolicies.find((name) => name === text);
  if (policy !== undefined) return ok(policy);
  return err(`'${text}' is unknown; choose ${reconfigurationPolicies.join(", ")}`);
}

export function linkMode(text: string): Parsed<LinkMode> {
  const mode = linkModes.find((name) => name === text);
  return mode ? ok(mode) : err(`'${text}' is unknown; choose ${linkModes.join(", ")}`);
}

export function path(text: string): Parsed<string> {
  return ok(resolve(text));
}

export function searchPath(text: string): Parsed<readonly string[]> {
  const directories = text.split(":").filter((directory) => directory !== "");
  if (directories.length > 0) return ok(directories.map((directory) => resolve(directory)));
  return err("names no directory");
}

export function absolutePath(text: string): Parsed<string | undefined> {
  if (text === "") return ok(undefined);
  return isAbsolute(text) ? path(text) : err(`'${text}' is a relative path; make it absolute`);
}

export function sharedDirectories(text: string): Parsed<readonly string[]> {
  const given = commaList(text);
  const relative = given.find((each) => !isAbsolute(each));
  if (relative !== undefined) return err(`'${relative}' is a relative path; make it absolute`);
  const all = [...new Set(given.map((each) => resolve(each)))];
  return ok(all.filter((each) => !all.some((outer) => outer !== each && isWithin(each, outer))));
}

export function certificates(file: string, readFile: ReadFile): Parsed<string> {
  const read = readFile(file);
  if (!read.ok) return err(`${file}: ${read.error}`);
  if (read.value.includes("-----BEGIN CERTIFICATE-----")) return read;
  return err(`${file} contains no PEM certificate`);
}

/** Refuses other kinds of token, which must not be left on a machine. */
export function joinToken(text: string): Parsed<Secret> {
  const [token = "", payload = ""] = /^[\w-]+\.([\w-]+)\.[\w-]+$/.exec(text.trim()) ?? [];
  const claims = jsonOrUndefined(Buffer.from(payload, "base64url").toString());
  if (isObject(claims) && claims.kind === "join") return ok(new Secret(token));
  return err("is not a join token; create one with `rimrock token create --kind join`");
}

/** Returns inline JSON as it is, or the absolute path of the file that holds it. */
export function dockerConfig(text: string, readFile: ReadFile): Parsed<string> {
  const isInline = text.trimStart().startsWith("{");
  const content = isInline ? ok(text) : readFile(resolve(text));
  if (!content.ok) return err(`${text}: ${content.error}`);
  if (jsonOrUndefined(content.value) !== undefined) return isInline ? content : path(text);
  return err(`${isInline ? "" : `${text} `}is not JSON; use the format of ~/.docker/config.json`);
}

/** Takes a JSON object, inline or in a file. Errors never quote a value. */
export function environment(text: string, readFile: ReadFile): Parsed<Record<string, string>> {
  const file = text.replace(/^file:\/\//, "");
  const content = text.trimStart().startsWith("{") ? ok(text) : readFile(resolve(file));
  if (!content.ok) return err(`${file}: ${content.error}`);
  const parsed = jsonOrUndefined(content.value);
  const example = '{"JAVA_HOME": "/opt/java"}';
  if (parsed === undefined) return err(`is not JSON; write an object like ${example}`);
  if (!isObject(parsed)) return err(`is not an object; write one like ${example}`);
  const repeated = repeatedKey(content.value);
  if (repeated !== undefined) return err(`: ${repeated}`);
  const variables: Record<string, string> = {};
  for (const [name, value] of Object.entries(parsed)) {
    if (!/^[^=\0]+$/.test(name)) return err(`has the invalid variable name '${name}'`);
    if (typeof value !== "string" || value.includes("\0")) {
      return err(`has a value that is not a string for ${name}; put it in quotes`);
    }
    variables[name] = value;
  }
  return ok(variables);
}

export function containerizerNames(text: string): Parsed<readonly ContainerizerName[]> {
  const names = commaList(text);
  const known = names.filter((name) => name === "mesos" || name === "docker");
  if (new Set(known).size === names.length) return ok(known);
  return err(`'${text}' must be mesos, docker or mesos,docker`);
}

export function gpuDevices(text: string): Parsed<readonly number[]> {
  if (text === "none") return ok([]);
  const words = commaList(text);
  const valid = new Set(words.filter((word) => /^\d{1,4}$/.test(word)));
  if (valid.size === words.length) return ok(words.map(Number));
  return err(`'${text}' is not a list of GPUs; use distinct device minor numbers, like 0,1`);
}

/** By minor number. */
export function gpuShares(text: string): Parsed<ReadonlyMap<number, number>> {
  const shares = new Map<number, number>();
  for (const word of commaList(text)) {
    const [, minor, count] = /^(\d{1,4}):([1-9]\d{0,3})$/.exec(word) ?? [];
    if (minor === undefined || count === "1")
      return err(`'${word}' is not GPU:SHARES (2 to 9999), like 0:4 for four shares of GPU 0`);
    if (shares.has(Number(minor))) return err(`lists GPU ${minor} twice`);
    shares.set(Number(minor), Number(count));
  }
  return ok(shares);
}

export function deviceKinds(text: string): Parsed<readonly DeviceKind[]> {
  const kinds: DeviceKind[] = [];
  for (const word of commaList(text)) {
    const [, kind, shares = "1"] = /^([\w.-]+\/[\w.-]+)(?::([1-9]\d{0,3}))?$/.exec(word) ?? [];
    if (kind === undefined)
      return err(`'${word}' is not KIND or KIND:SHARES (1 to 9999), like example.com/fuse:100`);
    if (kind === NVIDIA_KIND)
      return err(`must not list ${kind}: NVIDIA GPUs are offered without it`);
    if (kind === GPU_SHARE) return err(`must not list ${kind}; use --shared-gpus`);
    if (kind === AMD_KIND && shares !== "1") return err(`'${word}': AMD GPUs cannot be shared`);
    if (kinds.some((it) => it.kind === kind)) return err(`lists ${kind} twice`);
    kinds.push({ kind, shares: Number(shares) });
  }
  return ok(kinds);
}

/** Returns whether images are enabled. */
export function imageProviders(text: string): Parsed<boolean> {
  const names = commaList(text.toUpperCase());
  if (names.length === 1 && names[0] === "NONE") return ok(false);
  const other = names.find((name) => name !== "DOCKER");
  if (other === undefined) return ok(true);
  return err(`has the unsupported image type '${other}'; use DOCKER or NONE`);
}

export function ociRuntime(text: string): Parsed<RuntimeChoice> {
  const choice = RUNTIME_CHOICES.find((name) => name === text);
  return choice ? ok(choice) : err(`'${text}' is unknown; choose ${RUNTIME_CHOICES.join(", ")}`);
}

export function imageBackend(text: string): Parsed<true> {
  if (text === "overlay") return ok(true);
  return err(`'${text}' is not supported; the only backend is overlay`);
}

export function imageSource(text: string): Parsed<ImageSource> {
  if (text.startsWith("/")) return ok({ kind: "FOLDER", path: resolve(text) });
  const url = httpUrl(text);
  if (url === undefined) {
    const folder = "the absolute path of a directory of image archives";
    return err(`'${text}' is neither a URL like https://registry.example.com nor ${folder}`);
  }
  if (url.pathname === "/" && !url.search && !url.username) return ok({ kind: "REGISTRY", url });
  return err(`'${text}' must not contain a path, query or credentials`);
}

export function imageStore(text: string): Parsed<string> {
  // The path ends up in mount options, which mount(8) splits at these characters.
  if (!/[,:\\\s"]/.test(resolve(text))) return path(text);
  return err(
    `'${resolve(text)}' contains a comma, colon, quote, backslash or space; choose another directory`,
  );
}

const HEADROOM = 0.1;
const EVERY_MS = 3_600_000;
const NANOSECONDS_PER_MS = 1_000_000;

/** Mesos' ImageGcConfig. */
export function imageGcConfig(text: string): Parsed<ImageGcConfig> {
  const example = '{"image_disk_headroom": 0.1, "excluded_images": ["team/image:1"]}';
  let members: Record<string, unknown>;
  try {
    members = { ...JSON.parse(text) };
  } catch {
    return err(`is not JSON; write it like ${example}`);
  }
  const { image_disk_headroom: headroom = HEADROOM, image_disk_watch_interval: interval } = members;
  const { excluded_images: excluded = [], ...more } = members;
  const other = Object.keys(more).find((name) => !name.startsWith("image_disk_"));
  if (other !== undefined) return err(`has an unknown field '${other}'; see ${example}`);
  if (typeof headroom !== "number" || headroom < 0 || headroom > 1) {
    return err(": 'image_disk_headroom' must be a fraction from 0 to 1");
  }
  const nanoseconds = isObject(interval) ? Number(interval.nanoseconds) : Number.NaN;
  const everyMs = interval === undefined ? EVERY_MS : nanoseconds / NANOSECONDS_PER_MS;
  if (!(everyMs >= 1)) {
    const like = '{"nanoseconds": 60000000000}';
    return err(`: 'image_disk_watch_interval' must be a duration like ${like}`);
  }
  const names = Array.isArray(excluded) ? excluded.filter((name) => typeof name === "string") : [];
  if (!Array.isArray(excluded) || names.length < excluded.length) {
    return err(`: 'excluded_images' is not a list of names; see ${example}`);
  }
  return ok({ headroom, everyMs, excluded: names });
}
