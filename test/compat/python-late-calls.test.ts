/** The calls that a Python scheduler makes after it has left its event loop. */
import { afterAll, describe, expect, test } from "vitest";
import { endEverything, succeed } from "../e2e/harness.ts";
import { requirement } from "../support/require.ts";
import { python } from "./python/programs.ts";
import { startScriptedServer } from "./python/scripted-server.ts";

const needs = requirement("python");
afterAll(endEverything);

describe.skipIf(needs.missing)(needs.title("the Python scheduler"), () => {
  test("kills and tears down after the loop, and reports a call that it cannot send", async () => {
    const master = await startScriptedServer();
    const script = `import rimrock
scheduler = rimrock.Scheduler("${master.url}", {"name": "n", "user": ""})
for event in scheduler.subscribe(): break
scheduler.kill("t"); scheduler.revive(); scheduler.teardown(); scheduler.teardown()`;
    master.intercept("KILL", (it) => it.writeHead(403).end("Framework is not subscribed"));
    const event = JSON.stringify({ type: "SUBSCRIBED", subscribed: master.subscribed });
    master.intercept("SUBSCRIBE", (it) =>
      it.writeHead(200, { "Mesos-Stream-Id": "later" }).write(`${event.length}\n${event}`),
    );
    const { err } = await succeed(python(["-c", script]));
    expect(master.types()).toEqual(["SUBSCRIBE", "KILL", "SUBSCRIBE", "KILL", "TEARDOWN"]);
    expect(master.requests.at(-1).headers["mesos-stream-id"]).toBe("later");
    const { framework_info } = master.calls[2].subscribe;
    expect(framework_info).toMatchObject({ id: { value: "f" }, failover_timeout: 120 });
    expect(err).toEqual(["REVIVE was not sent: the subscription has ended"]);
  });
});
