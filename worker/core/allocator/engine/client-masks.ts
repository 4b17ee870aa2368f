/** Sets of active clients, one bit per slot, so that the engine tests 32 clients at once. */
import { grown, hasBit, putBit } from "../arrays.ts";
import { MISMATCH_COMBINATIONS } from "../capabilities.ts";
import type { QuotaStage } from "../quota.ts";

export interface ClientFacts {
  /** See `mismatchBits`. */
  readonly mismatches: number;
  /** The client has offer constraints or its own minimum, which the engine does not know. */
  readonly needsRules: boolean;
}

export class ClientMasks {
  /** The length of every mask, the filter masks included. */
  words = 1;
  needingRules = new Int32Array(1);
  isAnyNeedingRules = false;
  /** By stage and bit of `QuotaBits`: the clients whose top-level role has that bit. */
  readonly byQuota: Record<QuotaStage, Int32Array[]> = { GUARANTEED: [], REST: [] };
  /** By an agent's mismatch bits: the clients that may use it; undefined if there are none. */
  readonly eligible: (Int32Array | undefined)[] = Array.from({ length: MISMATCH_COMBINATIONS });

  /** Without `facts`, the client is not eligible for any agent. */
  set(client: number, facts: ClientFacts | undefined): void {
    while (client >> 5 >= this.words) this.#grow();
    putBit(this.needingRules, client, facts?.needsRules === true);
    this.isAnyNeedingRules = this.needingRules.some(Boolean);
    for (let bits = 0; bits < MISMATCH_COMBINATIONS; bits++) {
      const mask = this.eligible[bits] ?? new Int32Array(this.words);
      putBit(mask, client, facts !== undefined && (facts.mismatches & bits) === 0);
      this.eligible[bits] = mask.some(Boolean) ? mask : undefined;
    }
  }

  setQuota(client: number, stage: QuotaStage, bits: number): void {
    const masks = this.byQuota[stage];
    for (let bit = 0; bit < masks.length || bits >> bit !== 0; bit++) {
      const mask = masks[bit] ?? new Int32Array(this.words);
      masks[bit] = mask;
      putBit(mask, client, ((bits >> bit) & 1) === 1);
    }
  }

  needsRules(client: number): boolean {
    return hasBit(this.needingRules, 0, client);
  }

  #grow(): void {
    this.words = this.words < 8 ? this.words + 1 : this.words * 2;
    this.needingRules = grown(this.needingRules, this.words);
    for (const masks of [this.eligible, this.byQuota.GUARANTEED, this.byQuota.REST]) {
      for (const [at, mask] of masks.entries()) if (mask) masks[at] = grown(mask, this.words);
    }
  }
}
