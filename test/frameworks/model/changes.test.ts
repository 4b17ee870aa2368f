import { describe, expect, test } from "vitest";
import {
  askedVersion,
  changeApps,
  changeFile,
  changeGroup,
  changePod,
  changeSpecs,
} from "../../../worker/frameworks/services/model/changes.ts";
import { dependencyLevels } from "../../../worker/frameworks/services/model/dependencies.ts";
import { changeKind, differences } from "../../../worker/frameworks/services/model/difference.ts";
import { parseTaskId } from "../../../worker/frameworks/services/model/ids.ts";
import { servicePortsOf } from "../../../worker/frameworks/services/model/service-ports.ts";
import { forMarathon } from "../../../worker/frameworks/services/model/shown.ts";
import { changedTree, NO_CHANGE } from "../../../worker/frameworks/services/model/tree.ts";
import { instancesOf, withInstances } from "../../../worker/protocol/services/run-spec.ts";
import {
  accepted,
  marathon,
  read,
  refusalOf,
  rimrock,
  specOf,
  treeOf,
  UUID,
} from "./definitions.ts";
import { BOX, BRIDGE, BRIDGED, DATABASE, POD, WEB } from "./samples.ts";

function update<App extends { id: string }>(stored: App, document: object) {
  return changeApps([{ id: stored.id, document }], marathon(treeOf(stored)), "MERGE");
}
const app = (id: string, ...dependencies: string[]) => ({ id, cmd: "./run", dependencies });

describe("an app", () => {
  test("gets the defaults of its dialect, and others with a persistent volume", () => {
    expect(read(WEB)).toMatchObject({
      id: "/shop/web",
      role: "*",
      portDefinitions: [{ port: 10_000, protocol: "tcp", name: "default", labels: {} }],
      upgradeStrategy: { minimumHealthCapacity: 1, maximumOverCapacity: 1 },
      rimrock: { deadlineSeconds: 0, drainSeconds: 2, crashLimit: 0 },
    });
    expect(read(DATABASE, rimrock())).toMatchObject({
      role: "marathon",
      upgradeStrategy: { minimumHealthCapacity: 0.5, maximumOverCapacity: 0 },
      unreachableStrategy: "disabled",
      residency: { taskLostBehavior: "WAIT_FOREVER" },
      rimrock: { deadlineSeconds: 600, rollBack: true },
    });
  });

  test("is stored alike in its old and its new form", () => {
    const portMappings = [{ containerPort: 5432 }];
    const old = {
      uris: ["/a.tgz", "/b"],
      container: { docker: { image: "db", network: "BRIDGE", portMappings } },
    };
    const fetch = [{ uri: "/a.tgz" }, { uri: "/b", extract: false }];
    const modern = {
      fetch,
      networks: BRIDGE,
      container: { docker: { image: "db" }, portMappings },
    };
    expect(read({ id: "db", ...old })).toEqual(read({ id: "/db/", ...modern }));
    expect(servicePortsOf(read({ id: "db", ...old, ports: [0, 0] }))).toHaveLength(2);
  });

  test("keeps labels whose names mean something to JavaScript", () => {
    const text = '{"__proto__":"a","constructor":"b"}';
    expect(JSON.stringify(read({ ...WEB, labels: JSON.parse(text) }).labels)).toBe(text);
  });

  test.each([".instance-UUID._app.2", ".UUID.2"])(
    "is found from a task id that ends in %s",
    (end) => {
      const parts = parseTaskId(`shop_api.v2${end.replace("UUID", UUID)}`);
      expect(parts).toMatchObject({ specId: "/shop/api.v2", incarnation: 2 });
    },
  );
});

