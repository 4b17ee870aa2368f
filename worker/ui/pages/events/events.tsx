import { Page } from "../../parts/page.tsx";

export function EventsPage() {
  return <Page title="Events" command={["help"]} />;
}
