/**
 * The least that a control plane must do for idle agents: one call to an object for a registration,
 * and one socket that hibernates. It checks and stores nothing. It takes the place of
 * worker/index.ts, so it imports none of the sources.
 */
import { DurableObject } from "cloudflare:workers";

const AGENTS_PER_RELAY = 1_000;

export class MasterObject extends DurableObject {
  #agents = 0;

  register(): number {
    return this.#agents++;
  }
}

export class RelayObject extends DurableObject {
  constructor(ctx, env) {
    super(ctx, env);
    ctx.setWebSocketAutoResponse(new WebSocketRequestResponsePair("ping", "pong"));
  }

  fetch(): Response {
    const { 0: webSocket, 1: socket } = new WebSocketPair();
    this.ctx.acceptWebSocket(socket);
    socket.send('0 200 {"ping_seconds":25,"lifetime_seconds":3600}');
    return new Response(null, { status: 101, webSocket });
  }

  webSocketMessage(): void {}
}

export class DirectoryObject extends DurableObject {}
export class FrameworkObject extends DurableObject {}

// biome-ignore lint/style/noDefaultExport: the platform looks for it.
export default {
  async fetch(request: Request, { MASTER, RELAY }): Promise<Response> {
    const relayId = /\/relay\/([^/]+)\/socket$/.exec(request.url)?.[1];
    if (relayId !== undefined) return await RELAY.getByName(relayId).fetch(request);
    await request.text();
    if (!request.url.endsWith("/register")) return Response.json({ get_agents: {} });
    const number = await MASTER.getByName("master").register();
    return Response.json({
      agent_id: { value: `S${number}` },
      relay_id: `relay-${1 + Math.floor(number / AGENTS_PER_RELAY)}`,
      poll_hold_seconds: 25,
    });
  },
};
