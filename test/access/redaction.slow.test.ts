/** Puts a marker wherever a secret can be, and searches all that the master logs and answers. */
import { expect, test } from "vitest";
import { ControlPlane } from "../../agent/testing/hosts/control-plane.ts";
import { masterCalls } from "../../worker/api/master-calls.ts";
import { listedPaths } from "../../worker/api/master-endpoints.ts";
import { redacted } from "../../worker/durable/redaction.ts";
import { withoutUriPasswords } from "../../worker/protocol/tasks/secrets.ts";
import {
  addAgent,
  addFramework,
  base64,
  commandWith,
  eventsOf,
  placesOf,
  secretLab,
} from "./secret-lab.ts";

const MARKER = "hunter2hunter2!";
const secret = { type: "VALUE", value: { data: base64(MARKER) } };
const image = {
  type: "DOCKER",
  docker: { name: "app", credential: { principal: "u", secret: MARKER } },
};
const static_provisioning = {
  volume_id: "v",
  volume_capability: { access_mode: { mode: "SINGLE_NODE_WRITER" } },
  node_stage_secrets: { a: secret },
  node_publish_secrets: { a: secret },
};
const source = { type: "CSI_VOLUME", csi_volume: { plugin_name: "p", static_provisioning } };
const uris = [{ value: `https://u:${MARKER}@files.example/a` }];
const tasks = [
  ...placesOf(secret),
  {
    container: {
      type: "MESOS",
      mesos: { image },
      volumes: [{ mode: "RO", container_path: "v", source }],
    },
  },
  {
    command: { value: "true", uris, environment: { variables: [{ name: "A", value: MARKER }] } },
    data: base64(MARKER),
  },
  {
    command: null,
    executor: { executor_id: { value: "fetches" }, command: { value: "true", uris } },
  },
];

test("no log line, answer, error or event holds a secret", async () => {
  const { site, put } = await secretLab();
  const plane = site.plane();
  const as = site.admin;
  const outputs: string[] = [];
  const collect = async (path: string, body?: object) => {
    outputs.push(await site.settle((await site.request(path, { as, body })).text()));
  };
  const readAll = async () => {
    // The stream never ends, and its search has the same events.
    for (const path of listedPaths)
      await collect(path === "/events" ? "/events/search?limit=1000" : path);
    for (const type of Object.keys(masterCalls))
      if (type.startsWith("GET_")) await collect("/api/v1", { type });
  };
  await collect("/logging/toggle?level=2&duration=1hrs");
  const events = eventsOf(await site.request("/api/v1", { as, body: { type: "SUBSCRIBE" } }));
  const agent = await addAgent(site);
  await put("db", { value: base64(MARKER) });
  await site.json("/credentials", { body: { credentials: [{ principal: "p", secret: MARKER }] } });
  const framework = await addFramework(site, as);
  for (const parts of tasks) expect(await framework.launch(parts)).toBe("launched");
  const mistakes = [
    MARKER,
    { ...secret, type: "REFERENCE" },
    { type: "REFERENCE", value: { data: MARKER } },
    { type: "VALUE", value: MARKER },
  ];
  for (const bad of mistakes)
    outputs.push(await framework.launch({ command: commandWith(bad) }).catch(String));
  outputs.push(await put("db", { value: MARKER }).catch(String));
  await readAll();
  await framework.send({ type: "TEARDOWN" });
  await readAll();

  const all = [...outputs, ...plane.logged, JSON.stringify([events, framework.events])].join("\n");
  for (const seen of [
    '"set_secret"',
    '"set_passwords"',
    '"task_infos"',
    "TASK_ADDED",
    "u:...@files",
  ])
    expect(all).toContain(seen);
  const { tables } = plane.state;
  const { hash, salt } = tables.credential.get("password:p")?.password ?? {};
  const sealed = tables.secret.get("db")?.sealed;
  const hidden = [
    MARKER,
    base64(MARKER),
    "'!'",
    hash,
    salt,
    sealed,
    framework.streamId,
    agent.sender.session_id,
    agent.as,
    as,
  ];
  expect(hidden.filter((text = "") => all.includes(text))).toEqual([]);
});

test("a reproduction keeps equal ids equal, and drops inline files and queries", () => {
  expect(redacted("a", "session_id")).toBe(redacted("a", "sessionId"));
  expect(redacted("a", "streamId")).not.toBe(redacted("b", "streamId"));
  expect(redacted({ uris: [{ value: "data:,abc" }, { value: "https://h/a?sig=1" }] })).toEqual({
    uris: [{ value: "data:..." }, { value: "https://h/a?..." }],
  });
});

test("a failed turn logs no secret, even of an input that this release does not know", async () => {
  const plane = new ControlPlane({ expectsError: () => true });
  const input = JSON.parse(`{"type": "NEWER", "secret": "${MARKER}"}`);
  expect(await plane.cluster.master.apply({}, input)).toEqual({ type: "FAILED" });
  expect(plane.logged.filter((line) => line.includes("NEWER"))).toHaveLength(2);
  expect(plane.logged.join()).not.toContain(MARKER);
});

test.each([
  ["ftp://u:p@ss@h/a", "ftp://u:...@h/a"],
  ["git clone https://token@h/a", "git clone https://...@h/a"],
  ["https://h:8080/a@b", "https://h:8080/a@b"],
  ["curl http://h:80 -d @body", "curl http://h:80 -d @body"],
])("%s is shown as %s", (text, shown) => expect(withoutUriPasswords(text)).toBe(shown));
