/** The Prometheus metrics, from their declarations. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { expectCurrent, table } from "./generated.ts";

const DECLARATION =
  /\b(gauge|counter|summary|histogram)\(\s*(?:"(\w+)",\s*"((?:[^"\\]|\\.)*)",?\s*\))?/g;

/** Marathon's gauges are not among them: they have their own helper and their own endpoint. */
const IMPORT = /import \{[^}]*\b(?:gauge|counter|summary)\b[^}]*\} from "[^"]*\/exposition\.ts"/;

test("metrics.md has every metric with its HELP text", async () => {
  const declared = readdirSync("worker", { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".ts") && path.includes("metrics"))
    .map((path) => readFileSync(join("worker", path), "utf8"))
    .filter((source) => IMPORT.test(source))
    .flatMap((source) => [...source.matchAll(DECLARATION)]);
  const unread = declared.filter(([, , name]) => name === undefined);
  expect(unread.map(({ input, index }) => input.slice(index, index + 80))).toEqual([]);
  const rows = declared.map(([, type = "", name, help = ""]) => [
    `\`rimrock_${name}\``,
    type,
    help,
  ]);
  await expectCurrent(
    "reference/metrics.md",
    `# Prometheus metrics

\`GET /metrics\` returns these metrics. [Monitoring](../guides/monitoring.md) explains their labels and how to scrape them.

${table(["Metric", "Type", "Meaning"], rows.sort())}`,
  );
});
