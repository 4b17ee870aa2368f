import { Page } from "../../parts/page.tsx";

export function FrameworkPage() {
  return <Page title="Framework" command={["help"]} />;
}
