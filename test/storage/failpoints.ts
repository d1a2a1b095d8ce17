/**
 * Names the points at which a node changes its disk. The crash matrix must crash at each of them.
 *
 * Failpoints are recognized from the calls to `Files` and `Engine`, so the code in `src/` does not know about
 * them. A name identifies a protocol step, not a call: the same `sync` call may sync a snapshot record,
 * entries rewritten by a purge, or clients' entries.
 */
import { nodeAreaRange, parseNodeKey } from '../../src/slot/model/key-encoding.js';
import { parseFrame } from '../../src/storage/binlog/record.js';
import { BINLOG_DIRECTORY, parseSegmentName } from '../../src/storage/binlog/segment.js';
import type { Engine, EngineBatch, EngineWrite } from '../../src/storage/engine/engine.js';
import { readAllRows } from '../../src/storage/engine/rows.js';

export const LOG_FAILPOINTS = [
  'log append',
  'log sync',
  'segment create',
  'segment header append',
  'segment header sync',
  'segment name sync',
  'bounds',
  'copy append',
  'copy sync',
  'segment remove',
  'segment removal sync',
] as const;

/**
 * A checkpoint, a checkpoint that switches to the new state after FLUSHALL, and the garbage collection that
 * follows them.
 */
export const ENGINE_FAILPOINTS = [
  'checkpoint',
  'state flip',
  'garbage rows',
  'garbage marker',
  'reclaim pages',
  'reclaim rows',
] as const;

/**
 * In protocol order. The snapshot record ("mark") is the commit point, and the pointer switches the replica
 * to the new state.
 */
export const SNAPSHOT_FAILPOINTS = [
  'snapshot reserve',
  'snapshot rows',
  'snapshot meta',
  'snapshot mark append',
  'snapshot mark sync',
  'snapshot pointer',
] as const;

export const FAILPOINTS = [...LOG_FAILPOINTS, ...ENGINE_FAILPOINTS, ...SNAPSHOT_FAILPOINTS];

export type Failpoint = (typeof FAILPOINTS)[number];

export type AppendPoint = Extract<Failpoint, `${string} append`>;

/** Returns the segment number, or undefined if the path is not a binlog segment. */
export function segmentOfPath(path: string): number | undefined {
  const prefix = `${BINLOG_DIRECTORY}/`;
  return path.startsWith(prefix) ? parseSegmentName(path.slice(prefix.length)) : undefined;
}

/**
 * Classifies bytes that are about to be appended to a segment. A batch that contains a snapshot record counts
 * as the snapshot's failpoint.
 */
export function appendPointOf(segment: number, bytes: Buffer): AppendPoint {
  let point: AppendPoint | undefined;
  for (let at = 0; at < bytes.length;) {
    const frame = parseFrame(bytes, at, segment);
    if (frame.kind !== 'good') break;
    if (frame.recordKind === 'snapshot' && !frame.copied) return 'snapshot mark append';
    point = frame.copied ? 'copy append' : (point ?? 'log append');
    at = frame.endOffset;
  }
  return point ?? 'segment header append';
}

/**
 * Classifies engine batches by failpoint. It tracks which states are garbage, because deleting their pages
 * looks like deleting those of a removed key, and because an incoming snapshot counts as garbage until it is
 * installed.
 */
export class BatchClassifier {
  private constructor(private readonly garbage: Set<number>) {}

  static async of(engine: Engine): Promise<BatchClassifier> {
    const rows = await readAllRows(engine, nodeAreaRange('garbage'));
    return new BatchClassifier(new Set(rows.map(([key]) => parseNodeKey(key))));
  }

  /**
   * Returns the failpoint of a batch, or undefined if the crash matrix does not cover it (for example,
   * discarding the state of a removed replica).
   */
  nameOf(rows: EngineBatch): Failpoint | undefined {
    const batch = [...rows];
    const summary = summarizeBatch(batch);
    const name = this.classify(batch, summary);
    for (const id of summary.markedGarbage) this.garbage.add(id);
    for (const id of summary.unmarkedGarbage) this.garbage.delete(id);
    return name;
  }

  private classify(batch: readonly EngineWrite[], summary: BatchSummary): Failpoint | undefined {
    const { pointers, metas, markedGarbage, unmarkedGarbage, rows } = summary;
    if (pointers > 0) {
      if (metas === 0) return 'snapshot pointer';
      return markedGarbage.length > 0 ? 'state flip' : 'checkpoint';
    }
    const isGarbage = batch[0] !== undefined && this.garbage.has(batch[0].key.readUInt32BE());
    if (metas > 0) return isGarbage ? 'snapshot meta' : undefined;
    if (markedGarbage.length > 0) return summary.deletedPointers > 0 ? undefined : 'snapshot reserve';
    if (unmarkedGarbage.length > 0) return 'garbage marker';
    const first = batch[0];
    if (first === undefined || rows === 0) return undefined;
    if (first.kind === 'put') return isGarbage ? 'snapshot rows' : undefined;
    if (isGarbage) return 'garbage rows';
    return areaOf(first.key) === 'reclaim' ? 'reclaim rows' : 'reclaim pages';
  }
}

interface BatchSummary {
  pointers: number;
  deletedPointers: number;
  metas: number;
  /** The number of rows that belong to states. */
  rows: number;
  readonly markedGarbage: number[];
  readonly unmarkedGarbage: number[];
}

function summarizeBatch(batch: readonly EngineWrite[]): BatchSummary {
  const summary: BatchSummary = {
    pointers: 0,
    deletedPointers: 0,
    metas: 0,
    rows: 0,
    markedGarbage: [],
    unmarkedGarbage: [],
  };
  for (const { kind, key } of batch) {
    const area = areaOf(key);
    if (area === 'pointer' && kind === 'put') summary.pointers++;
    if (area === 'pointer' && kind === 'delete') summary.deletedPointers++;
    if (area === 'garbage')
      (kind === 'put' ? summary.markedGarbage : summary.unmarkedGarbage).push(parseNodeKey(key));
    if (area === 'meta' && kind === 'put') summary.metas++;
    if (area === 'row' || area === 'reclaim') summary.rows++;
  }
  return summary;
}

type Area = 'pointer' | 'garbage' | 'counter' | 'meta' | 'reclaim' | 'row';

/** Returns the area of a key. This duplicates the layout in docs/internals/key-layout.md. */
function areaOf(key: Buffer): Area {
  if (key.readUInt32BE() === 0) return (['pointer', 'garbage', 'counter'] as const)[key[4]!]!;
  const area = key.readUInt16BE(4);
  if (area === 0xffff) return 'meta';
  return area === 0x9000 ? 'reclaim' : 'row';
}
