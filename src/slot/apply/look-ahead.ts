/**
 * Loads the records of the next log entries while the current one waits for its own.
 *
 * A follower serves few reads, so it often lacks records that its leader had cached. If it read them one entry at a
 * time, the latency of its disk would limit its rate, and it could fall behind without bound.
 */
import { FEATURE_LEVEL } from '../../cluster/features.js';
import type { BinlogEntry } from '../../storage/binlog/binlog.js';
import { toKeyName } from '../model/key-encoding.js';
import { decodeEntry } from '../model/log-entry.js';
import { containsKey } from '../model/position.js';
import type { StateMachine } from '../model/state-machine.js';
import type { PageNeed } from '../model/txn.js';
import type { Loader } from '../state/pool/loader.js';
import { LoadProgress } from '../state/scan/scan-index-loader.js';
import type { SlotState } from '../state/slot-state.js';
import { keysOfEntry } from './entry-execution.js';

/** The records stay pinned until their entries are applied. */
const RECORDS_MAX = 64;
/** Limits the work of decoding entries twice. */
const ENTRY_BYTES_MAX = 128 * 1024;

export class LookAhead<R> {
  /** The last entry that has been examined, or 0 if it has also been applied. */
  private lastIndex = 0;

  constructor(
    private readonly state: SlotState,
    private readonly stateMachine: StateMachine<R>,
    private readonly loader: Loader,
  ) {}

  /** Starts the loads for the entries after `index`, unless an earlier call has covered some of them. */
  start(index: number, entries: Iterable<BinlogEntry>): void {
    if (this.lastIndex > 0 || this.state.isFullyCached) return;
    const needs: PageNeed[] = [];
    let bytes = 0;
    for (const entry of entries) {
      if (entry.index <= index) continue;
      bytes += entry.data.length;
      if (bytes > ENTRY_BYTES_MAX || needs.length === RECORDS_MAX) break;
      this.lastIndex = entry.index;
      if (entry.kind === 'command') this.addNeeds(entry.data, needs);
    }
    // If a record is corrupt, the entry that needs it reads it again and handles the error.
    if (needs.length > 0) void this.loader.load(needs, new LoadProgress(), this);
  }

  onApplied(index: number): void {
    if (index >= this.lastIndex) this.release();
  }

  release(): void {
    if (this.lastIndex > 0) this.loader.release(this);
    this.lastIndex = 0;
  }

  private addNeeds(data: Buffer, needs: PageNeed[]): void {
    const { state } = this;
    const entry = decodeEntry(data);
    if (entry.featureLevel > FEATURE_LEVEL) return;
    const add = (key: Buffer, headOnly: boolean): void => {
      // An entry that follows a merge may have keys that this state does not own yet.
      if (needs.length === RECORDS_MAX || !containsKey(state.range, key)) return;
      const name = toKeyName(key);
      if ((headOnly ? state.findHead(name) : state.find(name)) === undefined)
        needs.push({ kind: 'record', key, headOnly });
    };
    const { keys, overwrittenKeys } = keysOfEntry(entry, this.stateMachine, this.state.internal);
    for (const key of keys) add(key, false);
    for (const key of overwrittenKeys) add(key, true);
  }
}
