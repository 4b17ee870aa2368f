/** Faults for the store of a real object. */
import type { Store } from "../../worker/durable/store/store.ts";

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

/** Nothing counts as durable until `gate` resolves. */
export function delayDurability(store: Store, gate: Promise<void>): void {
  const sync = store.sync.bind(store);
  store.sync = () => sync().then(() => gate);
}
