/** The action that opens the form of a new run. */
import { NEW_RUN, runLink } from "../client/links.ts";
import { navigate } from "../client/location.ts";
import type { PageAction } from "./page.tsx";

export const runSomething: PageAction = {
  label: "New run…",
  title: "Run a command once",
  keys: ["+"],
  run: () => navigate(runLink(NEW_RUN)),
};
