/**
 * Counts what a plain request costs the router. If this fails, take the new work off that path, or
 * show with `npm run bench -- network/throughput --beside COMMIT` that the rate has not fallen.
 */
import { createHook } from "node:async_hooks";
import { connect, createServer } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { HOST, listen, startRouter } from "./scene.ts";

const REQUESTS = 200;
const GET = `GET / HTTP/1.1\r\nHost: ${HOST}\r\n\r\n`;
const RESPONSE = `HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n${"x".repeat(999)}!`;
/** Node's server sets the timers. The ticks include those of this test's own sockets. */
const BUDGETS: Readonly<Record<string, number>> = {
  Immediate: 2,
  Timeout: 2,
  TickObject: 12,
};

test("a request needs no new connection, HTTP client or promise, and few callbacks", async () => {
  const { port, publish } = await startRouter({ upstreamIdleMs: 600_000 });
  publish({ ports: [await listen(createServer((it) => it.on("data", () => it.write(RESPONSE))))] });
  const created = new Map<string, number>();
  const hook = createHook({ init: (_, type) => created.set(type, (created.get(type) ?? 0) + 1) });
  const visitor = connect(port, "127.0.0.1");
  onTestFinished(() => {
    hook.disable();
    visitor.destroy();
  });
  let responses = 0;
  await new Promise((resolve) => {
    visitor.write(GET);
    visitor.on("data", (bytes) => {
      if (!bytes.includes("!")) return;
      if (responses++ === 0) hook.enable();
      if (responses > REQUESTS) resolve(hook.disable());
      else visitor.write(GET);
    });
  });
  expect(created.get("TickObject")).toBeGreaterThan(REQUESTS);
  for (const [type, count] of created)
    expect.soft(Math.round(count / REQUESTS), type).toBeLessThanOrEqual(BUDGETS[type] ?? 0);
});
