/** What the frameworks and agents of a large cluster send when they arrive. */
import type { Input } from "../../worker/core/state/input.ts";
import type { StreamId } from "../../worker/protocol/ids.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { decodeJson, encodeJson } from "../../worker/protocol/wire/json.ts";

export function subscription(n: number): Input {
  const framework_info: mesos.FrameworkInfo = {
    user: "root",
    name: `framework-${n}`,
    failover_timeout: 60,
    roles: ["web"],
    capabilities: [{ type: "MULTI_ROLE" }, { type: "RESERVATION_REFINEMENT" }],
  };
  const subscribe = { framework_info, suppressed_roles: ["web"] };
  const streamId = `stream-${n}` as StreamId;
  return { type: "SUBSCRIBE", streamId, call: { type: "SUBSCRIBE", subscribe } };
}

/** Decoded from a text of its own, as on the wire: strings that are put together are longer. */
export function registration(n: number): Input {
  const text = encodeJson("rimrock.link.RegisterRequest", registerRequest(n));
  const decoded = decodeJson("rimrock.link.RegisterRequest", text);
  if (!decoded.ok) throw new Error(text);
  return { type: "AGENT_REGISTER", request: decoded.value };
}

/** Machines of four kinds in 40 racks. */
export function registerRequest(n: number): link.RegisterRequest {
  const scalar = (name: string, value: number): mesos.Resource => ({
    name,
    type: "SCALAR",
    scalar: { value },
  });
  const attribute = (name: string, value: string): mesos.Attribute => ({
    name,
    type: "TEXT",
    text: { value },
  });
  const size = 1 + (n % 4);
  const hostname = `node-${n}.rack-${n % 40}.example.org`;
  const uuid = `0d9b5c1e-7f2a-4c58-9b1e-${String(n).padStart(12, "0")}`;
  return {
    protocol_version: 1,
    session_id: uuid,
    agent_info: {
      hostname,
      port: 5051,
      resources: [
        scalar("cpus", 8 * size),
        scalar("mem", 32_768 * size),
        scalar("disk", 500_000),
        { name: "ports", type: "RANGES", ranges: { range: [{ begin: 31_000n, end: 32_000n }] } },
      ],
      attributes: [attribute("rack", `rack-${n % 40}`), attribute("os", "debian-13")],
      domain: { fault_domain: { region: { name: "eu" }, zone: { name: `eu-${n % 3}` } } },
    },
    ip: `10.${(n >> 16) & 255}.${(n >> 8) & 255}.${n & 255}`,
    version: "1.12.0",
    capabilities: [
      { type: "MULTI_ROLE" },
      { type: "HIERARCHICAL_ROLE" },
      { type: "RESERVATION_REFINEMENT" },
    ],
  };
}
