/** The web UI: a client of the public API, with no rights or state of its own. */
import "./styles/base.css";
import "./styles/parts.css";
import { render } from "hono/jsx/dom";
import { defined } from "../std/assert.ts";
import { startLive } from "./client/live.ts";
import { followLinks } from "./client/location.ts";
import { App } from "./shell/app.tsx";

followLinks();
startLive();
render(<App />, defined(document.getElementById("app") ?? undefined, "the page has its root"));
