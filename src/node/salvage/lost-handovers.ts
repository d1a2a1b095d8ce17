/**
 * Finishes the splits and merges that the storage engine has forgotten and the node cannot replay. The slot takes the
 * rows of its interval from whichever checkpoints have them, and the commands are taken out of its log.
 */
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { internalKey } from '../../slot/model/key-encoding.js';
import { decodeEntry, encodeEntry } from '../../slot/model/log-entry.js';
import {
  ALL_HASH_SLOTS,
  ALL_NAMES,
  contains,
  type Interval,
  intersectIntervals,
  isByName,
  isEmptyInterval,
  isSameInterval,
  isWithin,
} from '../../slot/model/position.js';
import {
  decodeNumber,
  EXPECTED_SOURCE,
  encodeInterval,
  encodeNumber,
  GENERATION_OFFSET,
  INTERVAL,
  MERGE_SOURCE,
  NEW_SLOT,
} from '../../slot/model/range-records.js';
import { internalBatch } from '../../slot/model/request-body.js';
import type { BinlogEntry } from '../../storage/binlog/binlog.js';
import { clipParts } from '../splits/handover-writes.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { FoundReplica, Inventory } from './inventory.js';
import type { SalvageSource } from './source.js';

/** Cancels the announcement of a merge, and has no other effect. */
const NO_MERGE: InternalCommand = { kind: 'expectMerge', groupId: undefined };

interface Merge {
  readonly interval: Interval;
  readonly generationOffset?: number;
}

export interface Handover extends Merge {
  /** A lower bound, because the key count of a part of a checkpoint is unknown. */
  readonly keys: number;
  readonly entries: readonly BinlogEntry[];
  /** The intervals that lack the writes in the logs of other slots. */
  readonly outdated: readonly Interval[];
  /** The state that supplies the scripts and index definitions, if the slot has no state. */
  readonly ancestorId?: number | undefined;
  /** True if the rows outside of the interval are left out. */
  readonly isClipped: boolean;
}

export interface HandoverDeps {
  readonly source: SalvageSource;
  readonly inventory: Inventory;
  readonly view: TopologyView;
}

/**
 * For a replica with an incomplete log, or whose record of its interval may be lost. Returns undefined if `entries`
 * lead to the topology's interval.
 */
export function fitToTopology(
  deps: HandoverDeps,
  { descriptor, state }: FoundReplica,
  stateId: number,
  entries: readonly BinlogEntry[],
): Handover | undefined {
  const interval = deps.view.expectedRange(descriptor.groupId);
  // The topology may lag behind the log, so any of the slot's intervals counts.
  if (
    interval === undefined ||
    [state?.interval, ...intervalsIn(entries)].some((own) => isSameInterval(own, interval))
  )
    return undefined;
  const { engine } = deps.source;
  const { keys, ancestorId } = addRows(deps, descriptor.tableId, stateId, interval);
  engine.setMappings(stateId, clipParts(engine.mappingsOf(stateId, interval), interval));
  return {
    interval,
    keys,
    entries: entries.map((entry) =>
      rewrite(entry, (command) => (intervalAfter(command) ? NO_MERGE : command)),
    ),
    outdated: [interval],
    ancestorId: state ? undefined : ancestorId,
    isClipped: true,
  };
}

/** `entries` follow the replica's checkpoint. Returns undefined if the node can replay them as they are. */
export async function finishLostMerges(
  deps: HandoverDeps,
  { descriptor, state }: FoundReplica,
  entries: readonly BinlogEntry[],
): Promise<Handover | undefined> {
  const { source, inventory } = deps;
  const rewriter = new LogRewriter(inventory);
  const rewritten = entries
    .toReversed()
    .map((entry) => rewrite(entry, (command) => rewriter.replace(command)))
    .reverse();
  let merge = rewriter.lastMerge;
  const awaited = state && (await source.get(internalKey(state.stateId, MERGE_SOURCE)));
  if (awaited && state.interval && !inventory.hasGroup(decodeNumber(awaited)))
    merge ??= { interval: state.interval };
  if (merge === undefined) return undefined;
  const { interval } = merge;
  const keys = state ? addRows(deps, descriptor.tableId, state.stateId, interval).keys : 0;
  const alwaysOwned = awaited
    ? undefined
    : state?.interval && intervalsIn(entries).reduce(intersectIntervals, state.interval);
  const outdated =
    alwaysOwned && !isEmptyInterval(alwaysOwned) ? subtract(interval, alwaysOwned) : [interval];
  return { ...merge, keys, entries: rewritten, outdated, isClipped: false };
}

/** Changes a state's internal records as the splits and merges did. */
export function recordHandover(
  internal: Map<string, Buffer>,
  { interval, generationOffset, isClipped }: Handover,
): void {
  if (isClipped) internal.delete(NEW_SLOT);
  internal.set(INTERVAL, encodeInterval(interval));
  if (generationOffset !== undefined) internal.set(GENERATION_OFFSET, encodeNumber(generationOffset));
  internal.delete(MERGE_SOURCE);
  internal.delete(EXPECTED_SOURCE);
}

/** Returns the intervals that the entries give their slot. */
function intervalsIn(entries: readonly BinlogEntry[]): readonly Interval[] {
  return entries
    .flatMap(({ kind, data }) => (kind === 'command' ? decodeEntry(data).bodies : []))
    .flatMap((body) => (body.kind === 'step' ? (intervalAfter(body.command) ?? []) : []));
}

function intervalAfter(command: InternalCommand): Interval | undefined {
  const { kind } = command;
  return kind === 'initialRange' || kind === 'split' || kind === 'merge' ? command.interval : undefined;
}

function subtract(outer: Interval, inner: Interval): readonly Interval[] {
  return [
    { from: outer.from, to: inner.from },
    { from: inner.to, to: outer.to },
  ].filter((part) => !isEmptyInterval(part));
}

function addRows(
  { source: { engine }, inventory }: HandoverDeps,
  tableId: number,
  stateId: number,
  interval: Interval,
): Pick<Handover, 'keys' | 'ancestorId'> {
  const all = isByName(interval.from) ? ALL_NAMES : ALL_HASH_SLOTS;
  const checkpoints = inventory.takeCheckpoints(tableId, interval);
  let keys = 0;
  for (const checkpoint of checkpoints) {
    if (contains(interval, checkpoint.interval)) keys += checkpoint.state.meta?.keys ?? 0;
    if (checkpoint.state.stateId === stateId) continue;
    const taken = intersectIntervals(interval, checkpoint.interval);
    const own = engine.mappingsOf(stateId, all);
    engine.setMappings(stateId, [
      ...clipParts(own, { from: all.from, to: taken.from }),
      ...clipParts(checkpoint.parts, taken),
      ...clipParts(own, { from: taken.to, to: all.to }),
    ]);
  }
  return { keys, ancestorId: checkpoints[0]?.state.stateId };
}

function rewrite(entry: BinlogEntry, replace: (command: InternalCommand) => InternalCommand): BinlogEntry {
  if (entry.kind !== 'command') return entry;
  const decoded = decodeEntry(entry.data);
  if (!decoded.bodies.some(({ kind }) => kind === 'step')) return entry;
  const bodies = decoded.bodies.map((body) =>
    body.kind === 'step' ? internalBatch(replace(body.command)) : body,
  );
  return { ...entry, data: encodeEntry({ ...decoded, bodies }) };
}

/** Takes the commands from last to first. */
class LogRewriter {
  lastMerge: Merge | undefined;

  constructor(private readonly inventory: Inventory) {}

  replace(command: InternalCommand): InternalCommand {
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
