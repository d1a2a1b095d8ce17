/**
 * Crash scenario for the binlog. It runs a random workload of synced and unsynced appends, truncations,
 * votes, snapshots, tombstones and purges, and crashes at a given disk operation. Then it recovers the binlog
 * and compares it with the model. The surviving disk can be used for the next run.
 *
 * After a crash, the binlog must equal the model's state after some record, and that record must be at or
 * after the last acknowledged one.
 */
import assert from 'node:assert/strict';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import type { Binlog, BinlogOptions, BinlogRecord, ReplicaId } from '../../src/storage/binlog/binlog.js';
import type { ReplicaIdentity } from '../../src/storage/binlog/recovery.js';
import { type CrashMode, SimFiles } from '../sim/sim-files.js';
import {
  append,
  applyRecord,
  describeDifference,
  descriptor,
  entryRange,
  hardState,
  type ModelReplica,
  type ModelState,
  open,
} from './log-model.js';

const SMALL = { segmentBytes: 600, binlogBytesMax: 1500 };
/** Settings that recover from the segment indexes, even for a small binlog. */
const INDEXED = { ...SMALL, fullScanBytesMax: 0 };

export interface DiskImage {
  readonly files: SimFiles;
  readonly state: ModelState;
  /** The applied index that the engine has synced for each replica. It survives any crash. */
  readonly applied: ReadonlyMap<ReplicaId, number>;
}

export interface CrashResult extends DiskImage {
  /** False if the workload finished before the disk operation at which to crash. */
  readonly crashed: boolean;
}

export function emptyDisk(): DiskImage {
  return { files: new SimFiles(), state: new Map(), applied: new Map() };
}

/**
 * Opens the binlog, runs the workload, crashes at disk operation number `crashAt`, and checks the recovered
 * state.
 */
export async function runUntilCrash(
  image: DiskImage,
  seed: number,
  crashAt: number,
  mode: CrashMode,
): Promise<CrashResult> {
  const random = seededRandom(seed);
  let operations = 0;
  let stop: () => void = () => {};
  const stopped = new Promise<void>((resolve) => {
    stop = resolve;
  });
  const files = image.files.incarnation((_label, act) => {
    operations += 1;
    if (operations === crashAt) stop();
    if (operations < crashAt) queueMicrotask(act);
  });
  const workload = new Workload(image, random, seed % 2 === 0 ? INDEXED : SMALL);
  const finished = workload.play(files).then(() => true);
  const crashed = !(await Promise.race([finished, stopped.then(() => false)]));
  files.crash(seededRandom(seed, crashAt), mode);
  return { ...(await workload.checkRecovery(files)), crashed };
}

class Workload {
  /** All states that a crash may leave. The first is the last acknowledged state. */
  private possible: ModelState[];
  private readonly applied: Map<ReplicaId, number>;

  constructor(
    image: DiskImage,
    private readonly random: Random,
    private readonly options: Partial<BinlogOptions>,
  ) {
    this.possible = [image.state];
    this.applied = new Map(image.applied);
  }

  async play(files: SimFiles): Promise<void> {
    const { binlog, replicas } = await open(files, this.appliedIndexOf, this.options);
    for (const found of replicas.values()) assert.equal(found.corruptionReason, undefined);
    const pending: Promise<void>[] = [];
    for (let step = 0; step < 60; step++) {
      this.release(binlog);
      if (this.random.below(6) === 0) pending.push(binlog.sampleDiskState().then(() => binlog.purge()));
      else if (this.random.below(8) === 0) pending.push(binlog.sync());
      else pending.push(this.append(binlog));
      if (this.random.below(3) === 0) await Promise.all(pending.splice(0));
    }
    await Promise.all(pending);
    await binlog.close();
  }

  /** Recovers the binlog, and asserts that it matches one of the possible states. */
  async checkRecovery(crashedFiles: SimFiles): Promise<DiskImage> {
    const files = crashedFiles.incarnation((_label, act) => queueMicrotask(act));
    const needed = (id: ReplicaId): number => this.applied.get(id) ?? 0;
    const opened = await open(files, this.appliedIndexOf, this.options);
    const differences = this.possible.map((state) => describeDifference(opened, state, needed));
    const at = differences.lastIndexOf(undefined);
    assert.ok(
      at >= 0,
      `the binlog matches none of ${differences.length} possible states; difference from the last acknowledged one: ${differences[0]}`,
    );
    assert.deepEqual(opened.corruption, []);
    files.kill();
    return { files: files.incarnation(), state: this.possible[at]!, applied: this.applied };
  }

