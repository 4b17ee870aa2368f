/** Webhooks as lists and events show them: without their URLs and secrets. */
import type { Time } from "./records.ts";

export const HOOK_NAME = /^\w[\w.-]{0,63}$/;

/** The form of the requests' bodies. */
export type HookFormat = "json" | "slack" | "discord" | "pagerduty";

export const hookFormats: readonly HookFormat[] = ["json", "slack", "discord", "pagerduty"];

/** As the filters of `/events`. */
export interface HookFilter {
  readonly types: readonly string[];
  readonly role?: string | undefined;
  readonly framework?: string | undefined;
  readonly agent?: string | undefined;
  readonly task?: string | undefined;
}

export interface HookRecord extends HookFilter {
  readonly name: string;
  /** The URL's scheme, host and port. The rest is often a secret. */
  readonly origin: string;
  /** Absent for `json`. */
  readonly format?: HookFormat | undefined;
  readonly created: Time;
  /** The hook gets the events that this principal may see. */
  readonly owner?: string | undefined;
  /** The administrator added it or took it over, so it depends on nobody's credential. */
  readonly cluster_owned?: boolean | undefined;
  /** When its owner's token expires, which disables it. */
  readonly expires?: Time | undefined;
  readonly disabled?: { readonly since: Time; readonly reason: string } | undefined;
}

export interface ListedHook extends HookRecord {
  readonly state: "ACTIVE" | "FAILING" | "DISABLED";
  readonly delivered: number;
  readonly last_delivered?: Time | undefined;
  /** The events that it has yet to send or to skip. */
  readonly behind: number;
  /** How many `hook.gap` messages it has delivered. */
  readonly gaps: number;
  readonly failure?: HookFailure | undefined;
  readonly rejected?: HookRejections | undefined;
}

/** The events that were dropped because the receiver kept answering 400, 413 or 422. */
export interface HookRejections {
  readonly count: number;
  /** Of the latest one, like `time` and `problem`. */
  readonly type: string;
  readonly time: Time;
  readonly problem: string;
}

export interface HookFailure {
  readonly since: Time;
  readonly attempts: number;
  /** Of the latest attempt. */
  readonly problem: string;
  readonly next_attempt: Time;
}

export interface HookList {
  readonly hooks: readonly ListedHook[];
}

export interface AddedHook {
  readonly name: string;
  readonly origin: string;
  /** Verifies the signatures. No later answer has it. */
  readonly secret: string;
}

/** `status` is absent if the receiver has not answered. */
export type HookAttempt =
  | { readonly delivered: true; readonly status: number }
  | {
      readonly delivered: false;
      readonly status?: number;
      readonly problem: string;
      readonly retry_after?: string | undefined;
    };
