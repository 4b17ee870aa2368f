/** Where an agent finds its networks. It has no Node types, as the pure core imports it. */

import type { Result } from "../../../worker/std/result.ts";

export interface NetworkOptions {
  /** May be missing. */
  readonly configDirectory: string;
  /** Searched in order. Plugins get them as CNI_PATH. */
  readonly pluginDirectories: readonly string[];
  readonly bridgeSubnet: string;
  readonly privateRange?: string;
  readonly privateEndpoint?: { readonly ip: string; readonly port: number } | undefined;
  /** This agent's part of that range. It is known only at a launch. */
  readonly privateSubnet?: string;
  /** Default: the machine's. */
  readonly bridgeMtu?: number;
  /** Reads a JSON file as people save it. The error is a clause. */
  readonly readJson: (path: string) => Result<unknown, string>;
  /** Where plugins find iptables. Default: `SYSTEM_PATH`. */
  readonly programPath?: string;
}
