/**
 * The addresses of the tasks' DNS server: 127.0.X.Y, and 169.254.X.Y for containers that cannot
 * reach the machine's loopback network. Each work directory has its own X.Y, so the agents of one
 * machine do not collide, as they would on a bridge's address.
 */

import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import type { Address } from "../../worker/protocol/services/endpoints.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { ignoreErrors, readIfReadable, replacePrivate } from "../system/files.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit } from "../system/programs.ts";

/** A round of repairs waits for the address. */
const ASSIGN_MS = 10_000;

export const DNS_PORT = 53;
/** For an agent that cannot have port 53, which is the only one that resolv.conf can name. */
export const OTHER_PORT = 5153;
/**
 * X stays clear of the link-local addresses of clouds (0 to 4, 123, 169 to 172), node-local DNS
 * caches (20, 25) and servers' management controllers (95).
 */
const [X_FIRST, X_COUNT] = [64, 30];
const CANDIDATES = 3;

function fileIn(workDirectory: string): string {
  return join(workDirectory, "meta", "dns-address");
}

/** The address that running tasks know comes first. */
export function candidateIps(workDirectory: string): readonly string[] {
  const digest = createHash("sha256").update(workDirectory).digest();
  const derived = Array.from({ length: CANDIDATES }, (_, n) => {
    const [x, y] = [digest.readUInt8(2 * n), digest.readUInt8(2 * n + 1)];
    return `127.0.${X_FIRST + (x % X_COUNT)}.${1 + (y % 254)}`;
  });
  const stored = readIfReadable(fileIn(workDirectory))?.match(/^127\.0\.\d+\.\d+$/) ?? [];
  return [...new Set([...stored, ...derived])];
}

/** If this fails, the next process derives the same address, unless another agent has taken it. */
export function keepIp(workDirectory: string, ip: string): void {
  const file = fileIn(workDirectory);
  if (readIfReadable(file) !== ip) replacePrivate(file, ip, ".new");
}

export function routedIpOf(loopbackIp: string): string {
  return loopbackIp.replace("127.0.", "169.254.");
}

/** The addresses by which a resolv.conf can name the server. */
export function resolverIps(address: Address | undefined): readonly string[] {
  return address?.port === DNS_PORT ? [address.ip, routedIpOf(address.ip)] : [];
}

export function isAssigned(ip: string): boolean {
  return ignoreErrors(networkInterfaces)?.lo?.some(({ address }) => address === ip) ?? false;
}

/** Adds the address to the loopback device. The error is a clause. */
export async function assignIp(ip: string): Promise<Result<void, string>> {
  if (isAssigned(ip)) return ok(undefined);
  const argv = ["address", "replace", `${ip}/32`, "dev", "lo", "scope", "host"];
  const exit = await captureProgram("ip", argv, { env: BARE_ENVIRONMENT, timeout: ASSIGN_MS });
  if (exit.code === 0) return ok(undefined);
  return err(exit.error ? "the program ip is missing; install iproute2" : describeExit("ip", exit));
}

export function unassignIp(ip: string): void {
  if (!isAssigned(ip)) return;
  const argv = ["address", "del", `${ip}/32`, "dev", "lo"];
  ignoreErrors(() => execFileSync("ip", argv, { env: BARE_ENVIRONMENT, stdio: "ignore" }));
}

const UNREACHED = 3;
/** The kernel accepts a connection even while the agent is busy. */
const PROBE = `require("net").connect(${DNS_PORT}, process.argv[1], () => process.exit(0))
  .on("error", () => process.exit(${UNREACHED})).setTimeout(3000, () => process.exit(${UNREACHED}))`;

/** Whether the address is reachable from the network of a process. Undefined: it has ended. */
export async function isReachedFrom(pid: number, ip: string): Promise<boolean | undefined> {
  const argv = [`--target=${pid}`, "--net", "--", process.execPath, "-e", PROBE, ip];
  const { code } = await captureProgram("nsenter", argv, { env: BARE_ENVIRONMENT });
  return code === 0 || code === UNREACHED ? code === 0 : undefined;
}
