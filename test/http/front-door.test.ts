import { expect, test } from "vitest";
import { bypassesProxy } from "../../worker/http/routes/front-door.ts";
import { TICKETS_KEPT, Tickets } from "../../worker/http/tickets.ts";
import { openApp } from "../control-plane/deployment.ts";
import { edge, outcome } from "./edge.ts";

const URL = "http://master.example:5050/front-door/v1/hang-up";

function app(asked: string[]) {
  const hungUp = async (streamId: string): Promise<void> => void asked.push(streamId);
  const callerHungUp = async (...call: string[]): Promise<void> => void asked.push(...call);
  const { cluster } = edge({ master: { hungUp }, relay: { callerHungUp } });
  return openApp(cluster, { frontDoorKey: "the key" });
}

test("only the front door may report that a client hung up", async () => {
  const asked: string[] = [];
  const stream = { "Mesos-Stream-Id": "s1" };
  const told = (headers: Record<string, string>, method = "POST"): Promise<[number, string]> =>
    outcome(app(asked).request(URL, { method, headers: { ...stream, ...headers } }));
  expect(await told({ "Rimrock-Front-Door": "the key" })).toEqual([202, ""]);
  expect((await told({ "Rimrock-Front-Door": "a guess" }))[0]).toBe(404);
  expect((await told({}))[0]).toBe(404);
  expect((await told({ "Rimrock-Front-Door": "the key" }, "GET"))[0]).toBe(405);
  expect(asked).toEqual(["s1"]);
});

test("a hang-up on a relayed call reaches the relay if the call's name is valid", async () => {
  const asked: string[] = [];
  const told = (name: string): Promise<[number, string]> => {
    const headers = { "Rimrock-Front-Door": "the key", "Rimrock-Call-Name": name };
    return outcome(app(asked).request(URL, { method: "POST", headers }));
  };
  expect(await told("relay-2/8f-a")).toEqual([202, ""]);
  expect(asked).toEqual(["relay-2", "8f-a"]);
  await told("somebody/8f-a");
  await told("relay-2/../x");
  expect(asked.slice(2)).toEqual(["", ""]);
});

test("a ticket that has arrived never counts as unseen, however many follow it", () => {
  const tickets = new Tickets();
  const note = (ticket: string) => tickets.note(new Headers({ "Rimrock-Ticket": ticket }));
  const asked = { lost: "lost", witness: "witness" };
  note("witness");
  expect(tickets.isUnseen(asked)).toBe(true);
  note("lost");
  const answers = Array.from({ length: 2 * TICKETS_KEPT }, (_, at) => {
    note(String(at));
    return tickets.isUnseen(asked);
  });
  expect(answers).not.toContain(true);
});

test("a deployment without a front door of its own has no such route", async () => {
  const headers = { "Rimrock-Front-Door": "undefined" };
  const answer = edge().request("/front-door/v1/hang-up", { method: "POST", headers });
  expect((await outcome(answer))[0]).toBe(404);
});

test.each<[Record<string, string>, boolean]>([
  [{ Host: "127.0.0.1:40000" }, false],
  [{ Host: "rebound.example:40000" }, true],
  [{ Host: "rebound.example:40000", "Rimrock-Proxied": "a guess" }, true],
  [{ Host: "127.0.0.1:40000", Origin: "https://other.example" }, true],
  [{ Host: "127.0.0.1:40000", "User-Agent": "Mozilla/5.0" }, true],
  [{ Host: "box.example", Origin: "http://box.example", "Rimrock-Proxied": "the key" }, false],
  [{ Host: "box.example", "Rimrock-Front-Door": "the key" }, false],
])("workerd's own ports: %j is refused: %s", (headers, isRefused) => {
  expect(bypassesProxy(new Request(URL, { headers }), "the key")).toBe(isRefused);
});
