import { test } from "vitest";
import { ALERT_EVENTS } from "../../worker/protocol/records/alerts.ts";
import { PROBLEMS } from "../../worker/protocol/records/problems.ts";
import { expectCurrent, table } from "./generated.ts";

const shown = (text) => text.replace(/\{(\w+)\}/g, (_, name) => name.toUpperCase());
const quoted = (types = []) => types.map((type) => `\`${type}\``).join(", ");

test("the reference lists every kind of problem", async () => {
  const kinds = Object.entries(PROBLEMS).map(([kind, { severity, sentence, advice, alert }]) => [
    `\`${kind}\``,
    severity,
    shown(sentence),
    `\`rimrock ${shown(advice[1])}\``,
    alert.none ? `None. ${alert.none}` : `*${alert[0]}*, after: ${alert[1]}`,
  ]);
  const alerts = Object.entries(ALERT_EVENTS).map(([name, { begins, ends, endedBy }]) => [
    name,
    quoted(begins),
    `\`${ends}\`${endedBy ? `, also after ${quoted(endedBy)}` : ""}`,
  ]);
  const page = [
    "# Problems and alerts",
    "`rimrock status` and the overview report these problems. `status --json` has the kind of each. [Failures](failures.md#alerts) explains when an alert ends.",
    table(["Kind", "Severity", "Sentence", "Next step", "Alert"], kinds),
    "## Alerts",
    "The event filter `alerts` selects the events that begin and end these. A service, agent, job and so on has one alert of each name at a time.",
    table(["Alert", "Begins with", "Ends with"], alerts),
  ];
  await expectCurrent("reference/problems.md", page.join("\n\n"));
});
