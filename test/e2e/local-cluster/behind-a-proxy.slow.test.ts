/** `rimrock start` with the two settings that a hosted cluster has by default. */
import { afterEach, expect, test } from "vitest";
import { Operator } from "../../../worker/sdk/operator.ts";
import { Scheduler } from "../../../worker/sdk/scheduler/scheduler.ts";
import { endEverything, rimrock, startCluster, until } from "../harness.ts";

afterEach(endEverything);

test("a framework without a failover timeout returns, and its declines back off", async () => {
  const env = { RIMROCK_MIN_FAILOVER_TIMEOUT: "10mins", RIMROCK_MAX_OFFER_BACKOFF: "10mins" };
  const { url: master } = await startCluster({ agents: 2, env });
  const scheduler = new Scheduler({ master, framework: { user: "", name: "idle" } });
  for await (const event of scheduler.subscribe()) if (event.type === "SUBSCRIBED") break;
  const { records } = new Operator({ master });
  const state = async () => (await records.search("frameworks", {})).frameworks[0]?.state;
  await until(async () => (await state()) !== "CONNECTED", { what: () => "the stream has ended" });
  expect(await state()).toBe("DISCONNECTED");

  const stop = new AbortController();
  const declining = scheduler.run(
    {
      OFFERS: ({ offers }) =>
        scheduler.decline({
          offer_ids: offers.map(({ id }) => id),
          filters: { refuse_seconds: 1 },
        }),
    },
    { signal: stop.signal },
  );
  await until(
    async () => {
      const why = rimrock(["why", "--master", master, "idle"]);
      await why.ended;
      return why.out.join(" ").includes("RIMROCK_MAX_OFFER_BACKOFF");
    },
    { what: () => "`rimrock why` names the backoff", withinMs: 90_000 },
  );
  stop.abort();
  await declining;
});
