import { test } from "vitest";
import { eventTypes } from "../../worker/protocol/records/events.ts";
import { expectCurrent, table } from "./generated.ts";

test("the reference lists every event type", async () => {
  const subjects = new Set(eventTypes.map((type) => type.replace(/\..*/, "")));
  const rows = [...subjects].map((subject) => [
    `\`${subject}\``,
    eventTypes
      .filter((type) => type.startsWith(`${subject}.`))
      .map((type) => `\`${type}\``)
      .join(", "),
  ]);
  const page = [
    "# Event types",
    "Filters for [events](../guides/events.md) and [webhooks](../guides/events.md#webhooks) accept a type, or a subject to select all of its types. The [OpenAPI document](http-api.md) describes the fields of each event.",
    table(["Subject", "Types"], rows),
  ];
  await expectCurrent("reference/event-types.md", page.join("\n\n"));
});
