/** The API says "restart" whenever a deployment replaces instances, also for a new definition. */
export function actionText(action: string = ""): string {
  return action === "restart" ? "update" : action;
}
