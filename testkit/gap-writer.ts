/**
 * Measures write unavailability during a fault. Clients write to every slot continuously, and record each
 * slot's longest time without an acknowledged write (the gap).
 *
 * Each writer has its own connection and its own key, so an unavailable slot delays only its own writers.
 * After an uncertain outcome, a rejection, a lost connection or a timeout, a writer moves on to its next
 * write. Gaps are measured over all writers of a slot.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { hash14, slotOfHash } from '../src/slot/model/hash-slot.js';
import { type Address, RespClient } from './resp-client.js';

export interface GapWriterOptions {
  /** Number of writers per slot and node. */
  readonly writers: number;
  /** Pause between an acknowledgment and the next write. */
  readonly pauseMs: number;
  /** A write without a reply for this long is abandoned, and its connection is closed. */
  readonly timeoutMs: number;
}

export const FAST_RETRY: GapWriterOptions = { writers: 1, pauseMs: 8, timeoutMs: 250 };

const RECONNECT_MS = 20;

interface SlotStats {
  lastAtMs: number;
  longestGapMs: number;
  /** Number of writes acknowledged since the last `mark`. */
  count: number;
}

export class GapWriter {
  private readonly slots: SlotStats[];
  private readonly outcomes = new Map<string, number>();
  private readonly running: Promise<unknown>;
  private isStopped = false;

  /** Starts writing through all of `nodes`. */
  constructor(nodes: readonly Address[], slots: number, options = FAST_RETRY) {
    const nowMs = performance.now();
    this.slots = Array.from({ length: slots }, () => ({
      lastAtMs: nowMs,
      longestGapMs: 0,
      count: 0,
    }));
    const writers = nodes.flatMap((node, at) =>
      this.slots.flatMap((_, slot) =>
        Array.from({ length: options.writers }, (_, number) =>
          this.write(node, slot, keyOfSlot(slot, slots, `gap:${at}:${number}`), options),
        ),
      ),
    );
    this.running = Promise.all(writers);
  }

  get slotCount(): number {
    return this.slots.length;
  }

  /** Starts a new measurement. A gap that is already in progress counts in full. */
  mark(): void {
    this.outcomes.clear();
    for (const stats of this.slots) {
      stats.longestGapMs = 0;
      stats.count = 0;
    }
  }

  /** Returns the slot's longest gap since the last `mark`, including an ongoing one. */
  longestGapMs(slot: number): number {
    const { longestGapMs, lastAtMs } = this.slots[slot]!;
    return Math.max(longestGapMs, performance.now() - lastAtMs);
  }

  /** Returns the time since the slot's last acknowledged write. */
  silenceMs(slot: number): number {
    return performance.now() - this.slots[slot]!.lastAtMs;
  }

  /** Returns the number of the slot's writes acknowledged since the last `mark`. */
  count(slot: number): number {
    return this.slots[slot]!.count;
  }

  /** A summary of the failed writes since the last `mark`. */
  get failures(): string {
    const sorted = [...this.outcomes].sort((a, b) => b[1] - a[1]);
    return sorted.map(([what, count]) => `${count} ${what}`).join(', ') || 'none';
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.running;
  }

  private async write(node: Address, slot: number, key: string, options: GapWriterOptions): Promise<void> {
    let connection: RespClient | undefined;
    for (let number = 0; !this.isStopped; number++) {
      connection = connection?.isOpen ? connection : await this.connect(node, options.timeoutMs);
      if (connection === undefined) continue;
      const outcome = await connection.call('SET', key, `${number}`);
      if (outcome.kind === 'ok') this.acknowledge(slot);
      else this.failed(outcome.error);
      if (outcome.kind !== 'unknown') await sleep(options.pauseMs);
    }
    connection?.close();
  }

  private async connect(node: Address, timeoutMs: number): Promise<RespClient | undefined> {
    try {
      return await RespClient.connect(node, timeoutMs);
    } catch (error) {
      this.failed(`connect: ${(error as NodeJS.ErrnoException).code ?? (error as Error).message}`);
      await sleep(RECONNECT_MS);
      return undefined;
    }
  }

  private acknowledge(slot: number): void {
    const stats = this.slots[slot]!;
    const nowMs = performance.now();
    stats.longestGapMs = Math.max(stats.longestGapMs, nowMs - stats.lastAtMs);
    stats.lastAtMs = nowMs;
    stats.count++;
  }

  private failed(error: string): void {
    const what = error
      .split(' ')
      .slice(0, error.startsWith('connect') ? 2 : 1)
      .join(' ');
    this.outcomes.set(what, (this.outcomes.get(what) ?? 0) + 1);
  }
}

/** Returns a key that belongs to the slot. */
export function keyOfSlot(slot: number, slots: number, prefix: string): string {
  for (let number = 0; ; number++) {
    const key = `${prefix}:${number}`;
    if (slotOfHash(hash14(Buffer.from(key)), slots) === slot) return key;
  }
}
