/**
 * A stand-in for the calls to Cloudflare's API that wrangler and `npm run deploy` make, for one
 * account. The shapes follow wrangler's source and Cloudflare's API client.
 */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { Hono } from "hono";
import type { Binding } from "../../../agent/deploy/survey.ts";

export const API_TOKEN = "token-of-the-stand-in";
const WORKERS = "/accounts/account-1/workers";
/** For errors whose real code is unknown here. */
const SOME_CODE = 1;
/** A Worker's immutable ID, which the older routes call its tag. */
const WORKER_ID = "tag";

/** The part of an upload that is not code. */
export interface Metadata {
  readonly bindings: readonly Binding[];
  readonly keep_bindings?: readonly string[];
  readonly limits?: { readonly cpu_ms: number };
  readonly migrations?: { readonly old_tag?: string; readonly new_tag: string };
}

interface Worker {
  bindings: readonly Binding[];
  migrationTag: string | undefined;
  subdomain: { readonly enabled: boolean; readonly previews_enabled?: boolean };
  readonly metadata: Metadata;
  /** Wrangler then compares its configuration with the deployed one, and prints the difference. */
  readonly isFromDashboard?: boolean;
  routes?: readonly object[];
  /** The Workers that have a service binding to it. */
  callers?: readonly object[];
}

type Origin = { readonly hostname: string };

const success = (result: unknown) =>
  Response.json({ success: true, errors: [], messages: [], result });
const failure = (status: number, code: number, message: string) =>
  Response.json(
    { success: false, errors: [{ code, message }], messages: [], result: null },
    { status },
  );
const hidden = (binding: Binding) =>
  binding.type === "secret_text" ? { ...binding, text: undefined } : binding;
const missing = () => failure(404, 10_007, "not found");
export const noVersions = () => failure(404, 10_222, "no versions");

