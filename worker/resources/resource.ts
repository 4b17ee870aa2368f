/**
 * The internal form of resources. Scalars are integer thousandths. Range bounds are safe integers;
 * parsing refuses larger ones. The allocation role is recorded by the holder, not here.
 */
import type * as mesos from "../protocol/v1/mesos.ts";

export interface Reservation {
  readonly type: "STATIC" | "DYNAMIC";
  readonly role: string;
  readonly principal?: string;
  /** Sorted: labels are equal in any order. */
  readonly labels?: mesos.Labels;
}

interface ResourceFacts {
  readonly name: string;
  /** From the outermost to the most refined; empty = unreserved. */
  readonly reservations: readonly Reservation[];
  /** Plain JSON: `parse.ts` drops bytes and sorts labels. */
  readonly disk?: mesos.ResourceDiskInfo;
  readonly revocable?: true;
  readonly shared?: true;
  readonly providerId?: string;
}

export type Resource = ResourceFacts & ResourceValue;

export type ResourceValue =
  | { readonly kind: "SCALAR"; readonly thousandths: number }
  /** Sorted, disjoint, not adjacent; both ends included. */
  | { readonly kind: "RANGES"; readonly ranges: readonly (readonly [number, number])[] }
  /** Sorted, without duplicates. */
  | { readonly kind: "SET"; readonly items: readonly string[] };

/**
 * In normal form: entries are not empty, merged where possible, and sorted by name and metadata
 * (`compare.ts`). Volumes and whole disks are never merged, even if they are equal.
 */
export type Resources = readonly Resource[];

/** Thousandths per scalar resource's name. */
export type Quantities = Readonly<Record<string, number>>;
