/** `rimrock history`, on a cluster without a database. */
import { expect, test } from "vitest";
import { Operator } from "../../../worker/sdk/operator.ts";
import { inProcessTransport } from "../../../worker/sdk/transport.ts";
import { SITE, User } from "../../access/user.ts";
import { Lab, OWNER, ROLE } from "../../access/walk/lab.ts";
import { numbered, Yard } from "./yard.ts";

test("tasks print as a table, as JSON and as CSV, and users' text stays text", async () => {
  const yard = await Yard.start();
  await yard.launchAll(["good", "bad"], { name: "=1+1" });
  await yard.update("good", "TASK_FINISHED");
  await yard.update("bad", "TASK_FAILED", { message: "a,\u001b[2J" });
  const table = await yard.run("history tasks --state failed");
  expect(table.out).toMatch(
    /^TIME .*\n\S+ +bad +=1\+1 +TASK_FAILED +0 s +f +node-10 +a,\P{Cc}+\n$/u,
  );
  expect(table.err).toContain("the history goes back only to");
  expect(await yard.json("history tasks --task good")).toMatchObject([
    { statuses: [{ state: "TASK_FINISHED" }] },
  ]);
  const { out } = await yard.run("history tasks --csv --limit 1");
  expect(out).toMatch(/^time,id,name,.*\n.*,bad,'=1\+1,TASK_FAILED,.*,"a,\?\[2J",\n$/);
  expect((await yard.run("history tasks --csv --role none")).out).toMatch(/^time,.*\n$/);
  expect(await yard.refusal("history tasks --since soon")).toContain("must be an age like");
  expect(await yard.refusal("history tasks --csv --json")).toContain("not both");
  expect(await yard.refusal("history tasks --csv --state asleep")).toContain("'asleep'");
});

test("it says when it stops early, and --all reads every page", async () => {
  const yard = await Yard.start();
  const ids = numbered("t", 1_010);
  // Without a command, each launch is refused and so completes at once.
  await yard.launchAll(ids, { command: undefined });
  expect((await yard.run("history tasks")).err).toContain("showing only the newest 50");
  const { out } = await yard.run("history tasks --all --csv");
  expect(
    out
      .trim()
      .split("\n")
      .map((line) => line.split(",")[1]),
  ).toEqual(["id", ...ids.reverse()]);
});

test("the SDK reads lists and history", async () => {
  const yard = await Yard.start();
  await yard.launchAll(["t"], { command: undefined });
  const { site } = yard;
  const transport = inProcessTransport((request) => {
    request.headers.set("Authorization", `Bearer ${site.admin}`);
    return site.edge.fetch(request);
  });
  const { records } = new Operator({ master: SITE, transport });
  const listed = await site.settle(records.search("tasks", { state: ["faulty"], fields: ["id"] }));
  expect([listed.tasks, listed.readAt]).toEqual([[{ id: "t" }], expect.stringMatching(/^\d+@/)]);
  expect((await site.settle(records.history("tasks", { state: "error" }))).tasks).toMatchObject([
    { id: "t" },
  ]);
});

test("the other kinds print in both forms", async () => {
  const lab = await Lab.start();
  const user = new User(lab.site);
  await user.json(`login ${SITE}`, { input: lab.site.admin });
  // The agent confirms the lab's reservation.
  const { state, master } = lab.site.plane();
  const [{ id: agentId, sessionId, relayId }] = state.tables.agent.rows();
  const [{ seq: commandNumber }] = state.tables.command.rows();
  const messages = [{ type: "ACKNOWLEDGED", agentId, sessionId, commandNumber }] as const;
  await lab.site.settle(master.call((host) => host.relayBatch({ relayId, messages })));
  await lab.call("MARK_AGENT_GONE", { agent_id: lab.session.agent_id });
  const shown = {
    "frameworks --type framework.added": OWNER,
    "agents --agent host": "GONE",
    "operations --call RESERVE": ROLE,
    [`audit --principal ${OWNER}`]: "UPDATE_QUOTA",
  };
  for (const [line, text] of Object.entries(shown)) {
    for (const form of ["", " --csv"])
      expect((await user.run(`history ${line}${form}`)).out, line).toContain(text);
  }
});