export class Platform {
  accounts = [{ id: "account-1", name: "Acme" }];
  subdomain: string | undefined = "acme";
  isFree = false;
  readonly workers = new Map<string, Worker>();
  /** Whether a refused first upload leaves a Worker without versions, as users have reported. */
  leavesEmptyWorkers = false;
  readonly emptyWorkers = new Set<string>();
  /** The Worker's name by host name. */
  readonly domains = new Map<string, string>();
  readonly dnsRecords = new Set<string>();
  readonly buckets: string[] = [];
  /** May answer in place of the platform. */
  intercept: (request: Request) => Response | Promise<Response> | undefined = () => undefined;
  readonly api = new Hono()
    .basePath("/client/v4")
    .use(async ({ req }, next) => {
      const isKnown = req.header("Authorization") === `Bearer ${API_TOKEN}`;
      return isKnown
        ? (this.intercept(req.raw) ?? next())
        : failure(403, 10_000, "Authentication error");
    })
    .get("/memberships", () => success(this.accounts.map((account) => ({ account }))))
    .get("/accounts/account-1/r2/buckets", () =>
      success({ buckets: this.buckets.map((name) => ({ name })) }),
    )
    .get("/accounts/account-1/r2/buckets/:name", ({ req }) =>
      this.buckets.includes(req.param("name")) ? success({}) : failure(404, 10_006, "not found"),
    )
    .post("/accounts/account-1/r2/buckets", async ({ req }) =>
      success(this.buckets.push((await req.json()).name)),
    )
    .route(WORKERS, this.#accountRoutes())
    .route(`${WORKERS}/scripts`, this.#workerRoutes());

  /** The variables and secrets, as the Worker sees them. */
  environment(name = "rimrock"): Record<string, string> {
    const bindings = this.workers.get(name)?.bindings ?? [];
    return Object.fromEntries(
      bindings.flatMap(({ name, text }) => (text === undefined ? [] : [[name, text]])),
    );
  }

  /** A deployment of the release before credentials, with a variable of its owner's. */
  addOldRelease(): void {
    const bindings = [
      { name: "MASTER", type: "durable_object_namespace", class_name: "MasterObject" },
      { name: "RIMROCK_POLICY", type: "plain_text", text: "priority" },
    ];
    const subdomain = { enabled: true, previews_enabled: true };
    this.workers.set("rimrock", {
      bindings,
      migrationTag: "v1",
      subdomain,
      metadata: { bindings },
    });
  }

  /** The Worker that a deploy button creates before its first build, with the form's secrets. */
  addPlaceholder(name: string, form: Readonly<Record<string, string>>): void {
    const bindings = Object.entries(form).map(([name, text]) => ({
      name,
      type: "secret_text",
      text,
    }));
    this.workers.set(name, {
      bindings,
      migrationTag: undefined,
      subdomain: { enabled: true },
      metadata: { bindings },
      isFromDashboard: true,
    });
  }

  /** From now on, the token is limited to one Worker. */
  limitToken(): void {
    this.intercept = ({ url }) =>
      /\/workers\/(subdomain|domains|scripts)$/.test(url)
        ? failure(403, 10_000, "Authentication error")
        : undefined;
  }

  /** Everything that a call can change. */
  snapshot(): unknown {
    return structuredClone([this.subdomain, this.workers, this.domains, this.dnsRecords]);
  }

  upload(name: string, metadata: Metadata): Response {
    const { bindings, keep_bindings = [], limits, migrations } = metadata;
    const old = this.workers.get(name);
    if (this.leavesEmptyWorkers && !old) this.emptyWorkers.add(name);
    if (this.isFree && limits) return failure(400, 100_328, "CPU limits need a paid plan");
    if (migrations && migrations.old_tag !== old?.migrationTag)
      return failure(412, SOME_CODE, "wrong migration tag");
    const kept = (old?.bindings ?? [])
      .filter(({ type }) => type === "secret_text" || keep_bindings.includes(type))
      .filter(
        ({ name, type }) => !bindings.some((given) => given.name === name && given.type === type),
      );
    const all = [...kept, ...bindings];
    if (new Set(all.map(({ name }) => name)).size < all.length)
      return failure(400, SOME_CODE, "binding name in use");
    const migrationTag = migrations?.new_tag ?? old?.migrationTag;
    this.emptyWorkers.delete(name);
    this.workers.set(name, {
      bindings: all,
      migrationTag,
      subdomain: old?.subdomain ?? { enabled: false },
      metadata,
    });
    const id = randomUUID();
    return success({ id, deployment_id: id.replaceAll("-", ""), resources: { script: {} } });
  }

  /** Serves the API on loopback, for the real wrangler. */
  async listen(): Promise<{ readonly url: string; close(): void }> {
    const server = createServer(async (request, response) => {
      const body = await buffer(request);
      const answer = await this.api.request(request.url ?? "", {
        method: request.method,
        headers: Object.entries(request.headers).map(([name, value]) => [name, String(value)]),
        body: body.length > 0 ? body : undefined,
      });
      response.writeHead(answer.status, { Connection: "close" }).end(await answer.text());
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    return { url: `http://127.0.0.1:${port}/client/v4`, close: () => server.close() };
  }

  #accountRoutes(): Hono {
    const environmentOf = (name: string) => {
      const worker = this.workers.get(name);
      const last_deployed_from = worker?.isFromDashboard ? "dash" : "wrangler";
      const script = {
        tag: WORKER_ID,
        tags: [],
        last_deployed_from,
        migration_tag: worker?.migrationTag,
      };
      return { environment: "production", script };
    };
    const environment = "/services/:name/environments/production";
    const upload = async (name: string, form: Promise<FormData>) =>
      this.upload(name, JSON.parse(String((await form).get("metadata"))));
    return new Hono()
      .get("/subdomain", () =>
        this.subdomain ? success({ subdomain: this.subdomain }) : missing(),
      )
      .put("/subdomain", async ({ req }) => {
        const { subdomain } = await req.json();
        if (subdomain === "taken") return failure(409, 10_031, "unavailable");
        this.subdomain = subdomain;
        return success({ subdomain });
      })
      .get("/domains", () =>
        success([...this.domains].map(([hostname, service]) => ({ hostname, service }))),
      )
      .get("/workers/:name", ({ req }) => {
        const name = req.param("name");
        const worker = this.workers.get(name);
        const url = `https://${name}.${this.subdomain}.workers.dev`;
        const domains = [...this.domains].flatMap(([hostname, owner]) =>
          owner === name ? { hostname } : [],
        );
        const subdomain = { ...worker?.subdomain, url };
        const references = { domains, workers: worker?.callers ?? [] };
        return worker ? success({ id: WORKER_ID, subdomain, references }) : missing();
      })
      .get("/services/:name", ({ req }) => {
        const name = req.param("name");
        if (this.emptyWorkers.has(name)) return success({ default_environment: {} });
        return this.workers.has(name)
          ? success({ default_environment: environmentOf(name) })
          : missing();
      })
      .delete("/scripts/:name", ({ req }) => {
        for (const workers of [this.workers, this.emptyWorkers]) workers.delete(req.param("name"));
        return success(null);
      })
      .get(environment, ({ req }) => success(environmentOf(req.param("name"))))
      .get(`${environment}/bindings`, ({ req }) =>
        success(this.workers.get(req.param("name"))?.bindings.map(hidden)),
      )
      .get(`${environment}/subdomain`, ({ req }) =>
        success(this.workers.get(req.param("name"))?.subdomain),
      )
      .get(`${environment}/routes`, ({ req }) =>
        success(this.workers.get(req.param("name"))?.routes ?? []),
      )
      .get("/domains/records", () => success([]))
      .get("/scripts/:name/schedules", () => success({ schedules: [] }))
      .get("/scripts", () =>
        success(
          [...this.workers].map(([id, worker]) => ({ id, migration_tag: worker.migrationTag })),
        ),
      )
      .put("/scripts/:name", ({ req }) => upload(req.param("name"), req.formData()))
      .post("/scripts/:name/versions", ({ req }) => upload(req.param("name"), req.formData()))
      .post("/scripts/:name/assets-upload-session", () =>
        success({ jwt: "all-known", buckets: [] }),
      );
  }

  #workerRoutes() {
    return new Hono<{ Variables: { worker: Worker } }>()
      .basePath("/:name")
      .use("/*", async (context, next) => {
        if (this.emptyWorkers.has(context.req.param("name"))) return noVersions();
        const worker = this.workers.get(context.req.param("name"));
        if (worker === undefined) return missing();
        context.set("worker", worker);
        return next();
      })
      .get("/settings", ({ var: { worker } }) => success({ bindings: worker.bindings.map(hidden) }))
      .get("/bindings", ({ var: { worker } }) => success(worker.bindings.map(hidden)))
      .get("/routes", ({ var: { worker } }) => success(worker.routes ?? []))
      .get("/secrets", ({ var: { worker } }) =>
        success(worker.bindings.filter(({ type }) => type === "secret_text").map(hidden)),
      )
      .patch("/script-settings", () => success({}))
      .on(["GET", "POST"], "/deployments", () => success({ deployments: [] }))
      .on(["GET", "POST"], "/subdomain", async ({ req, var: { worker } }) => {
        if (req.method === "POST") worker.subdomain = await req.json();
        return success(worker.subdomain);
      })
      .delete("/secrets/:secret", ({ req, var: { worker } }) => {
        worker.bindings = worker.bindings.filter(({ name }) => name !== req.param("secret"));
        return success(null);
      })
      .post("/domains/changeset", async ({ req }) =>
        success(this.#changeset(req.param("name"), await req.json())),
      )
      .put("/domains/records", async ({ req }) => {
        const name = req.param("name");
        const asked = await req.json();
        const { updated, conflicting } = this.#changeset(name, asked.origins);
        if (
          (conflicting.length > 0 && !asked.override_existing_dns_record) ||
          (updated.some(({ modified }) => modified) && !asked.override_existing_origin)
        ) {
          return failure(409, SOME_CODE, "host name in use");
        }
        for (const [host, owner] of this.domains) {
          if (owner === name && asked.override_scope) this.domains.delete(host);
        }
        for (const { hostname } of asked.origins) {
          this.dnsRecords.delete(hostname);
          this.domains.set(hostname, name);
        }
        return success([]);
      });
  }

  #changeset(name: string, origins: readonly Origin[]) {
    return {
      updated: origins
        .filter(({ hostname }) => this.domains.has(hostname))
        .map(({ hostname }) => ({ hostname, modified: this.domains.get(hostname) !== name })),
      conflicting: origins.filter(({ hostname }) => this.dnsRecords.has(hostname)),
    };
  }
}
