/** Prepares the API's answers and errors for a page. */

import { SchedulerError } from "../../sdk/error.ts";

/** These reverse the rest of the line, which would include our own words after a name. */
const DIRECTIONS = /[\u202a-\u202e\u2066-\u2069]/g;
/** Other fields may be ids or definitions, which go back to the API as they came. */
const SHOWN = ["name", "framework_name", "hostname", "message", "why"];

export function parseAnswer(json: string) {
  return json.search(DIRECTIONS) < 0 ? JSON.parse(json) : JSON.parse(json, straightened);
}

function straightened(key: string, value: unknown): unknown {
  return typeof value === "string" && SHOWN.includes(key)
    ? value.replace(DIRECTIONS, "\ufffd")
    : value;
}

/** Leaves out the request's URL and status, which mean nothing on a page. */
export function sentenceOf(error: Error): string {
  return (SchedulerError.is(error) && error.serverMessage) || error.message;
}
