/** Amounts of the memory budget, as the edge and the objects name them to each other. */

/** `_BODY`: a body that is arriving. SMALL, LARGE and REPORT: a decoded request. */
export type Lane = "SMALL_BODY" | "LARGE_BODY" | "SMALL" | "LARGE" | "REPORT" | "QUEUE";

export interface Amount {
  readonly lane: Lane;
  readonly bytes: number;
}

/** What the edge has reserved for a request. An object in another isolate reserves it again. */
export interface Reserved extends Amount {
  readonly isolate: string;
}
