/** Serves the calls that only read. Each passes the gate, and runs between turns. */

import { edgeErrors } from "../api/edge-errors.ts";
import { masterCalls, rimrockCalls } from "../api/master-calls.ts";
import { masterEndpoints } from "../api/master-endpoints.ts";
import type { Checked } from "../api/request.ts";
import type { Principal } from "../core/state/input.ts";
import type { Queried, RefusedRead, ShortRead } from "../ports/ports.ts";
import { type RequestOf, WHOLE_HEADER } from "../ports/rpc.ts";
import { ANSWER_JSON } from "../protocol/limits.ts";
import { cursorHeaders } from "../protocol/records/events.ts";
import type * as master from "../protocol/v1/master.ts";
import { decodeJsonWithin } from "../protocol/wire/json.ts";
import { assert } from "../std/assert.ts";
import { err } from "../std/result.ts";
import { readAnswer, refusedAnswer } from "./answers.ts";
import { readExport } from "./backup/export.ts";
import type { Gate, Passage } from "./gate.ts";
import type { LongRead, LongReads } from "./long-reads.ts";
import { documentPermission, type Reading, readCall, readLong, readLongDocument } from "./reads.ts";
import { queryNamed, runQuery } from "./records/queries.ts";
import type { QueryContext } from "./records/query.ts";

interface ReadPorts {
  readonly gate: Gate;
  readonly longReads: LongReads;
  /** The state of this moment, for a caller that has passed the gate. */
  reading(caller: Principal): QueryContext;
}

export class ReadService {
  readonly #ports: ReadPorts;

  constructor(ports: ReadPorts) {
    this.#ports = ports;
  }

  short(principal: Principal, call: master.Call): ShortRead | RefusedRead | undefined {
    const { gate, reading } = this.#ports;
    const caller = gate.enter(principal, passageOf(call));
    if (!caller.ok) return { refused: caller.error };
    const now = reading(caller.value);
    const response = readCall(now, call);
    return response && { ...response, cursor: now.log.cursor };
  }

  long({ principal, call: text, encoding }: RequestOf<"READ">): Promise<Response> {
    const call = decodeJsonWithin("mesos.v1.master.Call", text, ANSWER_JSON);
    assert(call.ok, "the edge has decoded the call");
    return this.#answer(principal, passageOf(call.value), {
      read: (reading) => readLong(reading, call.value, encoding),
      headers: () => ({ "Content-Type": encoding }),
    });
  }

  document({ principal, path, query }: RequestOf<"DOCUMENT">): Promise<Response> {
    return this.#answer(
      principal,
      { call: path, permission: documentPermission(path) },
      {
        read: (reading) => readLongDocument(reading, path, query),
        headers: (isWhole) => ({
          "Content-Type": "application/json",
          ...(isWhole && { [WHOLE_HEADER]: "true" }),
        }),
      },
    );
  }

  export({ principal, call }: RequestOf<"EXPORT">): Promise<Response> {
    return this.#answer(
      principal,
      { call, permission: rimrockCalls[call].permission },
      {
        read: ({ state }) => readExport(state, call),
        headers: () => ({}),
      },
    );
  }

  events({ principal, request }: RequestOf<"EVENTS">): Response {
    const { gate, reading } = this.#ports;
    const caller = gate.enter(principal, {
      call: "/events",
      permission: masterEndpoints["/events"].permission,
    });
    if (!caller.ok) return refusedAnswer(caller.error);
    const opened = reading(caller.value).followers.streams.open(caller.value, request);
    return opened instanceof Response ? opened : new Response(opened.body, opened);
  }

  async query(
    principal: Principal,
    name: string,
    asked: unknown,
  ): Promise<Checked<Queried<unknown>> | RefusedRead> {
    const { gate, longReads, reading } = this.#ports;
    const query = queryNamed(name);
    if (query === undefined) return err(edgeErrors.MASTER_OLDER());
    const caller = gate.enter(principal, { call: name, permission: query.permission });
    if (!caller.ok) return { refused: caller.error };
    const done = await longReads.work(() => runQuery(query, reading(caller.value), asked));
    return done?.value ?? err(edgeErrors.TOO_MANY_READS());
  }

  async #answer(
    principal: Principal,
    passage: Passage,
    { read, headers }: LongAnswer,
  ): Promise<Response> {
    const { gate, longReads, reading } = this.#ports;
    const caller = gate.enter(principal, passage);
    if (!caller.ok) return refusedAnswer(caller.error);
    let readAt = {};
    const body = await longReads.body(() => {
      const now = reading(caller.value);
      readAt = cursorHeaders(now.log.cursor);
      return read(now);
    });
    return readAnswer(body, { ...headers(body instanceof Uint8Array), ...readAt });
  }
}

interface LongAnswer {
  read(reading: Reading): LongRead;
  headers(isWhole: boolean): Readonly<Record<string, string>>;
}

function passageOf({ type = "UNKNOWN" }: master.Call): Passage {
  return { call: type, permission: masterCalls[type].permission };
}
