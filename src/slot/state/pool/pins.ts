/** Reference counts on the data in the buffer pool that must not be evicted. */

import { invariant } from '../../../util/assert.js';
import { ChurnMap } from '../../../util/churn-map.js';
import { toKeyName } from '../../model/key-encoding.js';
import type { PageNeed } from '../../model/txn.js';
import { scanPinName } from '../scan/scan-index.js';
import { PageMap } from './page-map.js';
import type { PageId } from './page-pool.js';

/** No key or scan range has this name. */
const NO_PIN = '\u{1ff}';

interface OwnerPins {
  /** A name occurs once for each time that the owner has pinned it. */
  readonly names: string[];
  /** How many of the names are in `pinCounts`. */
  counted: number;
  loads: number;
}

/**
 * Tracks the records, pages and scan index blocks that must stay in memory because an owner that is waiting
 * for a load will need them again.
 *
 * Pins last until the owner, or for a page its command, finishes. It restarts after each load, so two owners that together need more than
 * the pool holds would otherwise evict each other's keys forever. The pinned data is limited by the number of
 * requests that a slot accepts and, for a read, by the reply size limit.
 */
export class Pins {
  private readonly byOwner = new ChurnMap<object, OwnerPins>();
  /** Number of pins on each name. */
  private readonly pinCounts = new ChurnMap<string, number>();
  private readonly pageCounts = new PageMap<number>();
  /** The only owner that may have uncounted names. A log entry usually finishes before anyone asks about them. */
  private latest: OwnerPins | undefined;

  /** Number of distinct pinned names and pages. */
  get size(): number {
    const { latest } = this;
    return this.pinCounts.size + this.pageCounts.size + (latest ? latest.names.length - latest.counted : 0);
  }

  has(name: string): boolean {
    this.countLatest();
    return this.pinCounts.size > 0 && this.pinCounts.has(name);
  }

  hasPage(page: PageId): boolean {
    return this.pageCounts.get(page) !== undefined;
  }

  pinPage(page: PageId): void {
    this.pageCounts.set(page, (this.pageCounts.get(page) ?? 0) + 1);
  }

  unpinPage(page: PageId): void {
    const count = this.pageCounts.get(page);
    invariant(count !== undefined, 'page was unpinned twice');
    if (count === 1) this.pageCounts.delete(page);
    else this.pageCounts.set(page, count - 1);
  }

  /** Pins the needed data for an owner, which is identified by object identity. */
  add(owner: object, names: readonly string[]): void {
    const pinned = this.pinsOf(owner);
    pinned.loads++;
    for (const name of names) if (name !== NO_PIN) this.addPin(pinned, name);
  }

  /** Pins data that is already in memory. */
  pin(owner: object, name: string): void {
    this.addPin(this.pinsOf(owner), name);
  }

  private addPin(pinned: OwnerPins, name: string): void {
    if (pinned !== this.latest) this.countLatest();
    this.latest = pinned;
    pinned.names.push(name);
  }

  private countLatest(): void {
    const { latest, pinCounts } = this;
    while (latest !== undefined && latest.counted < latest.names.length) {
      const name = latest.names[latest.counted++]!;
      pinCounts.set(name, (pinCounts.get(name) ?? 0) + 1);
    }
  }

  private pinsOf(owner: object): OwnerPins {
    let pinned = this.byOwner.get(owner);
    if (pinned === undefined) {
      pinned = { names: [], counted: 0, loads: 0 };
      this.byOwner.set(owner, pinned);
    }
    return pinned;
  }

  /** Returns the number of loads that the owner has requested. */
  loadCountOf(owner: object): number {
    return this.byOwner.get(owner)?.loads ?? 0;
  }

  unpinAll(owner: object): void {
    const pinned = this.byOwner.get(owner);
    if (pinned === undefined) return;
    if (pinned === this.latest) this.latest = undefined;
    for (let at = 0; at < pinned.counted; at++) {
      const name = pinned.names[at]!;
      const remaining = (this.pinCounts.get(name) ?? 0) - 1;
      if (remaining < 0) invariant(false, 'buffer pool entry was unpinned twice', { name });
      if (remaining === 0) this.pinCounts.delete(name);
      else this.pinCounts.set(name, remaining);
    }
    this.byOwner.delete(owner);
  }
}

/** Returns the name under which a record or scan range is pinned. Other needs have `NO_PIN`. */
export function pinNameOf(need: PageNeed): string {
  if (need.kind === 'record') return toKeyName(need.key);
  return need.kind === 'range' ? scanPinName(need.scanRange) : NO_PIN;
}

/** Returns a string that is equal for two page faults if they need the same data. */
export function signatureOfNeeds(needs: readonly PageNeed[]): string {
  return JSON.stringify(
    needs.map((need) =>
      need.kind === 'page'
        ? [need.generation.name, need.page]
        : [pinNameOf(need), need.kind === 'record' && need.headOnly === true],
    ),
  );
}
