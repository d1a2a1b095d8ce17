/**
 * Checks the disks of a simulated cluster while it runs. It counts the failpoints that are passed and crashed
 * at, and checks the data that each node finds when it boots.
 *
 * After any crash, a replica's stored state must equal the model's state at its applied index. The state
 * pointer or the snapshot record must refer to that state, and the log must continue from it without a gap.
 */
import assert from 'node:assert/strict';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { decodeSnapshotRecord } from '../../src/slot/checkpoint/state-switch.js';
import { nodeAreaRange, parseNodeKey, stateRange } from '../../src/slot/model/key-encoding.js';
import { ROW_LAYOUT } from '../../src/slot/state/row-layout.js';
import type { BinlogEntry } from '../../src/storage/binlog/binlog.js';
import { decodeRecord, parseFrame } from '../../src/storage/binlog/record.js';
import { decodeSegmentHeader, SEGMENT_HEADER_BYTES } from '../../src/storage/binlog/segment.js';
import type { Engine, EngineRange } from '../../src/storage/engine/engine.js';
import type { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { verifyChecksum } from '../../src/storage/engine/row-checksum.js';
import type { Files } from '../../src/storage/files.js';
import { Block, valueFilePath } from '../../src/storage/values/block.js';
import { parsePointer } from '../../src/storage/values/tree-rows.js';
import { DurableLog } from '../sim/checks/durable-image.js';
import type { SimFiles } from '../sim/sim-files.js';
import type { DiskWatch, SimMachine } from '../sim/sim-machine.js';
import { type Failpoint, segmentOfPath } from './failpoints.js';
import { PlainModel, readRows, type StoredRows } from './plain-state.js';
import { type Listener, watchedEngine, watchedFiles } from './watched-disk.js';

/** The counts for one failpoint, over all runs. */
export interface Tally {
  passed: number;
  /** The number of crashes while the operation was in flight. */
  crashedBefore: number;
  /** The number of crashes when the operation was the last one completed. */
  crashedAfter: number;
}

export type Tallies = Map<Failpoint, Tally>;

/** The current disk activity of one node. */
interface Activity {
  readonly inFlight: Failpoint[];
  lastDone: Failpoint | undefined;
}

/** Checks the disks in one simulation run. */
export class DiskChecker implements DiskWatch {
  /** The number of replicas checked at boot. */
  checkedReplicas = 0;
  private readonly model = new PlainModel();
  private readonly activities = new Map<SimMachine, Activity>();

  constructor(private readonly tallies: Tallies) {}

  files(machine: SimMachine, files: Files): Files {
    return watchedFiles(files, this.listenerOf(machine));
  }

  engine(machine: SimMachine, engine: Engine): Promise<Engine> {
    return watchedEngine(engine, this.listenerOf(machine));
  }

  applied(slot: NodeSlot, entry: BinlogEntry): void {
    this.model.applied(slot.descriptor.groupId, entry);
  }

  ends(machine: SimMachine): void {
    const activity = this.activities.get(machine);
    this.activities.delete(machine);
    if (activity === undefined) return;
    for (const point of activity.inFlight) this.tally(point).crashedBefore++;
    if (activity.lastDone !== undefined) this.tally(activity.lastDone).crashedAfter++;
  }

  boots(machine: SimMachine): void {
    this.activities.set(machine, { inFlight: [], lastDone: undefined });
    const pointers = new Map(
      rowsIn(machine.engine, nodeAreaRange('state')).map(([key, value]) => [parseNodeKey(key), value]),
    );
    for (const [replicaId, log] of logsOf(machine.files)) {
      if (log.isRemoved || log.groupId === 0) continue;
      const currentStateId = pointers.get(replicaId)?.readUInt32BE();
      this.checkReplica(`machine ${machine.number}, replica ${replicaId}`, log, machine, currentStateId);
    }
  }

  private checkReplica(
    label: string,
    log: FoundLog,
    machine: SimMachine,
    currentStateId: number | undefined,
  ): void {
    let stored = currentStateId === undefined ? undefined : readState(machine, currentStateId);
    if (log.snapshotRecord !== undefined && log.snapshotRecord.index > (stored?.meta.appliedIndex ?? 0)) {
      stored = readState(machine, log.snapshotRecord.stateId);
      assert.equal(
        stored.meta.appliedIndex,
        log.snapshotRecord.index,
        `${label}: the state of the snapshot record has the wrong index`,
      );
    }
    const applied = stored?.meta.appliedIndex ?? 0;
    const expected = this.model.at(log.groupId, applied);
    assert.ok(expected !== undefined, `${label}: the state is at index ${applied}, which no replica applied`);
    assert.deepEqual(
      stored?.state ?? [],
      expected,
      `${label}: the state at index ${applied} differs from the model`,
    );
    let next = applied + 1;
    while (log.reaches(next)) next++;
    for (let index = next; index < next + GAP_SEARCH_ENTRIES; index++)
      assert.ok(
        !log.reaches(index),
        `${label}: the log has entry ${index} but not ${next}; the state is at ${applied}`,
      );
    this.checkedReplicas++;
  }

  private listenerOf(machine: SimMachine): Listener {
    const activity = this.activities.get(machine)!;
    return (point, moment) => {
      if (moment === 'before') activity.inFlight.push(point);
      if (moment !== 'after') return;
      activity.inFlight.splice(activity.inFlight.indexOf(point), 1);
      activity.lastDone = point;
      this.tally(point).passed++;
    };
  }

  private tally(point: Failpoint): Tally {
    let tally = this.tallies.get(point);
    if (tally === undefined) {
      tally = { passed: 0, crashedBefore: 0, crashedAfter: 0 };
      this.tallies.set(point, tally);
    }
    return tally;
  }
}

/** How many indexes past the end of a log to search for entries that would indicate a gap. */
const GAP_SEARCH_ENTRIES = 100;

class FoundLog extends DurableLog {
  snapshotRecord: { readonly index: number; readonly stateId: number } | undefined;
}

/** Parses the logs from the current file contents, including unsynced data, as a starting process would. */
function logsOf(files: SimFiles): ReadonlyMap<number, FoundLog> {
  const logs = new Map<number, FoundLog>();
  const segments = [...files.content]
    .map(([path, bytes]) => ({ segment: segmentOfPath(path), bytes }))
    .filter((one): one is { segment: number; bytes: Buffer } => one.segment !== undefined)
    .sort((a, b) => a.segment - b.segment);
  for (const { segment, bytes } of segments) {
    if (decodeSegmentHeader(bytes, segment) === undefined) continue;
    for (let at = SEGMENT_HEADER_BYTES; at < bytes.length;) {
      const frame = parseFrame(bytes, at, segment);
      if (frame.kind !== 'good') break;
      const log = logs.get(frame.replicaId) ?? new FoundLog();
      logs.set(frame.replicaId, log);
      const record = decodeRecord(frame);
      log.applyRecord(record);
      if (record.kind === 'snapshot')
        log.snapshotRecord = { index: record.index, stateId: decodeSnapshotRecord(record.metadata) };
      at = frame.endOffset;
    }
  }
  return logs;
}

function readState({ engine, files }: SimMachine, stateId: number): StoredRows {
  const { content } = files;
  const rows = rowsIn(engine, stateRange(stateId)).map(([key, stored]) => {
    const pointer = ROW_LAYOUT.isSeparable(key) ? parsePointer(stored) : undefined;
    if (pointer === undefined) return [key, stored] as const;
    const { file, offset, blockBytes } = pointer;
    const block = new Block(content.get(valueFilePath(file))!.subarray(offset, offset + blockBytes), pointer);
    return [key, Buffer.from(block.borrowValue(key, pointer))] as const;
  });
  return readRows(stateId, rows);
}

/** Reads rows synchronously, bypassing the simulator's scheduler. */
function rowsIn(engine: MemoryEngine, { from, to }: EngineRange): readonly (readonly [Buffer, Buffer])[] {
  const rows = engine.content.slice(from.toString('latin1'), to.toString('latin1'));
  return rows.map(([key, stored]) => [key, verifyChecksum(key, stored)]);
}
