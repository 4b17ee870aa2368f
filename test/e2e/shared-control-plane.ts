/**
 * The control plane behind `shared-cluster.ts`. Vitest's main process owns it, because workers come
 * and go. As a temporary cluster, it ends with that process, even after kill -9.
 */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { TestProject } from "vitest/node";
import { type ClusterAddress, ClusterProcess } from "../../agent/testing/cluster-process.ts";

declare module "vitest" {
  interface ProvidedContext {
    /** Responds with a `ClusterAddress`. The first request starts the control plane. */
    controlPlaneStarterUrl: string;
  }
}

const START_MS = 100_000;

/** Returns the function that stops it. */
export async function provideControlPlane(project: TestProject): Promise<() => Promise<void>> {
  let running: { process: ClusterProcess; address: Promise<ClusterAddress> } | undefined;
  const start = () => {
    const process = new ClusterProcess(["--agents=0"], project.config.env);
    return { process, address: process.ready(START_MS) };
  };
  const stop = async (): Promise<void> => {
    const stopping = running?.process;
    running = undefined;
    await stopping?.stop();
    // It reports each restart of its processes, which would explain failures in several files.
    for (const line of stopping?.output ?? []) console.error(`shared control plane: ${line}`);
  };
  const starter = createServer((_request, response) => {
    running ??= start();
    response.setHeader("Connection", "close");
    running.address.then(
      (address) => response.end(JSON.stringify(address)),
      (error) => response.writeHead(500).end(String(error)),
    );
  });
  await once(starter.listen(0, "127.0.0.1"), "listening");
  // `listen` on TCP gives an address with a port.
  const { port } = starter.address() as AddressInfo;
  project.provide("controlPlaneStarterUrl", `http://127.0.0.1:${port}`);
  // In watch mode, the sources may have changed.
  project.onTestsRerun(stop);
  return async () => {
    starter.close();
    await stop();
  };
}
