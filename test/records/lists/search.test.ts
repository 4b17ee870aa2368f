/** `/tasks/search`, `/agents/search` and `/frameworks/search`. */
import { expect, test } from "vitest";
import { sortKeys, sortMaps } from "../../../worker/protocol/records/lists.ts";
import { infoOf, Lab, MARK, ROLE } from "../../access/walk/lab.ts";
import { numbered, Yard } from "./yard.ts";

async function mixedYard(): Promise<Yard> {
  const yard = await Yard.start();
  const labels = [
    { key: "app", value: "a=b,c" },
    { key: "__proto__", value: "x" },
  ];
  await yard.launchAll(["web-9", "web-10", "web-11"], { labels: { labels } });
  await yard.launchAll(["job-1", "job-2"], { name: "nightly" });
  await yard.update("web-9", "TASK_RUNNING", { healthy: true });
  await yard.update("web-10", "TASK_RUNNING", { healthy: false });
  await yard.update("web-11", "TASK_FAILED", { message: "Command exited with status 7" });
  await yard.update("job-1", "TASK_FINISHED");
  return yard;
}

test("every filter applies to live and completed tasks alike", async () => {
  const yard = await mixedYard();
  const [failed] = (await yard.search("tasks", "id=web-11")).tasks;
  expect(failed).toMatchObject({ completed: true, status: { exit_code: 7 }, statuses: [{}] });
  const [web, jobs] = ["web-9 web-10 web-11", "job-1 job-2"];
  const expected = {
    "state=live": "web-9 web-10 job-2",
    "state=ended": "web-11 job-1",
    "state=faulty": "web-10 web-11",
    "state=staging,TASK_FAILED": "web-11 job-2",
    "healthy=true": "web-9",
    "id=web-1": "",
    "id_prefix=web-1": "web-10 web-11",
    [`run=${failed.run}`]: "web-11",
    "name=nightly": jobs,
    "text=EXITED+web": "web-11",
    "text=.*(": "",
    "label=app": web,
    "label=app=a=b,c&label=__proto__=x": web,
    "label=app=a": "",
    "label=constructor": "",
    "attribute=rack=east&agent=node-10&framework=f&role=*": `${web} ${jobs}`,
    [`agent=${yard.agentId}&framework=${yard.frameworkId}`]: `${web} ${jobs}`,
    "attribute=rack=west": "",
    "agent=node-1": "",
    "framework=g": "",
    "role=web": "",
    [`since=${failed.status?.time}`]: "web-11 job-1",
    [`until=${failed.status?.time}`]: "web-9 web-10 job-2",
  };
  for (const [query, ids] of Object.entries(expected))
    expect((await yard.taskIds(`sort=launched&${query}`)).join(" "), query).toBe(ids);
  expect(await yard.search("tasks", "label=app&state=failed&limit=0")).toEqual({
    tasks: [],
    count: 1,
    states: { TASK_RUNNING: 2, TASK_FAILED: 1 },
    offset: 0,
    reaches_back_to: expect.any(String),
  });
  expect((await yard.search("tasks", "state=failed")).tasks[0].statuses).toBeUndefined();
});

test("a task shows its end before its framework has had the update", async () => {
  const yard = await Yard.start();
  await yard.launchAll(["t"]);
  await yard.report("t", "TASK_RUNNING");
  expect(await yard.taskIds("text=broken")).toEqual([]);
  await yard.report("t", "TASK_FAILED", { message: "broken" });
  expect((await yard.search("tasks", "text=broken&state=ended")).tasks).toMatchObject([
    { completed: false, status: { message: "broken" } },
  ]);
});

test.each(["tasks", "agents", "frameworks"] as const)(
  "%s: a cursor continues every order, and every field can be chosen",
  async (kind) => {
    const yard = await mixedYard();
    await yard.addAgent("node-9", "west");
    yard.frameworkId = "";
    await yard.subscribe();
    const read = (query: string) => yard.site.json(`/${kind}/search?${query}`);
    for (const sort of [...sortKeys[kind], ...sortMaps[kind].map((name) => `${name}.cpus`)]) {
      const first = await read(`sort=${sort}&limit=1`);
      const rest = await read(`sort=${sort}&cursor=${first.next}`);
      expect([rest.offset, rest.next]).toEqual([1, undefined]);
      expect([...first[kind], ...rest[kind]], sort).toEqual(
        (await read(`sort=-${sort}`))[kind].reverse(),
      );
    }
    const rows = (await read(""))[kind];
    expect((await read(`fields=${rows.flatMap(Object.keys)}`))[kind]).toEqual(rows);
  },
);

test("pages skip and repeat nothing while tasks come and complete, and offsets jump anywhere", async () => {
  const yard = await Yard.start();
  const ids = numbered("t", 1_200);
  await yard.launchAll(ids.slice(0, 600));
  const first = await yard.search("tasks", "limit=250&fields=id");
  await yard.replaceFramework();
  await yard.launchAll(ids.slice(600));
  const rest = await yard.taskIds(`limit=1000&cursor=${first.next}`);
  expect([...first.tasks.map(({ id }) => id), ...rest]).toEqual(ids.slice(0, 600).reverse());
  for (const offset of [0, 7, 595, 1_195, 1_200, 2 ** 53 - 1]) {
    expect(await yard.taskIds(`sort=name&limit=10&offset=${offset}`)).toEqual(
      ids.slice(offset, offset + 10),
    );
  }
  expect(await yard.taskIds("limit=2&offset=1")).toEqual(["t-1198", "t-1197"]);
});

