/** Rimrock's calls to masters of each release. `compat/rolling-deploy` runs the real first one. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { ControlPlane } from "../../agent/testing/hosts/control-plane.ts";
import { MasterHost } from "../../worker/durable/master-host.ts";
import { clusterOf } from "../../worker/objects/stubs.ts";
import { ObjectOlder, ObjectUnreached } from "../../worker/ports/ports.ts";
import { openApp, TestDeployment } from "../control-plane/deployment.ts";

const RELEASES = {
  current: [],
  previous: ["applyIfServed", "askIfServed"],
  first: ["applyIfServed", "askIfServed", "serves", "applyEverywhere"],
};

/** Today's port in front of today's master, less the methods that `release` lacks. */
async function masterOf(release: keyof typeof RELEASES, replaced = {}) {
  const site = await TestDeployment.start();
  const plane = new ControlPlane({ clock: site.clock });
  const calls: string[] = [];
  // As on the platform, a stub is broken after its first failed call.
  const master = () => {
    let isBroken = false;
    const get =
      (_, method) =>
      async (...args) => {
        if (isBroken) throw new Error("the stub is broken");
        calls.push(method);
        isBroken = RELEASES[release].includes(method);
        if (isBroken)
          throw new TypeError(`The RPC receiver does not implement the method "${method}".`);
        return await (replaced[method] ?? plane.master.stub()[method])(...args);
      };
    return new Proxy({}, { get });
  };
  const cluster = clusterOf({ master }, { hasAddress: true });
  return { cluster, calls, plane, settle: site.settle.bind(site) };
}

const change = (call) => (master) => master.apply({}, { type: "OWN_CALL", call });
const read = (call) => (master) => master.ask({}, call);
const NEWER = { type: "OF_A_LATER_RELEASE" };

const removeSecret = change({ type: "REMOVE_SECRET", remove_secret: { name: "none" } });
const revokeToken = change({ type: "REVOKE_TOKEN", revoke_token: { id: "none" } });
const auditDirectory = (master) =>
  master.apply(
    {},
    {
      type: "DIRECTORY_CHANGED",
      callName: "SET_HOSTS",
      change: { subject: "cluster default", field: "hosts", after: "a.example" },
    },
  );

describe.each([
  ["a read", read({ type: "GET_SECRETS" }), "askIfServed", "ask", "ANSWERED"],
  ["a change", removeSecret, "applyIfServed", "apply", "REPLIED"],
  ["a revocation", revokeToken, "applyIfServed", "applyEverywhere", "REPLIED"],
  ["a change of the directory", auditDirectory, "applyIfServed", "apply", "REPLIED"],
])("%s that the first release does not know", (_, send, checked, unchecked, type) => {
  test("takes one round trip to a current master", async () => {
    const { cluster, calls, settle } = await masterOf("current");
    expect(await settle(send(cluster.master))).toMatchObject({ type });
    expect(calls).toEqual([checked]);
  });

  test("reaches a master of the previous release once it has confirmed the call", async () => {
    const { cluster, calls, settle } = await masterOf("previous");
    expect(await settle(send(cluster.master))).toMatchObject({ type });
    expect(calls).toEqual([checked, "serves", unchecked]);
  });

  test("never reaches a master of the first release", async () => {
    const { cluster, calls, settle } = await masterOf("first");
    await expect(settle(send(cluster.master))).rejects.toThrow(ObjectOlder);
    expect(calls).toEqual([checked, "serves"]);
  });

  test("is not sent again when its response is lost", async () => {
    const lost = { [checked]: () => Promise.reject(new Error("Network connection lost.")) };
    const { cluster, calls, settle } = await masterOf("current", lost);
    await expect(settle(send(cluster.master))).rejects.toThrow(ObjectUnreached);
    expect(calls).toEqual([checked]);
  });
});

test.each([
  ["current", "read", read(NEWER), ["askIfServed"]],
  ["current", "change", change(NEWER), ["applyIfServed"]],
  ["previous", "read", read(NEWER), ["askIfServed", "serves"]],
  ["previous", "change", change(NEWER), ["applyIfServed", "serves"]],
])("a %s master takes no turn for a %s of a later release", async (release, _, send, expected) => {
  const { cluster, calls, plane, settle } = await masterOf(release);
  await plane.wake();
  const { turns } = plane;
  await expect(settle(send(cluster.master))).rejects.toThrow(ObjectOlder);
  expect([calls, plane.turns]).toEqual([expected, turns]);
});

test("of the checked changes, only a revocation waits for the relays", async () => {
  const everywhere = vi.spyOn(MasterHost.prototype, "applyEverywhere");
  onTestFinished(() => everywhere.mockRestore());
  const { cluster, settle } = await masterOf("current");
  await settle(removeSecret(cluster.master));
  await settle(revokeToken(cluster.master));
  expect(everywhere.mock.calls.map(([, { call }]) => call.type)).toEqual(["REVOKE_TOKEN"]);
});

test("a call that every release knows takes one round trip, even to the first", async () => {
  const { cluster, calls, settle } = await masterOf("first");
  await settle(change({ type: "SET_POLICY", set_policy: { policy: "random" } })(cluster.master));
  expect(await settle(read({ type: "GET_POLICY" })(cluster.master))).toMatchObject({
    type: "ANSWERED",
  });
  expect(calls).toEqual(["apply", "ask"]);
});

test("the edge reports a master that does not serve a call as older", async () => {
  const { cluster, settle } = await masterOf("current", { askIfServed: () => undefined });
  const response = await settle(openApp(cluster).request("/unavailable-agents"));
  expect([response.status, await response.text()]).toEqual([
    503,
    expect.stringContaining("within five minutes"),
  ]);
});

test("an edge of the previous release can still ask first, and then call", async () => {
  const { plane, settle } = await masterOf("current");
  const stub = plane.master.stub();
  expect([await stub.serves("GET_SECRETS"), await stub.serves(NEWER.type)]).toEqual([true, false]);
  expect(await settle(read({ type: "GET_SECRETS" })(stub))).toMatchObject({ type: "ANSWERED" });
  expect(await settle(removeSecret(stub))).toMatchObject({ type: "REPLIED" });
});
