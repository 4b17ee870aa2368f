/** The table of docs/reference/limits.md equals the constants. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import * as agent from "../../../agent/core/limits.ts";
import { agentOptions } from "../../../agent/options/table.ts";
import * as pack from "../../../agent/publish/files/pack.ts";
import { LIFETIME_SECONDS } from "../../../worker/auth/envelopes.ts";
import { CREDENTIALS_MAX } from "../../../worker/core/operator/rimrock/credentials.ts";
import { HOOKS_MAX } from "../../../worker/core/operator/rimrock/hooks.ts";
import { MEGABYTES_MAX } from "../../../worker/core/operator/rimrock/secrets.ts";
import * as master from "../../../worker/core/state/constants.ts";
import { agentSilenceMs, defaultSettings } from "../../../worker/core/state/settings.ts";
import { shelves } from "../../../worker/durable/records/archive/shelves.ts";
import { READERS_MAX } from "../../../worker/durable/records/event-streams.ts";
import { LOG_BOUNDS } from "../../../worker/durable/store/event-log.ts";
import { STREAMS_MAX, STREAMS_PER_CREDENTIAL } from "../../../worker/frameworks/host/streams.ts";
import { FULL_PREVIEWS, SAVED_MAX } from "../../../worker/frameworks/jobs/api/save.ts";
import * as jobs from "../../../worker/frameworks/jobs/core/limits.ts";
import { ENDED_MAX } from "../../../worker/frameworks/runs/core/endings.ts";
import { DELETED_KEPT_MS } from "../../../worker/frameworks/services/core/deploying/save.ts";
import { VERSIONS_KEPT } from "../../../worker/frameworks/services/core/deploying/versions.ts";
import { ENTRIES_MAX } from "../../../worker/frameworks/services/model/draft.ts";
import { REQUEST_WORK_MAX } from "../../../worker/frameworks/task/request-work.ts";
import { KEPT_MAX_MS, KEPT_MS } from "../../../worker/protocol/claim-limits.ts";
import { BLOB_BYTES, UPLOAD_LIMIT_BYTES } from "../../../worker/protocol/files/blobs.ts";
import { FILES_MAX } from "../../../worker/protocol/files/task-files.ts";
import { REQUEST_BYTES, REQUEST_JSON } from "../../../worker/protocol/limits.ts";
import { EXPIRY_WARNING_MS } from "../../../worker/protocol/records/expiry.ts";
import { UNREACHABLE_SECONDS } from "../../../worker/protocol/runs/batch.ts";
import { SECRETS_PER_CLUSTER } from "../../../worker/protocol/tasks/secrets.ts";
import { DAY_MS } from "../../../worker/std/periods.ts";
import { formatNumber } from "../../../worker/std/readable.ts";

const page = readFileSync(new URL("../../../docs/reference/limits.md", import.meta.url), "utf8");
const MB = 1024 ** 2;

/** Without the rows that only name a part of the table. */
function tableOf(heading: string): string[][] {
  const section = page.split(/^## /m).find((part) => part.startsWith(heading)) ?? "";
  const lines = section.split("\n").filter((line) => /^\| [^*]/.test(line));
  return lines.slice(1).map((line) => line.slice(2).split(" | "));
}

const inUnit = (name: string, size: number) => (value: number) => `${value / size} ${name}`;
const seconds = inUnit("s", 1_000);
const minutes = inUnit("min", 60_000);
const hours = inUnit("h", 3_600_000);
const days = inUnit("days", DAY_MS);
const megabytes = inUnit("MB", MB);
const gigabytes = inUnit("GB", 1024 * MB);

test("the table of times and limits has their values", () => {
  const rows: [begins: string, ...values: (number | string)[]][] = [
    ["silence", seconds(agentSilenceMs(defaultSettings))],
    ["further wait", minutes(UNREACHABLE_SECONDS * 1_000)],
    ["an unreachable or gone", days(master.AGENT_MEMORY_MS)],
    ["from SIGTERM", seconds(agent.KILL_GRACE_MS)],
    [
      "a finished task's sandbox",
      days(7 * DAY_MS * Number(/^(\d+)weeks$/.exec(agentOptions["gc-delay"].fallback)?.[1])),
    ],
    ["a framework may hold", minutes(defaultSettings.offerTimeoutMs)],
    ["declined", seconds(master.DEFAULT_REFUSE_MS), seconds(master.MIN_REFUSE_MS)],
    ["an unacknowledged", seconds(agent.UPDATE_RETRY_MIN_MS), minutes(agent.UPDATE_RETRY_MAX_MS)],
    ["a browser", hours(LIFETIME_SECONDS.session * 1_000), minutes(LIFETIME_SECONDS.code * 1_000)],
    ["warning", days(EXPIRY_WARNING_MS)],
    ["an ended instance", minutes(KEPT_MS), hours(KEPT_MAX_MS)],
    ["a deleted service", days(DELETED_KEPT_MS)],
    ["tokens", CREDENTIALS_MAX],
    ["secrets", SECRETS_PER_CLUSTER, megabytes(MEGABYTES_MAX * MB)],
    ["webhooks", HOOKS_MAX],
    ["event streams", READERS_MAX, defaultSettings.principalLimits.streams],
    ["streams of a built-in", STREAMS_MAX, STREAMS_PER_CREDENTIAL],
    ["offers", defaultSettings.maxOffersPerFramework],
    ["versions", VERSIONS_KEPT],
    ["history entries of all", jobs.HISTORY_TOTAL],
    ["history entries of one", jobs.HISTORY_MIN, jobs.HISTORY_MAX],
    ["finished runs", ENDED_MAX.runs, ENDED_MAX.tasks],
    ["audit entries", master.AUDIT_ENTRIES_MAX],
    [
      "removed frameworks",
      master.COMPLETED_FRAMEWORKS_MAX,
      megabytes(master.COMPLETED_FRAMEWORKS_LENGTH_MAX),
    ],
    ["events", LOG_BOUNDS.events],
    ["history without", shelves.tasks.kept, shelves.agents.kept],
    ["the same: audited", shelves.audit.kept, shelves.workloadCommands.kept],
    [
      "the same: framework",
      ...["frameworks", "operations", "refusals", "removedFrameworks"].map(
        (name) => shelves[name].kept,
      ),
    ],
    ["size", megabytes(REQUEST_BYTES), REQUEST_JSON.values],
    ["services and groups", ENTRIES_MAX],
    ["jobs$", SAVED_MAX],
    ["jobs whose", FULL_PREVIEWS],
    ["estimated time", seconds(REQUEST_WORK_MAX / 1_000)],
    ["entries", FILES_MAX],
    ["files in one", megabytes(pack.UNPACKED_BYTES), pack.ENTRIES_MAX],
    ["uploaded files", gigabytes(pack.UPLOADED_BYTES), pack.UPLOADED_ENTRIES_MAX],
    ["a layer", inUnit("GB", 1e9)(BLOB_BYTES)],
    ["built images", gigabytes(UPLOAD_LIMIT_BYTES)],
  ];
  expect(tableOf("Times and limits").map(([what, values]) => [what, values])).toEqual(
    rows.map(([begins, ...values]) => [
      expect.stringMatching(`^${begins}`),
      values.map((value) => (typeof value === "number" ? formatNumber(value) : value)).join("; "),
    ]),
  );
});
