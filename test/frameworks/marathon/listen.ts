import { createParser } from "eventsource-parser";
import type { ScriptedCluster } from "../support/cluster.ts";

/** Collects what `/v2/events` sends. */
export async function listen(
  cluster: ScriptedCluster,
  { query = "", token = cluster.site.admin } = {},
) {
  const headers = { Accept: "text/event-stream", Authorization: `Bearer ${token}` };
  const response = await cluster.fetch(`/v2/events?${query}`, { headers });
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  const events: Record<string, unknown>[] = [];
  const heard = { events, text: "", close: () => cluster.until(reader?.cancel()) };
  const parser = createParser({ onEvent: ({ data }) => events.push(JSON.parse(data)) });
  void (async () => {
    for (let next = await reader?.read(); next?.value; next = await reader?.read()) {
      heard.text += next.value;
      parser.feed(next.value);
    }
  })();
  await cluster.until(undefined);
  return heard;
}