describe("an update", () => {
  test("replaces the fields that it gives, each as a whole, and null gives nothing", () => {
    const updated = specOf(update(BRIDGED, { id: "Ignored", env: { A: "1" }, cpus: null }));
    expect(updated).toEqual({ ...read(BRIDGED, rimrock()), env: { A: "1" } });
    expect(refusalOf(update(WEB, { networks: BRIDGE }))).toContain("portDefinitions are only");
  });

  test("may be an answer with one field changed, in its old or its new form", () => {
    const stored = { ...WEB, uris: ["/a"], healthChecks: [{ intervalSeconds: 0.1 }] };
    const before = read(stored, rimrock());
    const answer = { ...forMarathon(before), ports: [10_000], uris: ["/a"], tasksRunning: 1 };
    const changed = (fields: object) =>
      differences(before, specOf(update(stored, { ...answer, ...fields }))).map(
        ({ field }) => field,
      );
    expect(answer).toMatchObject({ healthChecks: [{ intervalSeconds: 1 }] });
    expect(changed({})).toEqual([]);
    expect(changed({ uris: ["/b"] })).toEqual(["fetch[0].uri"]);
    expect(changed({ fetch: [] })).toEqual(["fetch"]);
    expect(changed({ portDefinitions: [{}, {}] })).toEqual(["portDefinitions"]);
  });

  test("names a version alone, or the current one", () => {
    expect(askedVersion({ id: "a", version: "1" }, "2")).toEqual({ ok: true, value: "1" });
    expect(askedVersion({ cpus: 1, version: "2" }, "2")).toEqual({ ok: true, value: undefined });
    expect(refusalOf(askedVersion({ cpus: 1, version: "1" }, "2"))).toContain(
      "422 / The 'version'",
    );
  });

  test.each<[object, string]>([
    [{ cmd: "./db2", instances: 2 }, "accepted"],
    [{ mem: 256 }, "422 /mem Services with persistent volumes"],
    [{ ports: [0, 0] }, "may not change host ports"],
    [{ role: "other" }, "422 /role"],
    [{ container: { type: "MESOS" } }, "Persistent volumes can not be changed!"],
    [{ rimrock: { set: true } }, "422 /rimrock/set"],
  ])("with %j of an app with a persistent volume: %s", (fields, line) => {
    expect(refusalOf(update(DATABASE, fields))).toContain(line);
  });

  test.each<[object, string]>([
    [{ env: { PASSWORD: { secret: "db" }, MODE: "fast" } }, "NONE"],
    [{ instances: 3 }, "SCALE"],
    [{ instances: 3, labels: {}, constraints: [], backoffSeconds: 9, rimrock: {} }, "IN_PLACE"],
    [{ env: { ...BRIDGED.env, labels: "a" } }, "RESTART"],
    [{ healthChecks: [] }, "RESTART"],
  ])("with %j is of the kind %s", (fields, kind) => {
    expect(changeKind(read(BRIDGED), read({ ...BRIDGED, ...fields }))).toBe(kind);
  });

  test("of the count alone still keeps the rules", () => {
    const single = read({ ...WEB, labels: { MARATHON_SINGLE_INSTANCE_APP: "true" } });
    expect(refusalOf(changeSpecs([withInstances(single, 2)], rimrock()))).toContain(
      "only have one",
    );
  });

  test("of a pod names the pod of its URL", () => {
    expect(refusalOf(changePod({ id: "/other", document: POD }, marathon()))).toContain("400");
  });
});

describe("service ports", () => {
  const named = (...names: string[]) => ({
    ...WEB,
    portDefinitions: names.map((name) => ({ name })),
  });

  test("are unique, and stay with their names", () => {
    const tree = treeOf(named("a", "b"), { ...app("other"), ports: [10_001, 0] });
    expect(servicePortsOf(read(named("c", "b", "a"), marathon(tree)))).toEqual([
      10_004, 10_002, 10_000,
    ]);
  });

  test("end with 24999", () => {
    const reading = marathon({ ...marathon().tree, hasServicePort: (port) => port < 24_999 });
    expect(servicePortsOf(read(WEB, reading))).toEqual([24_999]);
    expect(refusalOf(changeFile(named("a", "b"), reading))).toContain("409 All service ports");
    const own = changeFile(named("a", "b"), { ...reading, dialect: "RIMROCK" });
    expect(refusalOf(own)).toContain("409 All service ports");
  });
});

