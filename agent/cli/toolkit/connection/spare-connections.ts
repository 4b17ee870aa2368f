/** Opens connections before a command needs them, because each new one takes two round trips. */
import { MasterClient } from "../../../../worker/sdk/master-client.ts";
import type { CommandContext } from "../command.ts";

const TIMEOUT_MS = 10_000;

/**
 * Returns at once. A transport keeps a connection after its request, and `/health` is the cheapest
 * one: it needs no credentials, and wakes no Durable Object.
 */
export function openSpareConnections({ master, transport }: CommandContext, count: number): void {
  const client = new MasterClient({ master: master.url, transport, callTimeoutMs: TIMEOUT_MS });
  for (let opened = 0; opened < count; opened++) {
    client
      .exchange("/health", {}, (response) => response.text())
      .catch(() => {
        // The command's own requests report a cluster that does not respond.
      });
  }
}
