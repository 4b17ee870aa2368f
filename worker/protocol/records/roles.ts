/** The fields of `GET /roles` that the web UI and `rimrock status` read. */
import type { Amounts } from "./records.ts";

export interface RoleDocument {
  readonly name: string;
  readonly weight: number;
  readonly quota: {
    readonly guarantee: Amounts;
    readonly limit: Amounts;
    readonly consumed: Amounts;
  };
  readonly allocated: Amounts;
  readonly offered: Amounts;
  readonly frameworks: readonly string[];
  readonly rimrock: {
    readonly priority: number;
    readonly share: number;
    readonly dominant?: string;
    /** Set if the role is preemptible. */
    readonly notice_seconds?: number;
    /** Preemptible roles may use the unused part of its guarantee. */
    readonly lends?: boolean;
    /** The part of `consumed` that spare work has, and gives up for any other work. */
    readonly yielding?: Amounts;
    /** Its fair share now. */
    readonly due?: Amounts;
    /** With a half-life: its average parts of the cluster, and of the GPUs. */
    readonly past_share?: number;
    readonly past_gpu_share?: number;
  };
}

export interface RolesDocument {
  readonly roles: readonly RoleDocument[];
}
