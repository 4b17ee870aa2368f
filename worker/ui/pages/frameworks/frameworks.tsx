import { Page } from "../../parts/page.tsx";

export function FrameworksPage() {
  return <Page title="Frameworks" command={["help"]} />;
}
