/** The CLI and the web UI take states and columns from `sdk/views/`. */

import { beforeAll, expect, onTestFinished, test } from "vitest";
import { LOST_CONNECTION } from "../../worker/protocol/records/agent-state.ts";
import { agentWord } from "../../worker/sdk/views/agent.ts";
import * as serviceView from "../../worker/sdk/views/service.ts";
import { filterWord, stateCounts } from "../../worker/sdk/views/states.ts";
import { app, openShell } from "../frameworks/api/shell.ts";
import { loadUiModule } from "../ui/load-module.ts";

let shell: Awaited<ReturnType<typeof openShell>>;
const out = async (line) => (await shell.start(line).end()).out;

beforeAll(async () => {
  shell = await openShell({ agents: [{ hostname: "node-1" }] });
  const { jobs, runs } = shell.operator;
  await runs.create({ name: "filler", command: "serve", cpus: 1, instances: 100 });
  await shell.cluster.advance(3_000);
  await shell.deploy(app("web", { disk: 7 }));
  await runs.create({ name: "report", command: "serve", cpus: 1 });
  await jobs.save({ name: "backup", cmd: "serve", cpus: 1 });
  await jobs.run("backup");
  await shell.cluster.advance(15_000);
});

function declare(table, name, entry) {
  table[name] = entry;
  onTestFinished(() => void delete table[name]);
}

/** Loads the UI's page of services, on the same view as the CLI in this process. */
async function uiCell(head, service) {
  const shared = { "/views/service.ts": serviceView };
  const { columns } = await loadUiModule("pages/services/services.tsx", shared);
  return columns.find((column) => column.head === head).cell(service);
}

test("a column that is declared once appears in the CLI and in the UI", async () => {
  declare(serviceView.serviceTable.columns, "DISK", ({ resources }) => `${resources.disk} MB`);
  expect(await out("service list")).toMatch(/ DISK\n\/web .* 7 MB\n/);
  expect(await uiCell("Disk", await shell.services.get("web"))).toBe("7 MB");
});

test("a state that is declared once appears in the CLI and in the UI", async () => {
  declare(serviceView.serviceStateViews, "frozen", { mark: "idle", meaning: "kept in memory" });
  // The help is written when the command loads, so this loads a second copy.
  const { list } = await import("../../agent/cli/commands/service/list.ts?again");
  expect(list.description).toMatch(/frozen +kept in memory/);
  let node = await uiCell("State", { state: "frozen" });
  while (typeof node.tag === "function") node = node.tag(node.props);
  expect(node.props).toEqual({ class: "mark idle", children: "frozen" });
});

test.each([
  ["service list", /\/web +waiting/],
  ["service instances web", / waiting /],
  ["service show web", /is waiting/],
  ["why web", /is waiting/],
  ["job list --state failing,pending", /backup +waiting/],
  ["job list --state waiting", /backup +waiting/],
  ["job history backup --state pending", /Z +waiting/],
  ["job show backup", /is waiting/],
  ["runs list", /report-\w+ +WAITING +1 waiting/],
  ["status", /services +1 waiting\njobs +1 waiting/],
])("%s calls work without an agent waiting", async (line, expected) => {
  expect(await out(line)).toMatch(expected);
});

test("a run is running as soon as one of its instances is", async () => {
  expect(await out("runs list")).toMatch(/filler-\w+ +RUNNING/);
  expect(await out("why run filler")).toMatch(/^run \S+ is running/);
});

test.each([
  ["service list", "waiting"],
  ["job list", "waiting"],
  ["runs show filler", "WAITING"],
  ["why run filler", "pending"],
  ["why web", "pending"],
  ["why job backup", "pending"],
])("%s --json has the state %s", async (line, state) => {
  expect([JSON.parse(await out(`${line} --json`))].flat()).toMatchObject([{ state }]);
});

test.each(["service list --label=", "job list --role=", "volume list --agent="])(
  "%s is rejected instead of listing everything",
  async (line) => {
    const err = expect.stringContaining("empty value");
    expect(await shell.start(line).end()).toMatchObject({ code: 2, out: "", err });
  },
);

test("a count of agents does not contradict the word for one of them", () => {
  expect(agentWord({ state: "OBSTRUCTED", obstacle: LOST_CONNECTION })).toBe("disconnected");
  expect(agentWord({ state: "OBSTRUCTED", obstacle: "its disk is full" })).toBe("unready");
  expect(stateCounts({ ACTIVE: 0, OBSTRUCTED: 2 })).toBe("2 unready or disconnected");
  expect(filterWord("OBSTRUCTED")).toBe("unready");
});
