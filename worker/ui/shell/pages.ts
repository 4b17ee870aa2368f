/** The table of pages. Each loads when it is first opened. */
import type { FC } from "hono/jsx/dom";
import {
  Activity,
  Box,
  CalendarClock,
  HardDrive,
  type IconNode,
  KeyRound,
  Layers,
  LayoutDashboard,
  LockKeyhole,
  Play,
  Server,
  Users,
} from "lucide";

/** `ids` are the decoded parts of the path after the page's name. */
export type View = FC<{ readonly ids: readonly string[] }>;

export const GROUPS = ["Workloads", "Cluster", "Access"] as const;

export interface PageEntry {
  readonly path: string;
  readonly title: string;
  /** Its group in the sidebar. Pages without one come first. */
  readonly group?: (typeof GROUPS)[number];
  /** Only the sidebar's pages have one. */
  readonly icon?: IconNode;
  /** The path of the page that links to this one, which is then not in the sidebar. */
  readonly parent?: string;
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
    icon: LayoutDashboard,
    key: "o",
    list: async () => (await import("../pages/overview/overview.tsx")).OverviewPage,
  },
  {
    path: "events",
    title: "Events",
    icon: Activity,
    key: "e",
    list: async () => (await import("../pages/events/events.tsx")).EventsPage,
  },
  {
    path: "audit",
    title: "Audit",
    parent: "events",
    key: "d",
    list: async () => (await import("../pages/audit/audit.tsx")).AuditPage,
  },
  {
    path: "services",
    title: "Services",
    group: "Workloads",
    icon: Layers,
    key: "s",
    list: async () => (await import("../pages/services/services.tsx")).ServicesPage,
    one: async () => (await import("../pages/project/project.tsx")).ServiceOrProject,
  },
  {
    path: "domains",
    title: "Domains",
    parent: "services",
    key: "w",
    list: async () => (await import("../pages/domains/domains.tsx")).DomainsPage,
  },
  {
    path: "jobs",
    title: "Jobs",
    group: "Workloads",
    icon: CalendarClock,
    key: "j",
    list: async () => (await import("../pages/jobs/jobs.tsx")).JobsPage,
    one: async () => (await import("../pages/job/job.tsx")).JobPage,
  },
  {
    path: "runs",
    title: "Runs",
    group: "Workloads",
    icon: Play,
    key: "n",
    list: async () => (await import("../pages/runs/runs.tsx")).RunsPage,
    one: async () => (await import("../pages/run/run.tsx")).RunPage,
  },
  {
    path: "tasks",
    title: "Tasks",
    group: "Workloads",
    icon: Box,
    key: "t",
    list: async () => (await import("../pages/tasks/tasks.tsx")).TasksPage,
    one: async () => (await import("../pages/task/task.tsx")).TaskPage,
  },
  {
    path: "frameworks",
    title: "Frameworks",
    parent: "tasks",
    key: "f",
    list: async () => (await import("../pages/frameworks/frameworks.tsx")).FrameworksPage,
    one: async () => (await import("../pages/framework/framework.tsx")).FrameworkPage,
  },
  {
    path: "agents",
    title: "Machines",
    group: "Cluster",
    icon: Server,
    key: "a",
    list: async () => (await import("../pages/agents/agents.tsx")).AgentsPage,
    one: async () => (await import("../pages/agent/agent.tsx")).AgentPage,
  },
  {
    path: "fleets",
    title: "Fleets",
    parent: "agents",
    key: "l",
    list: async () => (await import("../pages/fleets/fleets.tsx")).FleetsPage,
  },
  {
    path: "maintenance",
    title: "Maintenance",
    parent: "agents",
    key: "m",
    list: async () => (await import("../pages/maintenance/maintenance.tsx")).MaintenancePage,
  },
  {
    path: "teams",
    title: "Teams",
    group: "Cluster",
    icon: Users,
    key: "h",
    list: async () => (await import("../pages/teams/teams.tsx")).TeamsPage,
    one: async () => (await import("../pages/teams/team.tsx")).TeamPage,
  },
  {
    path: "usage",
    title: "Usage",
    parent: "teams",
    key: "u",
    list: async () => (await import("../pages/usage/usage.tsx")).UsagePage,
  },
  {
    path: "volumes",
    title: "Volumes",
    group: "Cluster",
    icon: HardDrive,
    key: "v",
    list: async () => (await import("../pages/volumes/volumes.tsx")).VolumesPage,
  },
  {
    path: "tokens",
    title: "Tokens",
    group: "Access",
    icon: KeyRound,
    key: "k",
    list: async () => (await import("../pages/tokens/tokens.tsx")).TokensPage,
  },
  {
    path: "secrets",
    title: "Secrets",
    group: "Access",
    icon: LockKeyhole,
    key: "c",
    list: async () => (await import("../pages/secrets/secrets.tsx")).SecretsPage,
  },
];