describe("a group", () => {
  const tree = treeOf({
    id: "shop",
    apps: [{ ...app("db"), instances: 100 }, app("web", "db", "/absent")],
    pods: [{ id: "pod", containers: [BOX], scaling: { instances: 0 } }],
    groups: [{ id: "batch", dependencies: ["../web"], apps: [app("mail")] }],
  });
  const put = (document: object) => changeGroup({ id: "/shop", document }, marathon(tree));

  test("loses what a given list lacks, and keeps its pods", () => {
    expect(accepted(put({ id: "shop", apps: [app("db")], pods: [] })).removedSpecs).toEqual([
      "/shop/web",
    ]);
    expect(accepted(put({ groups: [] }))).toMatchObject({
      removedSpecs: ["/shop/batch/mail"],
      removedGroups: ["/shop/batch"],
    });
  });

  test("is scaled by a factor, rounding up", () => {
    expect(accepted(put({ scaleBy: 1.1 })).specs.map(instancesOf)).toEqual([110, 2, 0, 2]);
  });

  test("comes into being with its first app, and may give that its role", () => {
    expect(
      accepted(changeFile(app("a/b/c"), marathon()))
        .groups.map(({ id }) => id)
        .sort(),
    ).toEqual(["/a", "/a/b"]);
    expect(specOf(put({ enforceRole: true, apps: [app("new")] })).role).toBe("shop");
  });

  test.each<[string, object]>([
    ["/apps(0)/id Identifier is not child of '/shop'", { apps: [app("/db")] }],
    ["/apps(1)/id '/shop/a' is defined more", { apps: [app("a"), app("/shop/a")] }],
    ["/groups(0)/apps(0)/mem got -1.0", { groups: [{ id: "a", apps: [{ id: "b", mem: -1 }] }] }],
    ["/groups(0)/enforceRole", { groups: [{ id: "a", enforceRole: true }] }],
    ["/apps(0)/role got b", { enforceRole: true, apps: [{ ...app("a"), role: "b" }] }],
    ["Groups and Applications may not", { apps: [app("batch")] }],
    ["Applications and Pods may not", { apps: [app("pod")] }],
    ["The cycle is /shop -> /shop", { dependencies: ["/shop"] }],
    ["/shop/web -> /shop/db -> /shop/batch", { apps: [app("db", "batch"), app("web", "db")] }],
  ])("is refused with %s", (line, document) => {
    expect(refusalOf(put(document))).toContain(line);
  });

  test("starts by the length of each chain of dependencies, however long", () => {
    const ids = ["/shop/batch/mail", "/shop/db", "/shop/pod"];
    expect(dependencyLevels(ids, tree)).toEqual([ids.slice(1), ids.slice(0, 1)]);
    const web = read(WEB);
    const specs = Array.from({ length: 10_000 }, (_, at) => ({
      ...web,
      ...app(`/${at}`, `/${at + 1}`),
    }));
    const chain = changedTree(tree, { ...NO_CHANGE, specs });
    expect(dependencyLevels(["/9999", "/0"], chain)).toEqual([["/9999"], ["/0"]]);
  });

  test("is refused if it nests without end, as YAML's aliases allow", () => {
    const groups: object[] = [];
    groups.push({ id: "a", groups });
    expect(refusalOf(put({ groups }))).toContain("must not be longer");
  });
});

describe("a file without a count", () => {
  const { instances: _, ...web } = { ...WEB, instances: 0 };
  const countOf = (stored: object, file: object, dialect = rimrock) =>
    instancesOf(accepted(changeFile(file, dialect(treeOf(stored)))).specs[0]);

  test("keeps the stored one, of an app or a pod, except through Marathon's API", () => {
    const [four, pod] = [
      { ...web, instances: 4 },
      { ...POD, scaling: { instances: 4 } },
    ];
    expect(countOf(four, web)).toBe(4);
    expect(countOf(pod, { ...POD, scaling: {} })).toBe(4);
    expect(countOf(four, { ...web, instances: 2 })).toBe(2);
    expect(countOf(four, { ...web, id: "/new" })).toBe(1);
    expect(countOf(four, web, marathon)).toBe(1);
  });

  test("gets 1 if the new definition allows no more", () => {
    expect(countOf({ ...web, instances: 4 }, { ...web, rimrock: { everyAgent: true } })).toBe(1);
  });
});

test("a program that must not run twice waits for an unreachable agent by default", () => {
  const upgradeStrategy = { minimumHealthCapacity: 0, maximumOverCapacity: 0 };
  const strategyOf = (fields: object, dialect = rimrock) =>
    accepted(changeFile({ ...app("/a"), upgradeStrategy, ...fields }, dialect())).specs[0]
      .unreachableStrategy;
  const atOnce = { inactiveAfterSeconds: 0, expungeAfterSeconds: 0 };
  expect(strategyOf({})).toBe("disabled");
  expect(strategyOf({ instances: 2 })).toEqual(atOnce);
  expect(strategyOf({ unreachableStrategy: {} })).toEqual(atOnce);
  expect(strategyOf({}, marathon)).toEqual(atOnce);
});

test("through Marathon's API, an app with ports drains unless it says otherwise", () => {
  const drainOf = (fields: object, ...stored: object[]) =>
    accepted(
      changeFile(
        { ...app("/a"), ...fields },
        marathon(stored.length > 0 ? treeOf(...stored) : undefined),
      ),
    ).specs[0].rimrock.drainSeconds;
  const never = { rimrock: { drainSeconds: 0 } };
  expect([drainOf({}), drainOf({ portDefinitions: [] }), drainOf(never)]).toEqual([2, 0, 0]);
  expect(drainOf({}, { ...app("/a"), ...never })).toBe(0);
});
