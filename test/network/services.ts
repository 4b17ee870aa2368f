/** What the journey and the benchmarks on the test bed share: routers, and deploying services. */
import type { AppFile } from "../../worker/protocol/services/app.ts";
import { says, type TestProcess } from "../e2e/harness.ts";
import { finished } from "../frameworks/reach/balanced.ts";
import type { Machine } from "../workloads/machine.ts";
import type { TestBed } from "./bed.ts";

export const ROUTER_PORT = 8080;

export function routerFlags({ address }: Machine): string[] {
  return ["--router", `${address}:${ROUTER_PORT}`];
}

/** One instance of a Node program with the port `http`. All other settings are the defaults. */
export function nodeService(id: string, program: string, more: Partial<AppFile> = {}): AppFile {
  const ports = more.container ? {} : { portDefinitions: [{ name: "http" }] };
  return { id, args: [process.execPath, "-e", program], cpus: 0.5, mem: 256, ...ports, ...more };
}

export function on({ name }: Machine): Pick<AppFile, "constraints"> {
  return { constraints: [["hostname", "IS", name]] };
}

/** A network of its own, with this port published on a free port of the machine. */
export function bridged(containerPort: number): Pick<AppFile, "networks" | "container"> {
  return {
    networks: [{ mode: "container/bridge" }],
    container: { type: "MESOS", portMappings: [{ name: "http", containerPort, hostPort: 0 }] },
  };
}

/** Throws unless the deployment succeeds. */
export async function deploy(bed: TestBed, service: AppFile): Promise<void> {
  const { services } = bed.operator;
  await finished(services, await services.deploy(service)).catch(async (cause) => {
    const shown = await bed.sh(`exec 2>&1; rimrock service show ${service.id} || true`);
    throw new Error(`${service.id} was not deployed:\n${shown}\n${bed.logs()}`, { cause });
  });
}

/** Resolves when `rimrock port-forward` listens on the port `local` of the machine `control`. */
export async function portForward(
  bed: TestBed,
  id: string,
  { local, remote }: { local: number; remote: string },
): Promise<TestProcess> {
  const command = bed.start("rimrock", "port-forward", id, `${local}:${remote}`);
  await says(command, new RegExp(`127\\.0\\.0\\.1:${local}`));
  return command;
}