test("agents show what they hold, and stay listed by name when they are away or gone", async () => {
  const yard = await mixedYard();
  await yard.addAgent("node-9", "west");
  const agents = async (query: string) => (await yard.search("agents", query)).agents;
  expect(await agents("")).toMatchObject([
    { hostname: "node-9", tasks: 0, offers: 1, offered: { cpus: 1_000 }, free: { cpus: 0 } },
    {
      tasks: 3,
      task_states: { TASK_RUNNING: 2, TASK_STAGING: 1 },
      allocated_by_role: { "*": { cpus: 3 } },
    },
  ]);
  for (const query of [
    "attribute=rack=east",
    "text=EAST",
    "framework=f",
    "role=*",
    "name=node-10",
  ]) {
    expect(await agents(`${query}&fields=hostname,allocated`), query).toEqual([
      { hostname: "node-10", allocated: { cpus: 3 } },
    ]);
  }
  await yard.json("agent deactivate node-10");
  expect(await agents("state=deactivated&fields=free")).toEqual([{ free: { cpus: 0 } }]);
  const since = new Date(yard.site.clock.nowMs).toISOString();
  await yard.loseAgent();
  expect(await agents("state=away")).toMatchObject([
    { hostname: "node-10", state: "UNREACHABLE", since, free: { cpus: 0 } },
  ]);
  await yard.json(`agent gone ${yard.agentId} --yes`);
  expect(await agents(`state=gone&since=${since}`)).toMatchObject([
    { hostname: "node-10", tasks: 0 },
  ]);
});

test("frameworks show their share, offers and filters", async () => {
  const yard = await Yard.start();
  await yard.launchAll(numbered("t", 10));
  const last_offer = new Date(yard.site.clock.nowMs).toISOString();
  await yard.addAgent("node-9", "west");
  expect((await yard.search("frameworks", "agent=node-10&state=live")).frameworks).toMatchObject([
    {
      allocated: { cpus: 10 },
      offered: { cpus: 1_000 },
      offers: 1,
      tasks: 10,
      filters: { "*": 1 },
      share: 0.505,
      dominant_resource: "cpus",
      last_offer,
    },
  ]);
  expect((await yard.search("frameworks", "agent=node-9")).count).toBe(0);
});

test("neither rows, counts nor filters reveal what a caller may not see", async () => {
  const lab = await Lab.start();
  await lab.launch(`${MARK}-refused`, {});
  const as = await lab.token("framework", "other", ["own"]);
  await lab.subscribe(as, infoOf("mine", "own"));
  expect((await lab.json("/tasks/search")).states).toEqual({ TASK_STAGING: 1, TASK_ERROR: 1 });
  expect((await lab.json("/tasks/search", { as })).states).toEqual({});
  expect(await lab.json("/frameworks/search", { as })).toMatchObject({
    count: 1,
    frameworks: [{ name: "mine" }],
  });
  const deny = (field: string) => [{ principals: { type: "ANY" }, [field]: { type: "NONE" } }];
  await lab.setAcls({ view_roles: deny("roles"), view_frameworks: deny("users") });
  const viewer = { as: await lab.token("viewer", "v") };
  const { agents } = await lab.json("/agents/search", viewer);
  expect(agents).toMatchObject([
    { tasks: 0, total: { cpus: 4 }, allocated_by_role: { "*": { cpus: 1 } } },
  ]);
  expect(JSON.stringify(agents)).not.toContain(MARK);
  for (const query of [`role=${ROLE}`, `framework=${MARK}-name`]) {
    const path = `/agents/search?${query}`;
    expect([(await lab.json(path)).count, (await lab.json(path, viewer)).count]).toEqual([1, 0]);
  }
});

test("a bad parameter is refused with what to give instead", async () => {
  const yard = await mixedYard();
  const { next } = await yard.search("tasks", "limit=1");
  const refusals = {
    "tasks/search?state=away": "one of live, ended, faulty, starting",
    "tasks/search?sort=constructor": "resources.NAME",
    "tasks/search?sort=name.x": "resources.NAME",
    "tasks/search?limit=1001": "from 0 to 1000",
    "tasks/search?offset=-1": "a whole number",
    "tasks/search?fields=free": "one of id,",
    "tasks/search?label==x": "KEY=VALUE",
    "tasks/search?cursor=bnVsbA": "the previous page",
    [`tasks/search?text=${"x".repeat(201)}`]: "at most 200",
    [`tasks/search?sort=name&cursor=${next}`]: "the same 'sort'",
    [`agents/search?cursor=${next}`]: "this list",
    "agents/search?label=a": "Unknown query parameter 'label'",
  };
  for (const [path, hint] of Object.entries(refusals))
    await expect(yard.site.json(`/${path}`), path).rejects.toThrow(new RegExp(`^400 .*${hint}`));
});