  /** Returns the replica's applied index. A snapshot record refers to a state at the snapshot's index. */
  private readonly appliedIndexOf = ({ replicaId, snapshot }: ReplicaIdentity): number =>
    Math.max(this.applied.get(replicaId) ?? 0, snapshot?.index ?? 0);

  private get state(): ModelState {
    return this.possible[this.possible.length - 1]!;
  }

  private async append(binlog: Binlog): Promise<void> {
    const records = Array.from({ length: 1 + this.random.below(3) }, () => this.record(binlog));
    const lazy = records.every(({ kind }) => kind === 'hardState') && this.random.below(2) === 0;
    const reached = this.state;
    const durable = (): void => {
      this.possible = this.possible.slice(this.possible.indexOf(reached));
    };
    if (!lazy && this.random.below(3) === 0) {
      const appended = binlog.appendUnsynced(records);
      void appended.durable.then(durable);
      return appended.written;
    }
    const done = binlog.append(records, { lazy });
    if (lazy) return;
    await done;
    durable();
  }

  private record(binlog: Binlog): BinlogRecord {
    const record = this.choose(binlog);
    this.possible.push(applyRecord(this.state, record));
    return record;
  }

  private choose(binlog: Binlog): BinlogRecord {
    const liveReplicas = [...this.state].filter(([, replica]) => replica.tombstone === undefined);
    const one = liveReplicas[this.random.below(Math.max(1, liveReplicas.length))];
    if (one === undefined || (liveReplicas.length < 4 && this.random.below(8) === 0)) {
      // IDs follow the binlog's own counter, and must also differ within one append.
      return descriptor(1 + Math.max(binlog.lastReplicaId, ...this.state.keys(), 0));
    }
    const [id, replica] = one;
    const roll = this.random.below(100);
    if (roll < 3) return { kind: 'tombstone', replicaId: id, tombstone: Buffer.from(`end of ${id}`) };
    if (roll < 8) return this.snapshot(id, replica);
    if (roll < 12) return { kind: 'led', replicaId: id, terms: [replica.term, replica.term + 3] };
    if (roll < 30) return hardState(id, replica.term + 1, this.random.below(9) * 2 ** 40);
    return this.entries(id, replica);
  }

  private entries(id: ReplicaId, replica: ModelReplica): BinlogRecord {
    const last = lastIndexOf(replica);
    const from = Math.max(this.applied.get(id) ?? 0, replica.startIndex);
    const truncated = this.random.below(4) === 0 ? this.random.below(last - from + 1) : 0;
    const first = last - truncated + 1;
    const term = (replica.entries.at(-1)?.term ?? 0) + (truncated > 0 || this.random.below(5) === 0 ? 1 : 0);
    return append(
      id,
      entryRange(first, first + this.random.below(4), Math.max(1, term), 'x'.repeat(this.random.below(60))),
    );
  }

  private snapshot(id: ReplicaId, replica: ModelReplica): BinlogRecord {
    const from = Math.max(this.applied.get(id) ?? 0, replica.startIndex);
    const index = from + 1 + this.random.below(lastIndexOf(replica) - from + 5);
    const existing = replica.entries.find((each) => each.index === index);
    const newest = replica.entries.at(-1)?.term ?? 0;
    const term = existing !== undefined && this.random.below(2) === 0 ? existing.term : newest + 1;
    return { kind: 'snapshot', replicaId: id, index, term, metadata: Buffer.from(`${id} at ${index}`) };
  }

  /** Releases entries, but only those that are durable and therefore present in every possible state. */
  private release(binlog: Binlog): void {
    const acknowledged = this.possible[0]!;
    for (const [id, replica] of acknowledged) {
      const isSame =
        this.state.get(id)?.snapshotMetadata === replica.snapshotMetadata &&
        this.state.get(id)?.tombstone === undefined;
      if (!isSame || this.random.below(3) !== 0) continue;
      const agreed = this.possible.map((state) => lastCommonIndex(replica, state.get(id)!));
      const before = Math.max(this.applied.get(id) ?? 0, replica.startIndex);
      const next = Math.min(...agreed);
      if (next <= before) continue;
      this.applied.set(id, next);
      binlog.release(id, next);
    }
  }
}

function lastIndexOf(replica: ModelReplica): number {
  return replica.entries.at(-1)?.index ?? replica.startIndex;
}

/** Returns the last index up to which both logs are equal. */
function lastCommonIndex(a: ModelReplica, b: ModelReplica): number {
  let last = a.startIndex;
  for (const [i, entry] of a.entries.entries()) {
    if (b.entries[i]?.term !== entry.term) break;
    last = entry.index;
  }
  return last;
}
