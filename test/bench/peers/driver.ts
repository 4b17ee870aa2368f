/** What the benchmark needs of a cluster manager with one server and one agent. */
import type { TestProcess } from "../../e2e/harness.ts";

/** Nothing stops a driver's processes: they end with their namespace. */
export interface Driver {
  /** Starts the server and the agent without state. Resolves when the server accepts work. */
  start(): Promise<void>;
  /** Runs copies of a shell command. Resolves when the client knows that all have succeeded. */
  run(command: string, copies: number): Promise<void>;
  /**
   * Creates the only service, or updates it, stopping `UPDATE_SHARE` of its instances at a time.
   * Resolves when the client knows that all instances are healthy.
   */
  deploy(command: string, instances: number): Promise<void>;
  /** Kills the process that holds the state. Resolves when its successor returns the service. */
  crashServer(): Promise<void>;
  /** The server's address, with plain HTTP. */
  readonly url: string;
  controlPlanePids(): readonly number[];
  /** Each starts a command of the CLI. */
  readonly cli: {
    help(): TestProcess;
    listNodes(): TestProcess;
    /** Trusts `caFile` as one more public authority, so that it loads those too. */
    listNodesOverHttps(server: HttpsServer): TestProcess;
    detachedRun(command: string): TestProcess;
  };
}

export interface HttpsServer {
  readonly url: string;
  readonly caFile: string;
}

export const UPDATE_SHARE = 0.25;
export const TASK_MEMORY_MB = 64;
/** An agent claims to have room for this many tasks, so that no task waits for resources. */
export const TASKS_MAX = 2_000;

/** Whether a GET succeeds. A server that is starting refuses connections. */
export async function responds(url: string): Promise<boolean> {
  try {
    const response = await fetch(url);
    await response.arrayBuffer();
    return response.ok;
  } catch {
    return false;
  }
}
