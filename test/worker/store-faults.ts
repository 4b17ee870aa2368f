/** Faults for the store of a real object. */
import { runInDurableObject } from "cloudflare:test";
import type { Store } from "../../worker/durable/store/store.ts";
import { store as storeKey } from "../../worker/objects/master-object.ts";
import { masterStub } from "./cluster.ts";

/** The store's next transaction fails after its last write. */
export function failNextTransaction(store: Store): void {
  const { transaction } = store;
  store.transaction = (run) =>
    transaction.call(store, () => {
      run();
      store.transaction = transaction;
      throw new Error("this transaction was told to fail");
    });
}

/**
 * Nothing counts as durable until the returned function is called.
 *
 * The master admits a call only when the previous one is durable, and a relay may call at any time.
 * A test that awaits its own call would then deadlock.
 * `from` prevents that: the hold starts with the first row of this table, which that call writes.
 */
export async function holdDurability({
  from,
}: {
  from?: "agent" | "task";
} = {}): Promise<() => void> {
  let release = (): void => {};
  const gate = new Promise<void>((resolve) => {
    release = resolve;
  });
  await runInDurableObject(masterStub(), ({ [storeKey]: store }) => {
    const sync = store.sync.bind(store);
    let isHeld = false;
    store.sync = () => {
      isHeld ||= from === undefined || store.count(from) > 0;
      return isHeld ? sync().then(() => gate) : sync();
    };
  });
  return release;
}
