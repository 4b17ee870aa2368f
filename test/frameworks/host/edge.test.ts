/** The way from the edge to a framework's views, and their event streams. */
import { expect, test } from "vitest";
import { startKeeper } from "./keeper.ts";

const ALLOWED = "Access-Control-Allow-Origin";
const fromPage = { Origin: "https://page.example", "Sec-Fetch-Site": "cross-site" };

test("a view gets the path below the cluster with its escapes, and no credential", async () => {
  const c = await startKeeper({ secure: true });
  const headers = { Authorization: `token=${c.site.admin}`, Cookie: "a=b" };
  for (const root of ["", "/marathon", "/c/default/marathon"]) {
    const { json } = await c.request("GET", `${root}/v2/apps//a%2Fb/?x=%20`, undefined, {
      headers,
    });
    expect(json).toMatchObject({
      url: `${c.url}/marathon/v2/apps//a%2Fb?x=%20`,
      headers: ["content-type"],
    });
  }
});

test("a view reads the master with its caller's rights", async () => {
  const c = await startKeeper({ secure: true });
  await c.wish([
    { id: "a", role: "own" },
    { id: "b", role: "other" },
  ]);
  const as = await c.token({ kind: "framework", principal: "ci", roles: ["own"] });
  expect((await c.site.json("/services/roles", { as })).roles).toMatchObject([{ name: "own" }]);
});

test("the edge refuses in Marathon's JSON, without a call to the object", async () => {
  const c = await startKeeper({ secure: true });
  const viewer = await c.token({ kind: "viewer", principal: "v" });
  const answers = [
    await c.request("GET", "/v2/apps", undefined, { token: "" }),
    await c.request("DELETE", "/v2/apps/a", undefined, { token: viewer }),
    await c.request("GET", "/c/none/v2/apps"),
    await c.request("POST", "/v2/apps", "", { headers: { "Content-Length": "9000000" } }),
  ];
  expect(answers.map(({ status, json }) => [status, typeof json.message])).toEqual(
    [401, 403, 404, 413].map((status) => [status, "string"]),
  );
  expect(c.plane.framework("services").billed.requests).toBe(0);
});

test("/ping needs no credentials, and follows Accept", async () => {
  const c = await startKeeper({ secure: true, agents: 0 });
  for (const [Accept, status, text] of [
    ["*/*", 200, "pong"],
    ["application/json", 200, '"pong"'],
    ["image/png", 204, ""],
  ] as const)
    expect(
      await c.request("GET", "/marathon/ping", undefined, { token: "", headers: { Accept } }),
    ).toMatchObject({ status, text });
});

test("a page of another site needs a token of its own, even in an open cluster", async () => {
  const c = await startKeeper({ agents: 0 });
  const send = async (method: string, Authorization: string) => {
    const { status, headers } = await c.request(method, "/v2/apps", undefined, {
      headers: { ...fromPage, Authorization },
    });
    expect(headers.has("Access-Control-Allow-Credentials")).toBe(false);
    return [status, headers.get(ALLOWED)];
  };
  expect(await send("OPTIONS", "")).toEqual([204, "*"]);
  expect(await send("PUT", `token=${c.site.admin}`)).toEqual([200, "*"]);
  expect(await send("PUT", `Basic ${btoa(`:${c.site.admin}`)}`)).toEqual([403, "*"]);
  expect(await send("PUT", "")).toEqual([403, "*"]);
  expect(await send("GET", "")).toEqual([200, null]);
});

test.each(["revoked", "limited"])(
  "a stream has notices and signs of life until its reader is %s",
  async (fate) => {
    const c = await startKeeper({ secure: true });
    const { id, token } = await c.site.token({ kind: "viewer", principal: "v" });
    const text = (
      await c.fetch("/services/events", { headers: { Authorization: `Bearer ${token}` } })
    ).text();
    await c.wish([{ id: "a" }, { id: "b" }]);
    await c.advance(10_000);
    await (fate === "revoked"
      ? c.request("DELETE", `/tokens/${id}`)
      : c.request("PUT", "/acls", { permissive: false }));
    await c.advance(10_000);
    await c.wish({ id: "late" });
    expect(await text).toBe("open\na,b\n\n\n");
  },
);

test("a stream gets a notice only once its step is durable", async () => {
  const c = await startKeeper({
    textFaults: { failsWrite: () => false, syncMs: () => 10, survivors: () => 0 },
  });
  const reader = (await c.fetch("/services/events")).body?.getReader();
  await reader?.read();
  const readMs = reader?.read().then(() => c.nowMs());
  const savedMs = c.nowMs();
  const saving = c.site.edge.request("/services", { method: "POST", body: '{"id":"a"}' });
  while (c.plane.texts("services").rowsWritten === 0) await c.until(undefined);
  await c.advance(100);
  expect([(await saving).status, await readMs]).toEqual([200, savedMs + 10]);
});

test("a stream that nobody reads is cut, and leaves no timer", async () => {
  const c = await startKeeper({ agents: 0 });
  const answer = await c.fetch("/services/events");
  expect((await c.request("HEAD", "/services/events")).status).toBe(200);
  await c.advance(90_000);
  const { requests } = c.plane.master.billed;
  await c.advance(90_000);
  expect(c.plane.master.billed.requests).toBe(requests);
  await expect(answer.text()).rejects.toThrow("too slow");
});
