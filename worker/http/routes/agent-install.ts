/** Serves the agent's install script, and the agent's bundle, a static asset of the deployment. */

import { edgeErrors } from "../../api/edge-errors.ts";
import type { Route } from "../context.ts";
import { installScript } from "../install-script.ts";
import { targetOf } from "../target.ts";

export interface Assets {
  fetch(request: Request): Promise<Response>;
}

export function agentFileRoute(assets: Assets | undefined): Route {
  return async () => {
    const file = await agentFile(assets);
    return file === undefined ? edgeErrors.NO_AGENT_FILE() : uncached("text/javascript", file);
  };
}

/** The script points at the address that the caller used. */
export function installRoute(assets: Assets | undefined): Route {
  return async ({ req }) => {
    const { origin, host } = new URL(req.url);
    // The host ends up in a script that runs as root.
    if (!/^[A-Za-z0-9.-]+(:\d+)?$|^\[[0-9A-Fa-f:]+\](:\d+)?$/.test(host)) {
      return edgeErrors.HOST_INVALID();
    }
    const file = await agentFile(assets);
    if (file === undefined) return edgeErrors.NO_AGENT_FILE();
    const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", file));
    const digest = [...hash].map((byte) => byte.toString(16).padStart(2, "0")).join("");
    const controlPlane = origin + targetOf(req.url).prefix;
    return uncached("text/x-shellscript", installScript({ controlPlane, digest }));
  };
}

function uncached(type: string, body: string | ArrayBuffer): Response {
  const headers = { "Content-Type": `${type}; charset=utf-8`, "Cache-Control": "no-cache" };
  return new Response(body, { headers });
}

/** Uses a fixed URL, so that no part of the caller's request reaches the assets. */
async function agentFile(assets: Assets | undefined): Promise<ArrayBuffer | undefined> {
  const answer = await assets?.fetch(new Request("https://assets/agent/rimrock-agent.mjs"));
  if (answer?.ok === true) return await answer.arrayBuffer();
  await answer?.body?.cancel();
  return undefined;
}
