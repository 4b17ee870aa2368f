/** Finds out whether a built-in framework is in use, without starting its object. */
import { builtInPrincipal } from "../../protocol/access/built-in-principal.ts";
import type { ListPage } from "../../protocol/records/lists.ts";
import { type Get, searchList } from "../get.ts";

/** `live` is a first page of the live frameworks, which saves the request if it is complete. */
export async function hasBuiltIn(
  get: Get,
  name: string,
  live?: ListPage<"frameworks">,
): Promise<boolean> {
  const { frameworks } =
    live && !live.next ? live : await searchList(get, "frameworks", { name, state: ["live"] });
  return frameworks.some(({ principal }) => principal === builtInPrincipal(name));
}
