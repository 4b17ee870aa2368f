/** The services and jobs whose definitions refer to secrets. */
import { get } from "../../client/api.ts";
import { jobLink, serviceLink } from "../../client/links.ts";
import { type Read, useRead } from "../../client/read.ts";

export interface Dependent {
  readonly name: string;
  readonly href: string;
  readonly secrets: readonly string[];
}

/** `secret` is a name, or `*` for any secret. */
export function useDependents(secret: string): Read<readonly Dependent[]> {
  const services = async (cursor?: string): Promise<readonly Dependent[]> => {
    const page = await get("GET /services", { secret, cursor, limit: 1_000 });
    return page.services
      .map(({ id, secrets = [] }): Dependent => ({ name: id, href: serviceLink(id), secrets }))
      .concat(page.next ? await services(page.next) : []);
  };
  const jobs = async (cursor?: string): Promise<readonly Dependent[]> => {
    const page = await get("GET /jobs", { secret, cursor, limit: 1_000 });
    return page.jobs
      .map(({ name, secrets = [] }): Dependent => {
        return { name: `job ${name}`, href: jobLink(name), secrets };
      })
      .concat(page.next ? await jobs(page.next) : []);
  };
  return useRead(async () => (await Promise.all([services(), jobs()])).flat(), {
    keys: [secret],
    on: { types: ["service.saved", "service.deleted", "job.saved", "job.deleted"] },
  });
}

interface DependentsProps {
  readonly of: readonly Dependent[];
  readonly shown: number;
}

export function Dependents({ of, shown }: DependentsProps) {
  return (
    <span class="words">
      {of.slice(0, shown).map(({ name, href }) => (
        <a key={href} href={href}>
          {name}
        </a>
      ))}
      <span class="muted">
        {of.length === 0 ? "no service or job" : of.length > shown && `+${of.length - shown} more`}
      </span>
    </span>
  );
}
