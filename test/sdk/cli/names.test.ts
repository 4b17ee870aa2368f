/** Agents and machines by the words that people have for them, those that are away included. */
import { beforeEach, describe, expect, test } from "vitest";
import type * as master from "../../../worker/protocol/v1/master.ts";
import { decodeJson, encodeJson } from "../../../worker/protocol/wire/json.ts";
import { FakeCli } from "./fake-cli.ts";

const agent = (id: string, hostname: string, ip: string) => ({
  agent_info: { hostname, id: { value: id } },
  active: true,
  version: "1",
  pid: `slave(1)@${ip}:5051`,
});

const away = {
  id: "c1-S2",
  hostname: "rack-2",
  ip: "10.0.0.2",
  state: "UNREACHABLE",
  since: 1_000,
  service: "ACTIVE",
  version: "1",
  registered: 500,
  tasks: 3,
  resources: [{ name: "cpus", type: "SCALAR", scalar: { value: 4 } }],
};

let cli: FakeCli;
let changes: master.Call[];
/** Whether the master has a list of agents that are away: Mesos' has none. */
let knowsAway: boolean;

beforeEach(() => {
  cli = new FakeCli();
  changes = [];
  knowsAway = true;
  cli.master.other = async (request) => {
    if (request.url.endsWith("/unavailable-agents")) {
      return knowsAway
        ? new Response(JSON.stringify({ agents: [away] }))
        : new Response("", { status: 404 });
    }
    const call = decodeJson("mesos.v1.master.Call", await request.text());
    if (!call.ok) return new Response("no call", { status: 400 });
    const { type } = call.value;
    const answers: { readonly [T in master.CallType]?: master.Response } = {
      GET_AGENTS: {
        type: "GET_AGENTS",
        get_agents: {
          agents: [
            agent("c1-S0", "rack-0", "10.0.0.1"),
            agent("c1-S1", "rack-1", "10.0.0.1"),
            agent("c1-S10", "rack-10", "10.0.0.10"),
            agent("c1-S11", "rack-10", "10.0.0.10"),
          ],
        },
      },
      GET_MAINTENANCE_SCHEDULE: {
        type: "GET_MAINTENANCE_SCHEDULE",
        get_maintenance_schedule: {
          schedule: {
            windows: [
              {
                machine_ids: [{ hostname: "gone", ip: "10.0.0.9" }],
                unavailability: { start: { nanoseconds: 1n } },
              },
            ],
          },
        },
      },
    };
    const answer = answers[type ?? "UNKNOWN"];
    if (answer === undefined) changes.push(call.value);
    return new Response(answer && encodeJson("mesos.v1.master.Response", answer));
  };
});

describe("an agent", () => {
  test.each([
    ["S1", "c1-S1"],
    ["rack-1", "c1-S1"],
    ["RACK-1", "c1-S1"],
    ["c1-S1", "c1-S1"],
    ["rack-2", "c1-S2"],
    ["S2", "c1-S2"],
  ])("is meant by %s", async (word, id) => {
    expect([await cli.run("agent", "deactivate", word), cli.err]).toEqual([0, ""]);
    expect(changes).toMatchObject([{ deactivate_agent: { agent_id: { value: id } } }]);
  });

  test.each([
    [
      "rack-10",
      '"rack-10" matches 2 agents; specify one of: S10 (rack-10, ACTIVE), S11 (rack-10, ACTIVE)',
    ],
    ["rakc-1", 'there is no agent "rakc-1": did you mean "rack-1"?'],
  ])("is not meant by %s, and nothing is done to the others either", async (word, sentence) => {
    expect(await cli.run("agent", "drain", "S0", word)).toBe(1);
    expect([cli.err, changes]).toEqual([`rimrock: ${sentence}\n`, []]);
  });

  test("that is named twice is changed once", async () => {
    expect(await cli.run("agent", "gone", "S1", "rack-1")).toBe(0);
    expect(changes).toHaveLength(1);
  });
});

describe("agent list", () => {
  test("has the agents that are away, with how long", async () => {
    expect(await cli.run("agent", "list")).toBe(0);
    const [head = "", ...lines] = cli.out.split("\n");
    expect(head).toMatch(/STATE .* SINCE$/);
    expect(lines.find((line) => line.includes("c1-S2"))).toMatch(
      /^c1-S2 +rack-2 +UNREACHABLE +4 \(0\) +0 \(0\) +\d+ days ago$/,
    );
  });

  test("--json says since when, and the rest as of any agent", async () => {
    await cli.run("agent", "list", "--json");
    expect(JSON.parse(cli.out).at(-1)).toEqual({
      id: "c1-S2",
      hostname: "rack-2",
      ip: "10.0.0.2",
      state: "UNREACHABLE",
      since: "1970-01-01T00:16:40.000Z",
      version: "1",
      resources: { cpus: 4 },
      allocated: {},
      offered: {},
      attributes: {},
      registered_at: "1970-01-01T00:08:20.000Z",
    });
  });

  test("counts those that the master does not name", async () => {
    const take = cli.master.other;
    cli.master.other = (request) =>
      request.url.endsWith("/unavailable-agents")
        ? new Response(JSON.stringify({ agents: [away], left_out: 7 }))
        : take(request);
    expect(await cli.run("agent", "list")).toBe(0);
    expect(cli.err).toContain("this list omits the 7 agents");
  });

  test.each([
    [501, ""],
    [503, "unreachable agents are missing from this list"],
  ])("has the others when the master cannot answer (%i)", async (status, expected) => {
    const take = cli.master.other;
    cli.master.other = (request) =>
      request.url.endsWith("/unavailable-agents")
        ? new Response("Later.", { status })
        : take(request);
    expect(await cli.run("agent", "list")).toBe(0);
    expect(cli.err).toContain(expected);
    expect(cli.out).toContain("c1-S11");
  });

  test("of a Mesos master has those that it lists", async () => {
    knowsAway = false;
    expect([await cli.run("agent", "list"), cli.err]).toEqual([0, ""]);
    expect(cli.out).not.toContain("SINCE");
  });
});

describe("a machine", () => {
  test.each([
    ["S1", "rack-1/10.0.0.1"],
    ["rack-1", "rack-1/10.0.0.1"],
    ["S11", "rack-10/10.0.0.10"],
    ["rack-10", "rack-10/10.0.0.10"],
    ["rack-2", "rack-2/10.0.0.2"],
    ["gone", "gone/10.0.0.9"],
    ["RACK-1/10.0.0.1", "RACK-1/10.0.0.1"],
  ])("is meant by %s", async (word, name) => {
    expect([await cli.run("maintenance", "start", word), cli.err]).toEqual([0, ""]);
    const [hostname, ip] = name.split("/");
    expect(changes).toMatchObject([{ start_maintenance: { machines: [{ hostname, ip }] } }]);
  });

  test("that is unknown is accepted by its whole name, with a word of warning", async () => {
    expect(await cli.run("maintenance", "schedule", "new/10.9.9.9")).toBe(0);
    expect(cli.err).toBe(
      "rimrock: there is no agent on new/10.9.9.9; scheduling maintenance anyway, but check the hostname and IP address\n",
    );
    expect(changes).toHaveLength(1);
  });

  test("with half of another one's name is a slip, unless it is forced", async () => {
    expect(await cli.run("maintenance", "schedule", "rack-1/10.0.0.7")).toBe(2);
    expect(cli.err).toContain('did you mean "rack-1/10.0.0.1"?');
    expect(changes).toEqual([]);
    expect(await cli.run("maintenance", "schedule", "rack-1/10.0.0.7", "--force")).toBe(0);
  });
});
