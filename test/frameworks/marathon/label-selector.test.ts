import { expect, test } from "vitest";
import { parseLabelSelector } from "../../../worker/frameworks/services/marathon/label-selector.ts";

const labels = { tier: "front", "a b": "x,y", empty: "", origin: "in" };

test.each([
  ["", true],
  ["tier", true],
  ["empty", true],
  ["constructor", false],
  ["tier==front", true],
  ["tier == fron", false],
  ["tier != back", true],
  ["absent != back", false],
  ["tier in (back , front)", true],
  ["tier in ()", false],
  ["tier notin(front)", false],
  ["absent notin (front)", false],
  ["origin in (in)", true],
  [String.raw`a\ b == x\,y`, true],
  [" tier in (front,back), empty ", true],
  ["tier, absent", false],
])("the selector '%s' gives %s", (text, expected) => {
  const selector = parseLabelSelector(text);
  expect(selector.ok && { holds: selector.value(labels) }).toEqual({ holds: expected });
});

test.each(["a=b", "a ==", "a,", ",", "a b", "a in (b", "a in (b,)", "origin(a)", "a\\"])(
  "the selector '%s' is refused",
  (text) => expect(parseLabelSelector(text).ok).toBe(false),
);
