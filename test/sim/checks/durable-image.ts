/**
 * Reconstructs each replica's log as it would be after a power failure right now, by incrementally reading
 * the synced bytes of the binlog.
 *
 * It shares only the frame parser with the recovery code under test. An entries frame replaces the log from
 * its first index on, a copied frame only fills gaps, and a snapshot or log start record covers all earlier
 * entries. After a crash, the binlog is read again from the start.
 */
import { decodeDescriptor } from '../../../src/slot/model/replica-descriptor.js';
import { decodeRecord, parseFrame, type StoredRecord } from '../../../src/storage/binlog/record.js';
import {
  BINLOG_DIRECTORY,
  decodeSegmentHeader,
  parseSegmentName,
  SEGMENT_HEADER_BYTES,
} from '../../../src/storage/binlog/segment.js';
import type { SimFiles } from '../sim-files.js';

export class DurableLog {
  groupId = 0;
  memberId = 0;
  hardState = { term: 0, votedFor: 0, commit: 0 };
  isRemoved = false;
  /** Entries up to this index are covered by a snapshot or by the engine. */
  private coveredTo = 0;
  /** Terms by index. */
  private readonly terms: (number | undefined)[] = [];

  holds(index: number, term: number): boolean {
    return !this.isRemoved && (index <= this.coveredTo || this.terms[index] === term);
  }

  /** Returns true if the log has an entry of any term at this index. */
  reaches(index: number): boolean {
    return !this.isRemoved && (index <= this.coveredTo || this.terms[index] !== undefined);
  }

  applyRecord(record: StoredRecord): void {
    switch (record.kind) {
      case 'birth':
        ({ groupId: this.groupId, memberId: this.memberId } = decodeDescriptor(record.descriptor));
        return;
      case 'hardState':
        this.hardState = record;
        return;
      case 'entries':
        if (!record.copied) this.terms.length = Math.min(this.terms.length, record.entries[0]!.index);
        for (const { index, term } of record.entries) this.terms[index] ??= term;
        return;
      case 'snapshot':
        if (!record.keepsSuffix) this.terms.length = 0;
        this.coveredTo = Math.max(this.coveredTo, record.index);
        return;
      case 'logStart':
        this.coveredTo = Math.max(this.coveredTo, record.index);
        return;
      case 'tombstone':
        this.isRemoved = true;
    }
  }
}

export class DurableImage {
  private readonly logs = new Map<number, DurableLog>();
  /** How far each segment was read. */
  private readonly readTo = new Map<number, number>();
  private crashes = 0;

  /** `entriesCopied` is called for each frame of entries that purge copied forward. */
  constructor(private readonly entriesCopied: () => void = () => {}) {}

  /** Returns the log of a group member, or undefined if this disk does not have it. */
  logOf(files: SimFiles, groupId: number, memberId: number): DurableLog | undefined {
    this.refresh(files);
    for (const log of this.logs.values())
      if (log.groupId === groupId && log.memberId === memberId && !log.isRemoved) return log;
    return undefined;
  }

  private refresh(files: SimFiles): void {
    if (files.crashes !== this.crashes) {
      this.crashes = files.crashes;
      this.logs.clear();
      this.readTo.clear();
    }
    for (const [segment, bytes] of segmentsOf(files)) this.read(segment, bytes);
  }

  private read(segment: number, bytes: Buffer): void {
    let at = this.readTo.get(segment) ?? 0;
    if (at === 0) {
      if (decodeSegmentHeader(bytes, segment) === undefined) return;
      at = SEGMENT_HEADER_BYTES;
    }
    while (at < bytes.length) {
      const frame = parseFrame(bytes, at, segment);
      if (frame.kind !== 'good') break;
      if (frame.copied && frame.recordKind === 'entries') this.entriesCopied();
      this.logFor(frame.replicaId).applyRecord(decodeRecord(frame));
      at = frame.endOffset;
    }
    this.readTo.set(segment, at);
  }

  private logFor(replicaId: number): DurableLog {
    let log = this.logs.get(replicaId);
    if (log === undefined) {
      log = new DurableLog();
      this.logs.set(replicaId, log);
    }
    return log;
  }
}

/** Returns the synced bytes of each segment, oldest first. */
function segmentsOf(files: SimFiles): (readonly [number, Buffer])[] {
  const prefix = `${BINLOG_DIRECTORY}/`;
  const segments: (readonly [number, Buffer])[] = [];
  for (const [path, { durable }] of files.durable) {
    const segment = path.startsWith(prefix) ? parseSegmentName(path.slice(prefix.length)) : undefined;
    if (segment !== undefined) segments.push([segment, durable]);
  }
  return segments.sort(([a], [b]) => a - b);
}
