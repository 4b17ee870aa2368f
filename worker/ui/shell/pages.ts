/** The table of pages. Each loads when it is first opened. */
import type { FC } from "hono/jsx/dom";

/** `ids` are the decoded parts of the path after the page's name. */
export type View = FC<{ readonly ids: readonly string[] }>;

export interface PageEntry {
  readonly path: string;
  readonly title: string;
  /** Follows `g`. */
  readonly key: string;
  list(): Promise<View>;
  /** The page of one thing. */
  one?(): Promise<View>;
}

export const pages: readonly PageEntry[] = [
  {
    path: "",
    title: "Overview",
    key: "o",
    list: async () => (await import("../pages/overview/overview.tsx")).OverviewPage,
  },
  {
    path: "services",
    title: "Services",
    key: "s",
    list: async () => (await import("../pages/services/services.tsx")).ServicesPage,
    one: async () => (await import("../pages/service/service.tsx")).ServicePage,
  },
  {
    path: "jobs",
    title: "Jobs",
    key: "j",
    list: async () => (await import("../pages/jobs/jobs.tsx")).JobsPage,
    one: async () => (await import("../pages/job/job.tsx")).JobPage,
  },
  {
    path: "tasks",
    title: "Tasks",
    key: "t",
    list: async () => (await import("../pages/tasks/tasks.tsx")).TasksPage,
    one: async () => (await import("../pages/task/task.tsx")).TaskPage,
  },
  {
    path: "runs",
    title: "Runs",
    key: "n",
    list: async () => (await import("../pages/runs/runs.tsx")).RunsPage,
    one: async () => (await import("../pages/run/run.tsx")).RunPage,
  },
  {
    path: "agents",
    title: "Agents",
    key: "a",
    list: async () => (await import("../pages/agents/agents.tsx")).AgentsPage,
    one: async () => (await import("../pages/agent/agent.tsx")).AgentPage,
  },
  {
    path: "frameworks",
    title: "Frameworks",
    key: "f",
    list: async () => (await import("../pages/frameworks/frameworks.tsx")).FrameworksPage,
    one: async () => (await import("../pages/framework/framework.tsx")).FrameworkPage,
  },
  {
    path: "roles",
    title: "Roles",
    key: "r",
    list: async () => (await import("../pages/roles/roles.tsx")).RolesPage,
  },
  {
    path: "maintenance",
    title: "Maintenance",
    key: "m",
    list: async () => (await import("../pages/maintenance/maintenance.tsx")).MaintenancePage,
  },
  {
    path: "events",
    title: "Events",
    key: "e",
    list: async () => (await import("../pages/events/events.tsx")).EventsPage,
  },
  {
    path: "audit",
    title: "Audit",
    key: "d",
    list: async () => (await import("../pages/audit/audit.tsx")).AuditPage,
  },
  {
    path: "usage",
    title: "Usage",
    key: "u",
    list: async () => (await import("../pages/usage/usage.tsx")).UsagePage,
  },
  {
    path: "tokens",
    title: "Tokens",
    key: "k",
    list: async () => (await import("../pages/tokens/tokens.tsx")).TokensPage,
  },
];
