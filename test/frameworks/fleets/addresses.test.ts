/** No resolver knows the name of a created machine, so programs get its IP address. */
import { describe, expect, test } from "vitest";
import { SLURM_AGENT, SLURM_JOB } from "../../../worker/protocol/agents/slurm-job.ts";
import { listen } from "../marathon/listen.ts";
import { CLOUD, openFleets } from "./cluster.ts";

describe.each([
  ["created machines", "ip", { min: 2 }],
  ["a rack", "hostname", { min: 2, max: undefined, machines: ["n1", "n2"] }],
] as const)("on %s, programs get the agent's %s", (_, field, fleet) => {
  async function open() {
    const opened = await openFleets([{ ...CLOUD, ...fleet }]);
    await opened.serve(20);
    const agents = [...opened.machines.values()];
    const tasks = () => agents.flatMap((agent) => [...agent.tasks.values()]);
    const variable = (wanted: string): string[] =>
      tasks().map(
        ({ info }) => info.command.environment.variables.find(({ name }) => name === wanted)?.value,
      );
    return { ...opened, tasks, variable, hosts: agents.map((agent) => agent[field]) };
  }
  const SERVICE = { id: "/web", cmd: "serve", instances: 2, constraints: [["hostname", "UNIQUE"]] };

  test("as the nodes of a Slurm job", async () => {
    const { submit, serve, tasks, variable, hosts } = await open();
    await submit({
      instances: 2,
      gang: { perAgent: 1, launcher: true },
      env: { [SLURM_JOB]: "1" },
    });
    await serve(10);
    const members = tasks().flatMap(({ info }) => {
      const { data } = info.container.volumes[0].source.secret.value;
      return JSON.parse(Buffer.from(data).toString()).members ?? [];
    });
    expect(members.map(({ hostname }) => hostname).sort()).toEqual(hosts);
    // Without the variable, the agent sets it to its hostname.
    expect(variable(SLURM_AGENT.node)).toEqual(field === "ip" ? hosts : [undefined, undefined]);
  });

  test("but not in runs that are not Slurm jobs", async () => {
    const { submit, serve, variable } = await open();
    await submit({});
    await serve(10);
    expect(variable(SLURM_AGENT.node)).toEqual([undefined]);
  });

  test("as a job's HOST", async () => {
    const { send, serve, variable, hosts } = await open();
    await send("POST", "/jobs", { name: "report", cmd: "report", cpus: 1 });
    await send("POST", "/jobs/run?name=report", {});
    await serve(10);
    expect(hosts).toContain(variable("HOST")[0]);
  });

  test("as HOST, and as the members of a set", async () => {
    const { send, serve, variable, hosts } = await open();
    await send("POST", "/v2/apps", { ...SERVICE, rimrock: { set: {} } });
    await serve(30);
    expect(variable("HOST")).toEqual(hosts);
    const last = variable("RIMROCK_MEMBER_ADDRESSES")[
      variable("RIMROCK_MEMBER_INDEX").indexOf("1")
    ];
    expect(last.replace(/:\d+/g, "").split(",").sort()).toEqual(hosts);
  });

  test("from Marathon's API, which also kills by that host", async () => {
    const { cluster, send, serve, hosts } = await open();
    const { events } = await listen(cluster, { query: "event_type=status_update_event" });
    await send("POST", "/v2/apps", SERVICE);
    await serve(10);
    const hostsIn = (all) => [...new Set(all.flatMap(({ host }) => host ?? []))].sort();
    expect(hostsIn((await send("GET", "/v2/tasks")).tasks)).toEqual(hosts);
    expect(hostsIn(events)).toEqual(hosts);
    const headers = { Accept: "text/plain", Authorization: `Bearer ${cluster.site.admin}` };
    const lines = await cluster.until(
      (await cluster.until(cluster.fetch("/v2/tasks", { headers }))).text(),
    );
    expect(lines.match(/\S+(?=:)/g).sort()).toEqual(hosts);
    const killed = await send("DELETE", `/v2/apps/web/tasks?host=${hosts[0]}`);
    expect(hostsIn(killed.tasks)).toEqual([hosts[0]]);
  });

  test("from the status of a pod", async () => {
    const { send, serve, hosts } = await open();
    const resources = { cpus: 1, mem: 32 };
    const containers = [{ name: "main", resources, exec: { command: { shell: "serve" } } }];
    await send("POST", "/v2/pods", { id: "/pod", containers });
    await serve(10);
    const [{ id, agentHostname }] = (await send("GET", "/v2/pods/pod::status")).instances;
    const { agentInfo } = await send("DELETE", `/v2/pods/pod::instances/${id}`);
    expect(hosts).toContain(agentHostname);
    expect(agentInfo.host).toBe(agentHostname);
  });
});
