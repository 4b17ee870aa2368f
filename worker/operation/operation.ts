/**
 * The contract and shared checks of the offer operations in `index.ts`, which convert resources.
 * (LAUNCH and LAUNCH_GROUP belong to the master.) The contract suite tests these rules:
 *
 * 1. Consumed and converted resources have equal quantities per name.
 * 2. The result depends only on the operation and the facts; the first error is reported.
 * 3. The caller checks that the consumed resources are available.
 */
import type * as mesos from "../protocol/v1/mesos.ts";
import type { Conversion } from "../resources/conversion.ts";
import { allocationRoles, parseResources } from "../resources/parse.ts";
import type { Resource, Resources } from "../resources/resource.ts";
import { err, ok, type Result } from "../std/result.ts";
import type { OperationError } from "./operation-error.ts";

export type OperationType = Exclude<
  mesos.OfferOperationType,
  "UNKNOWN" | "LAUNCH" | "LAUNCH_GROUP"
>;

export type TypedOperation = mesos.OfferOperation & { readonly type: OperationType };

/** The context in which an operation is validated. */
export interface OperationFacts {
  /** The accepting framework; absent for an operator, who converts free resources. */
  readonly framework?: {
    /** The role that the accepted offers are allocated to. */
    readonly role: string;
    readonly roles: readonly string[];
    readonly capabilities: readonly mesos.FrameworkInfoCapabilityType[];
  };
  /** Absent without credentials; the operation may then name any principal. */
  readonly principal?: string;
  readonly agentCapabilities: readonly mesos.AgentInfoCapabilityType[];
  /** The agent's fleet, if that deletes the machine when it stops. */
  readonly temporaryIn?: string;
  /** The agent's total. */
  readonly total: Resources;
  /** Used by tasks and executors on the agent; offers do not count. */
  readonly used: Resources;
}

export interface OperationModule {
  /** Whether later operations of the same ACCEPT may use the result; otherwise it is offered. */
  readonly usableAtOnce: boolean;
  /** The operation's resource messages; undefined if its sub-message is missing. */
  readonly named: (operation: mesos.OfferOperation) => readonly mesos.Resource[] | undefined;
  /** Called with well-formed resources only (`checkForm`). */
  readonly convert: (
    operation: mesos.OfferOperation,
    facts: OperationFacts,
  ) => Result<Conversion, OperationError>;
}

/** Parses an operation's resources: not empty, from one provider, and in the requester's role. */
export function readNamed(
  messages: readonly mesos.Resource[] | undefined,
  facts: OperationFacts,
): Result<Resources, OperationError> {
  const parsed = parseResources(messages);
  if (!parsed.ok) return err({ code: "RESOURCE_INVALID", error: parsed.error });
  if (parsed.value.length === 0) return err({ code: "RESOURCES_EMPTY" });
  const stranger = checkAllocation(messages, facts);
  if (stranger !== undefined) return err(stranger);
  const providers = new Set(parsed.value.map(({ providerId }) => providerId));
  return providers.size > 1 ? err({ code: "PROVIDERS_DIFFER" }) : ok(parsed.value);
}

function checkAllocation(
  messages: readonly mesos.Resource[] | undefined,
  { framework }: OperationFacts,
): OperationError | undefined {
  const roles = allocationRoles(messages);
  if (framework === undefined) return roles.size > 0 ? { code: "ALLOCATION_NAMED" } : undefined;
  const { role } = framework;
  const named = [...roles].find((other) => other !== role);
  return named === undefined ? undefined : { code: "ALLOCATED_TO_OTHER_ROLE", named, role };
}

/** 0 for ranges and sets. */
export function thousandthsOf(resource: Resource): number {
  return resource.kind === "SCALAR" ? resource.thousandths : 0;
}

/** The named principal must be the requester, if the requester is known. */
export function checkPrincipal(
  named: string | undefined,
  { principal }: OperationFacts,
): OperationError | undefined {
  if (principal === undefined || named === principal) return undefined;
  return named === undefined
    ? { code: "PRINCIPAL_DIFFERS", principal }
    : { code: "PRINCIPAL_DIFFERS", principal, named };
}
