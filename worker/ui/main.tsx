/** The web UI: a client of the public API, with no rights or state of its own. */
import "./styles/base.css";
import "./styles/parts.css";
import { render } from "hono/jsx/dom";
import { defined } from "../std/assert.ts";
import { startLive } from "./client/live.ts";
import { followLinks } from "./client/location.ts";
import { startSession } from "./client/session.ts";
import { App } from "./shell/app.tsx";
import { followKeys } from "./shell/keys.ts";

followLinks();
followKeys();
startLive();
void startSession();
render(<App />, defined(document.getElementById("app") ?? undefined, "the page has its root"));
