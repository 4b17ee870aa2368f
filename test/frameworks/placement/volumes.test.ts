/** The master's own operations judge what placement asks for. */

import { expect, test } from "vitest";
import { operations } from "../../../worker/operation/index.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { add, contains, subtract } from "../../../worker/resources/algebra.ts";
import { parseResources } from "../../../worker/resources/parse.ts";
import { renderResources } from "../../../worker/resources/render.ts";
import type { Resources } from "../../../worker/resources/resource.ts";
import type { VolumeNeeds } from "../../../worker/sdk/placement/needs.ts";
import { scalar } from "../../../worker/sdk/resources.ts";
import { assert, defined } from "../../../worker/std/assert.ts";
import { constraint, offer, place, poolOf, resources } from "./offers.ts";

const DATA: VolumeNeeds = { containerPath: "data", type: "root", sizeMb: 100 };
const claimOf = (volumes: "NEW" | "EXISTING", key = "db.1") => ({
  claim: { agentId: "h", reservation: { key, volumes } },
});
const disk = (type: "PATH" | "MOUNT", root: string, sizeMb: number): mesos.Resource => ({
  ...scalar("disk", sizeMb),
  disk: { source: { type, [type.toLowerCase()]: { root } } },
});

function parsed(messages: readonly mesos.Resource[]): Resources {
  const result = parseResources(messages);
  assert(result.ok, "the resources are valid");
  return result.value;
}

function applied(before: Resources, all: readonly mesos.OfferOperation[] = []): Resources {
  return all.reduce((total, operation) => {
    const module = Object.entries(operations).find(([type]) => type === operation.type)?.[1];
    const framework = { role: "web", roles: ["web"], capabilities: [] };
    const result = defined(module, "it exists").convert(operation, {
      total,
      used: [],
      principal: "me",
      framework,
      agentCapabilities: [],
    });
    assert(result.ok, JSON.stringify(result));
    expect(contains(total, result.value.consumed)).toBe(true);
    return add(subtract(total, result.value.consumed), result.value.converted);
  }, before);
}

test.each([
  ["root", resources("disk:500"), true],
  ["root", resources("disk:500"), false],
  ["root", resources("disk(web):500;cpus(web):0.5"), true],
  ["path", [disk("PATH", "/a", 500)], true],
  ["mount", [disk("MOUNT", "/a", 500)], true],
] as const)(
  "a %s volume is created, found again and released (%#)",
  (type, disks, refinedReservations) => {
    const offersOf = (total: Resources) => [
      offer("h", "", {
        resources: renderResources(total, { allocationRole: "web", refinedReservations }),
      }),
    ];
    const needs = {
      parts: [{ scalars: { cpus: 1, mem: 10 }, ports: [0, 0] }],
      volumes: [{ ...DATA, type }],
    };
    const empty = parsed([...resources("cpus:1;mem:10;ports:[1-1000]"), ...disks]);
    const first = defined(place(offersOf(empty), needs, claimOf("NEW")).placements[0], "it fits");
    const reserved = applied(empty, first.preparations);
    expect(
      contains(reserved, parsed([...first.parts.flatMap((it) => it.resources), ...first.volumes])),
    ).toBe(true);
    expect(first.volumes[0]?.scalar?.value).toBe(type === "mount" ? 500 : 100);

    for (const volumes of ["NEW", "EXISTING"] as const) {
      expect(place(offersOf(reserved), needs, claimOf(volumes)).placements).toMatchObject([
        {
          preparations: [],
          parts: [{ ports: first.parts[0]?.ports }],
          volumes: [{ disk: first.volumes[0]?.disk }],
        },
      ]);
    }
    expect(place(offersOf(reserved), {}).placements).toEqual([]);
    expect(place(offersOf(reserved), needs, claimOf("NEW", "db.2")).placements).toEqual([]);

    const pool = poolOf(offersOf(reserved));
    expect(pool.holdings()).toMatchObject([{ key: "db.1" }]);
    for (const holding of pool.holdings()) pool.release(holding);
    expect(applied(reserved, pool.answers(5)[0]?.call.accept?.operations)).toEqual(empty);
  },
);

test("a volume that has held data is never replaced by an empty one", () => {
  const { placements, rejections } = place([offer("h")], { volumes: [DATA] }, claimOf("EXISTING"));
  expect(placements).toEqual([]);
  expect(rejections.latest()[0]?.misfit?.reason).toBe("NoCorrespondingReservationFound");
});

test("another principal's volume is not a holding", () => {
  const volume = {
    ...scalar("disk", 1),
    role: "web",
    disk: { persistence: { id: "db.1#data", principal: "other" } },
  };
  expect(poolOf([offer("h", "", { resources: [volume] })]).holdings()).toEqual([]);
});

test.each([
  [{}, "/hdd"],
  [{ constraints: [constraint("path LIKE /ssd.*")] }, "/ssd"],
  [{ maxSizeMb: 199 }, undefined],
  [{ profile: "fast" }, undefined],
])("a mount volume with %j takes the disk %s", (more, root) => {
  const disks = [
    disk("MOUNT", "/tiny", 99),
    disk("MOUNT", "/ssd", 300),
    disk("MOUNT", "/hdd", 200),
  ];
  const { placements } = place(
    [offer("h", "", { resources: disks })],
    { parts: [], volumes: [{ ...DATA, type: "mount", ...more }] },
    claimOf("NEW"),
  );
  expect(placements[0]?.volumes[0]?.disk?.source?.mount?.root).toBe(root);
});
