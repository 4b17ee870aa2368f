/** The table of pages. Each loads when it is first opened. */
import type { FC } from "hono/jsx/dom";
import {
  Activity,
  Blocks,
  Box,
  CalendarClock,
  ChartColumn,
  Globe,
  HardDrive,
  type IconNode,
  KeyRound,
  Layers,
  LayoutDashboard,
  ListOrdered,
  LockKeyhole,
  Play,
  Power,
  Scale,
  ScrollText,
  Server,
  Users,
  Wrench,
} from "lucide";

/** `ids` are the decoded parts of the path after the page's name. */
export type View = FC<{ readonly ids: readonly string[] }>;

export const GROUPS = ["Workloads", "Infrastructure", "Sharing", "Access"] as const;

export interface PageEntry {
  readonly path: string;
  readonly title: string;
  /** Its group in the sidebar. Pages without one come first. */
  readonly group?: (typeof GROUPS)[number];
  readonly icon: IconNode;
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
    path: "services",
    title: "Services",
    group: "Workloads",
    icon: Layers,
    key: "s",
    list: async () => (await import("../pages/services/services.tsx")).ServicesPage,
    one: async () => (await import("../pages/project/project.tsx")).ServiceOrProject,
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
    path: "queue",
    title: "Queue",
    group: "Workloads",
    icon: ListOrdered,
    key: "q",
    list: async () => (await import("../pages/queue/queue.tsx")).QueuePage,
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
    path: "agents",
    title: "Agents",
    group: "Infrastructure",
    icon: Server,
    key: "a",
    list: async () => (await import("../pages/agents/agents.tsx")).AgentsPage,
    one: async () => (await import("../pages/agent/agent.tsx")).AgentPage,
  },
  {
    path: "fleets",
    title: "Fleets",
    group: "Infrastructure",
    icon: Power,
    key: "l",
    list: async () => (await import("../pages/fleets/fleets.tsx")).FleetsPage,
  },
  {
    path: "volumes",
    title: "Volumes",
    group: "Infrastructure",
    icon: HardDrive,
    key: "v",
    list: async () => (await import("../pages/volumes/volumes.tsx")).VolumesPage,
  },
  {
    path: "domains",
    title: "Domains",
    group: "Infrastructure",
    icon: Globe,
    key: "w",
    list: async () => (await import("../pages/domains/domains.tsx")).DomainsPage,
  },
  {
    path: "maintenance",
    title: "Maintenance",
    group: "Infrastructure",
    icon: Wrench,
    key: "m",
    list: async () => (await import("../pages/maintenance/maintenance.tsx")).MaintenancePage,
  },
  {
    path: "sharing",
    title: "Sharing",
    group: "Sharing",
    icon: Scale,
    key: "h",
    list: async () => (await import("../pages/sharing/sharing.tsx")).SharingPage,
  },
  {
    path: "roles",
    title: "Roles",
    group: "Sharing",
    icon: Users,
    key: "r",
    list: async () => (await import("../pages/roles/roles.tsx")).RolesPage,
  },
  {
    path: "frameworks",
    title: "Frameworks",
    group: "Sharing",
    icon: Blocks,
    key: "f",
    list: async () => (await import("../pages/frameworks/frameworks.tsx")).FrameworksPage,
    one: async () => (await import("../pages/framework/framework.tsx")).FrameworkPage,
  },
  {
    path: "usage",
    title: "Usage",
    group: "Sharing",
    icon: ChartColumn,
    key: "u",
    list: async () => (await import("../pages/usage/usage.tsx")).UsagePage,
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
  {
    path: "audit",
    title: "Audit",
    group: "Access",
    icon: ScrollText,
    key: "d",
    list: async () => (await import("../pages/audit/audit.tsx")).AuditPage,
  },
];
