/** What readers of history learn when Neon's driver gets an HTTP error. */
import { sql } from "drizzle-orm";
import { afterEach, expect, test, vi } from "vitest";
import { describeFailure } from "../../../worker/history/failure.ts";
import { transactOn } from "../../../worker/history/neon.ts";
import { Secret } from "../../../worker/std/secret.ts";

afterEach(() => vi.unstubAllGlobals());

test.each([
  [402, "has exceeded a quota of its Neon plan"],
  [403, "denied access"],
  [429, "is limiting the rate"],
  [503, "responded with an error"],
])("status %i is named, and the server's text is not repeated", async (status, reason) => {
  vi.stubGlobal("fetch", async () => Response.json({ message: "hidden-host" }, { status }));
  const transact = transactOn(new Secret("postgresql://me:word@db.example/history"));
  const text = await transact(sql`select 1`).catch(describeFailure);
  expect(text).toContain(reason);
  expect(text).toContain(`(HTTP ${status})`);
  expect(text).not.toContain("hidden");
});
