/** The table of docs/reference/limits.md equals the constants. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { CREDENTIALS_MAX } from "../../../worker/core/operator/rimrock/credentials.ts";
import { HOOKS_MAX } from "../../../worker/core/operator/rimrock/hooks.ts";
import { MEGABYTES_MAX } from "../../../worker/core/operator/rimrock/secrets.ts";
import * as master from "../../../worker/core/state/constants.ts";
import { READERS_MAX } from "../../../worker/durable/records/event-streams.ts";
import { STREAMS_MAX, STREAMS_PER_CREDENTIAL } from "../../../worker/frameworks/host/streams.ts";
import { FULL_PREVIEWS, SAVED_MAX } from "../../../worker/frameworks/jobs/api/save.ts";
import * as jobs from "../../../worker/frameworks/jobs/core/limits.ts";
import { ENDED_MAX } from "../../../worker/frameworks/runs/core/endings.ts";
import { DELETED_KEPT_MS } from "../../../worker/frameworks/services/core/deploying/save.ts";
import { VERSIONS_KEPT } from "../../../worker/frameworks/services/core/deploying/versions.ts";
import { ENTRIES_MAX } from "../../../worker/frameworks/services/model/draft.ts";
import { REQUEST_WORK_MAX } from "../../../worker/frameworks/task/request-work.ts";
import { REQUEST_BYTES, REQUEST_JSON } from "../../../worker/protocol/limits.ts";
import { SECRETS_PER_CLUSTER } from "../../../worker/protocol/secrets.ts";
import { DAY_MS } from "../../../worker/std/periods.ts";
import { formatNumber } from "../../../worker/std/readable.ts";

const page = readFileSync(new URL("../../../docs/reference/limits.md", import.meta.url), "utf8");
const MB = 1024 ** 2;

function tableOf(heading: string): string[][] {
  const section = page.split(/^## /m).find((part) => part.startsWith(heading)) ?? "";
  const lines = section.split("\n").filter((line) => line.startsWith("| "));
  return lines.slice(1).map((line) => line.slice(2, -2).split(" | "));
}

test("the table of other limits has their values", () => {
  const rows: [begins: string, ...values: number[]][] = [
    ["tokens", CREDENTIALS_MAX],
    ["secrets", SECRETS_PER_CLUSTER, MEGABYTES_MAX],
    ["webhooks", HOOKS_MAX],
    ["event streams", READERS_MAX],
    ["streams of a built-in", STREAMS_MAX, STREAMS_PER_CREDENTIAL],
    ["versions", VERSIONS_KEPT, DELETED_KEPT_MS / DAY_MS],
    ["history entries of all", jobs.HISTORY_TOTAL],
    ["history entries of one", jobs.HISTORY_MIN, jobs.HISTORY_MAX],
    ["finished runs", ENDED_MAX.runs, ENDED_MAX.tasks],
    ["audited", master.AUDIT_ENTRIES_MAX],
    [
      "removed frameworks",
      master.COMPLETED_FRAMEWORKS_MAX,
      master.COMPLETED_FRAMEWORKS_LENGTH_MAX / MB,
    ],
    ["megabytes of one request", REQUEST_BYTES / MB, REQUEST_JSON.values],
    ["services and groups", ENTRIES_MAX],
    ["jobs in one", SAVED_MAX],
    ["jobs of one", FULL_PREVIEWS],
    ["estimated seconds", REQUEST_WORK_MAX / 1e6],
  ];
  expect(tableOf("Other limits").map(([what, values]) => [what, values])).toEqual(
    rows.map(([begins, ...values]) => [
      expect.stringMatching(`^${begins}`),
      values.map(formatNumber).join("; "),
    ]),
  );
});
