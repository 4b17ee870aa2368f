import { Page } from "../../parts/page.tsx";

export function MaintenancePage() {
  return <Page title="Maintenance" command={["help"]} />;
}
