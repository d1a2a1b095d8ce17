/**
 * Finishes the merges that the storage engine has forgotten. The node cannot replay them, because it has removed the
 * absorbed replicas and their logs. Their last checkpoints are added to the target's instead, and the merges are
 * taken out of its log.
 */
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { internalKey } from '../../slot/model/key-encoding.js';
import { decodeEntry, encodeEntry } from '../../slot/model/log-entry.js';
import { ALL_HASH_SLOTS, ALL_NAMES, type Interval, isByName, isWithin } from '../../slot/model/position.js';
import {
  decodeNumber,
  EXPECTED_SOURCE,
  encodeInterval,
  encodeNumber,
  GENERATION_OFFSET,
  INTERVAL,
  MERGE_SOURCE,
} from '../../slot/model/range-records.js';
import { internalBatch } from '../../slot/model/request-body.js';
import type { BinlogEntry } from '../../storage/binlog/binlog.js';
import { clipParts } from '../splits/handover-writes.js';
import type { FoundState, Inventory } from './inventory.js';
import type { SalvageSource } from './source.js';

/** Cancels the announcement of a merge, and has no other effect. */
const NO_MERGE: InternalCommand = { kind: 'expectMerge', groupId: undefined };

interface Merge {
  readonly interval: Interval;
  readonly generationOffset?: number;
}

export interface FinishedMerge extends Merge {
  readonly addedKeys: number;
  readonly entries: readonly BinlogEntry[];
}

export interface MergeDeps {
  readonly source: SalvageSource;
  readonly inventory: Inventory;
}

/** `entries` follow the checkpoint `state`. Returns undefined if the node can replay them as they are. */
export async function finishLostMerges(
  { source, inventory }: MergeDeps,
  tableId: number,
  state: FoundState | undefined,
  entries: readonly BinlogEntry[],
): Promise<FinishedMerge | undefined> {
  const rewriter = new LogRewriter(inventory);
  const rewritten = entries.toReversed().map(rewriter.rewrite).reverse();
  let merge = rewriter.lastMerge;
  const awaited = state && (await source.get(internalKey(state.stateId, MERGE_SOURCE)));
  if (awaited && state.interval && !inventory.hasGroup(decodeNumber(awaited)))
    merge ??= { interval: state.interval };
  if (merge === undefined) return undefined;
  let addedKeys = 0;
  if (state !== undefined)
    for (const absorbed of inventory.takeAbsorbed(tableId, merge.interval)) {
      addRows(source, state.stateId, absorbed);
      addedKeys += absorbed.meta!.keys;
    }
  return { ...merge, addedKeys, entries: rewritten };
}

/** Changes a state's internal records as the merge did. */
export function recordMerge(internal: Map<string, Buffer>, { interval, generationOffset }: Merge): void {
  internal.set(INTERVAL, encodeInterval(interval));
  if (generationOffset !== undefined) internal.set(GENERATION_OFFSET, encodeNumber(generationOffset));
  internal.delete(MERGE_SOURCE);
  internal.delete(EXPECTED_SOURCE);
}

function addRows({ engine }: SalvageSource, stateId: number, absorbed: FoundState): void {
  const interval = absorbed.interval!;
  const all = isByName(interval.from) ? ALL_NAMES : ALL_HASH_SLOTS;
  const own = engine.mappingsOf(stateId, all);
  engine.setMappings(stateId, [
    ...clipParts(own, { from: all.from, to: interval.from }),
    ...engine.mappingsOf(absorbed.stateId, interval),
    ...clipParts(own, { from: interval.to, to: all.to }),
  ]);
}

/** Takes the entries from last to first. */
class LogRewriter {
  lastMerge: Merge | undefined;

  constructor(private readonly inventory: Inventory) {}

  readonly rewrite = (entry: BinlogEntry): BinlogEntry => {
    if (entry.kind !== 'command') return entry;
    const decoded = decodeEntry(entry.data);
    if (!decoded.bodies.some(({ kind }) => kind === 'step')) return entry;
    const bodies = decoded.bodies.map((body) =>
      body.kind === 'step' ? internalBatch(this.replace(body.command)) : body,
    );
    return { ...entry, data: encodeEntry({ ...decoded, bodies }) };
  };

  private replace(command: InternalCommand): InternalCommand {
    if (command.kind === 'merge' && !this.inventory.hasGroup(command.groupId)) {
      this.lastMerge ??= command;
      return NO_MERGE;
    }
    if (this.lastMerge === undefined) return command;
    // Earlier commands must not give up a part of the merged interval.
    const { interval } = this.lastMerge;
    if (command.kind === 'initialRange') return { ...command, interval };
    if (command.kind !== 'split') return command;
    if (isWithin(command.newSlot.interval.from, interval)) return NO_MERGE;
    return { ...command, interval: { from: interval.from, to: command.interval.to } };
  }
}
