/** A busy workerd reads a request and closes its connection as idle, without calling the Worker. */
import { once } from "node:events";
import { request as httpRequest } from "node:http";
import { text } from "node:stream/consumers";
import { afterEach, describe, expect, test } from "vitest";
import { createUpstream } from "../../../agent/dev/front-door/upstream.ts";
import { UNSEEN_PATH } from "../../../worker/protocol/front-door.ts";
import { openApp } from "../../control-plane/deployment.ts";
import { edge } from "../../http/edge.ts";
import { bodyOf, closeDoors, doorTo, listen, standIn } from "./door.ts";

afterEach(closeDoors);

type Fate = "DROPPED" | "UNANSWERED" | "CRASHED";

/** The real edge behind a stand-in for workerd, where the next requests meet these fates. */
async function doorWith(fates: readonly Fate[], unavailableWaitMs = 60_000) {
  const start = () => openApp(edge().cluster, { frontDoorKey: "key" });
  let app = start();
  const coming = [undefined, ...fates];
  const served: string[] = [];
  const workerd = standIn(async (request, response) => {
    const { url = "", socket } = request;
    const headers = Object.entries(request.headers).map(([name, value]) => [name, String(value)]);
    const init = { headers: Object.fromEntries(headers) };
    if (url.startsWith(UNSEEN_PATH))
      return response.end(await (await app.request(url, init)).text());
    const fate = coming.shift();
    if (fate === "DROPPED") return request.once("data", () => socket.end());
    await app.request("/ping", init);
    workerd.emit("serving");
    served.push(await bodyOf(request));
    if (fate === "CRASHED") app = start();
    return fate === undefined ? response.writeHead(202).end() : socket.end();
  });
  const upstream = createUpstream();
  const port = await listen(workerd);
  upstream.moveTo(port, "key");
  const url = `http://127.0.0.1:${await doorTo(port, { upstream, unavailableWaitMs })}`;
  await fetch(url);
  served.length = 0;
  return { url, served, workerd };
}

describe.each([
  ["a scheduler call", "/api/v1/scheduler", "application/json", "é"],
  ["a batch of calls", "/api/v1/scheduler", "application/recordio", "1\na1\nb"],
  ["a long operator call", "/api/v1", "application/json", "0123456789".repeat(9_000)],
])("%s", (_, path, type, body) => {
  async function outcome(...asked: Parameters<typeof doorWith>) {
    const { url, served } = await doorWith(...asked);
    const headers = { "Content-Type": type, "Mesos-Stream-Id": "s", "Rimrock-Ticket": "forged" };
    const { status } = await fetch(url + path, { method: "POST", headers, body });
    return [status, ...served];
  }

  test("that workerd drops is sent again, and served once", async () => {
    expect(await outcome(["DROPPED", "DROPPED"])).toEqual([202, body]);
  });

  test("that workerd drops for too long gets 503", async () => {
    expect(await outcome(["DROPPED"], 0)).toEqual([503]);
  });

  test("that has reached the Worker is never repeated, even if a restart forgot it", async () => {
    expect(await outcome(["DROPPED", "UNANSWERED"])).toEqual([502, body]);
    expect(await outcome(["CRASHED"])).toEqual([502, body]);
  });
});

test("a body that is dropped halfway arrives whole", async () => {
  const { url, served, workerd } = await doorWith(["DROPPED"]);
  const request = httpRequest(url, { method: "POST", agent: false });
  request.write("first ");
  await once(workerd, "serving");
  const [answer] = await once(request.end("second"), "response");
  await text(answer);
  expect([answer.statusCode, ...served]).toEqual([202, "first second"]);
});
