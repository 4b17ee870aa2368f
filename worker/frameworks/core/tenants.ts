/** Strict isolation for the definitions of tenants. The master decides again at a launch. */

import { type Author, type Identity, isTenant } from "../../api/identity.ts";
import { type Confinable, strictRefusal } from "../../protocol/tasks/isolation.ts";
import { PRIVATE_NETWORK } from "../../protocol/tasks/networks.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type { Needs } from "../../sdk/placement/needs.ts";

/**
 * The author of a definition that `before` has saved last. An operator who scales or edits a
 * tenant's definition must not thereby run the tenant's command as root.
 */
export function nextAuthor<A extends Author>(author: A, before: Author | undefined): A {
  const wasTenants = before?.kind === "framework" || before?.actsForTenant;
  if (!wasTenants || isTenant(author)) return author;
  const tenant = before.kind === "framework" ? before.value : before.tenant;
  return { ...author, actsForTenant: true, ...(tenant !== undefined && { tenant }) };
}

/** Agents lack this ability only while the cluster is strict. */
export function needsFor(author: Author, needs: Needs): Needs {
  if (!isTenant(author)) return needs;
  return { ...needs, abilities: [...(needs.abilities ?? []), "strict_isolation"] };
}

/** A sentence, if the master would refuse to launch these tasks. */
export function isolationRefusal(
  caller: Identity,
  tasks: () => readonly Confinable[],
  { isInGroup = false }: { readonly isInGroup?: boolean } = {},
): string | undefined {
  const { strict } = caller;
  if (strict === undefined || !isTenant(caller)) return undefined;
  return tasks()
    .map((task) => strictRefusal(strict, task, { isInGroup }))
    .find((refusal) => refusal !== undefined);
}

/** The agent of a job or run on the private network asks whether its author may join a project. */
export function withAuthor(
  operation: mesos.OfferOperation,
  author: Author,
  { abilities }: Needs,
): mesos.OfferOperation {
  if (!abilities?.some((it) => it.endsWith(`:${PRIVATE_NETWORK}`))) return operation;
  const signed = (tasks: readonly mesos.TaskInfo[] = []) =>
    tasks.map((it) => ({
      ...it,
      rimrock_terms: { ...it.rimrock_terms, author: JSON.stringify(author) },
    }));
  const { launch, launch_group: group } = operation;
  if (!group) return { ...operation, launch: { task_infos: signed(launch?.task_infos) } };
  return {
    ...operation,
    launch_group: { ...group, task_group: { tasks: signed(group.task_group.tasks) } },
  };
}
