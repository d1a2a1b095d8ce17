/** The node's cache of index blocks, with CLOCK eviction. Its memory is taken from the buffer pool. */

import type { MemoryAccount } from '../../runtime/memory/account.js';
import { Queue } from '../../util/queue.js';

const BLOCK_OVERHEAD_BYTES = 300;

export interface CachedBlock {
  readonly bytes: Buffer;
  wasUsed: boolean;
}

/** The cached blocks of one run, by number. */
export type BlockTable = Map<number, CachedBlock>;

const caches = new WeakMap<MemoryAccount, BlockCache>();

export class BlockCache {
  private readonly clock = new Queue<readonly [BlockTable, number]>();
  private blockCount = 0;

  static of(account: MemoryAccount): BlockCache {
    if (!caches.has(account)) caches.set(account, new BlockCache(account));
    return caches.get(account)!;
  }

  private constructor(private readonly account: MemoryAccount) {}

  add(table: BlockTable, number: number, bytes: Buffer): void {
    if (table.has(number)) return;
    table.set(number, { bytes, wasUsed: false });
    this.clock.push([table, number]);
    this.blockCount++;
    this.account.add(bytes.length + BLOCK_OVERHEAD_BYTES);
    while (this.account.isOverLimit || this.clock.length > 2 * this.blockCount) this.advance();
  }

  discard(table: BlockTable): void {
    for (const number of table.keys()) this.remove(table, number);
  }

  private advance(): void {
    const entry = this.clock.shift()!;
    const [table, number] = entry;
    const block = table.get(number);
    if (block === undefined) return;
    if (block.wasUsed || !this.account.isOverLimit) this.clock.push(entry);
    else this.remove(table, number);
    block.wasUsed = false;
  }

  private remove(table: BlockTable, number: number): void {
    this.account.add(-table.get(number)!.bytes.length - BLOCK_OVERHEAD_BYTES);
    this.blockCount--;
    table.delete(number);
  }
}
