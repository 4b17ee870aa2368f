import { Page } from "../../parts/page.tsx";

export function RolesPage() {
  return <Page title="Roles" command={["help"]} />;
}
