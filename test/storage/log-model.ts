/**
 * A simple model of the binlog's contents for the crash tests, and helpers that build records. The model has
 * a state after every record, because a crash may leave any prefix of the appended records.
 */
import assert from 'node:assert/strict';
import type { BinlogEntry, BinlogOptions, BinlogRecord, ReplicaId } from '../../src/storage/binlog/binlog.js';
import { type OpenedBinlog, openBinlog, type ReplicaIdentity } from '../../src/storage/binlog/recovery.js';
import type { Files } from '../../src/storage/files.js';

export const options: BinlogOptions = {
  segmentBytes: 2000,
  binlogBytesMax: 6000,
  freeBytesMin: 0,
  onPinned: () => {},
};

export function open(
  files: Files,
  appliedIndexOf: (replica: ReplicaIdentity) => number = () => 0,
  overrides: Partial<BinlogOptions> = {},
): Promise<OpenedBinlog> {
  return openBinlog(files, { ...options, ...overrides }, appliedIndexOf);
}

export function entry(index: number, term: number, text = `${index}@${term}`): BinlogEntry {
  return { index, term, kind: 'command', data: Buffer.from(text) };
}

export function entryRange(first: number, last: number, term: number, text?: string): BinlogEntry[] {
  return Array.from({ length: last - first + 1 }, (_, i) => entry(first + i, term, text));
}

export function append(replicaId: ReplicaId, entries: readonly BinlogEntry[]): BinlogRecord {
  return { kind: 'entries', replicaId, entries };
}

export function descriptor(replicaId: ReplicaId): BinlogRecord {
  return { kind: 'birth', replicaId, descriptor: Buffer.from(`birth of ${replicaId}`) };
}

export function hardState(replicaId: ReplicaId, term: number, votedFor = 0, commit = 0): BinlogRecord {
  return { kind: 'hardState', replicaId, term, votedFor, commit };
}

/** One replica in the model. It is immutable: each record produces a new object. */
export interface ModelReplica {
  readonly descriptor: string;
  readonly tombstone: string | undefined;
  readonly snapshotMetadata: string | undefined;
  readonly term: number;
  readonly votedFor: number;
  readonly startIndex: number;
  readonly ledTerms: readonly number[];
  readonly entries: readonly BinlogEntry[];
}

export type ModelState = ReadonlyMap<ReplicaId, ModelReplica>;

const EMPTY_REPLICA: ModelReplica = {
  descriptor: '',
  tombstone: undefined,
  snapshotMetadata: undefined,
  term: 0,
  votedFor: 0,
  startIndex: 0,
  ledTerms: [],
  entries: [],
};

export function applyRecord(state: ModelState, record: BinlogRecord): ModelState {
  const before = state.get(record.replicaId) ?? EMPTY_REPLICA;
  return new Map(state).set(record.replicaId, { ...before, ...change(before, record) });
}

function change(before: ModelReplica, record: BinlogRecord): Partial<ModelReplica> {
  switch (record.kind) {
    case 'birth':
      return { descriptor: record.descriptor.toString() };
    case 'hardState':
      return { term: record.term, votedFor: record.votedFor };
    case 'led':
      return { ledTerms: record.terms };
    case 'entries': {
      const first = record.entries[0]!.index;
      return { entries: [...before.entries.filter(({ index }) => index < first), ...record.entries] };
    }
    case 'snapshot': {
      const matches = before.entries.some((each) => each.index === record.index && each.term === record.term);
      const entries = matches ? before.entries.filter(({ index }) => index > record.index) : [];
      return { snapshotMetadata: record.metadata.toString(), startIndex: record.index, entries };
    }
    case 'tombstone':
      return { ...EMPTY_REPLICA, descriptor: before.descriptor, tombstone: record.tombstone.toString() };
  }
}

/**
 * Describes how the recovered binlog differs from the state, or returns undefined if they match. Ignores
 * entries up to the index that `needed` returns.
 */
export function describeDifference(
  opened: OpenedBinlog,
  state: ModelState,
  needed: (replicaId: ReplicaId) => number,
): string | undefined {
  const ids = [...new Set([...opened.replicas.keys(), ...state.keys()])].sort((a, b) => a - b);
  for (const id of ids) {
    const found = opened.replicas.get(id);
    const expected = state.get(id);
    if (found === undefined || expected === undefined)
      return `replica ${id} is ${found ? 'unexpected' : 'missing'}`;
    if (found.corruptionReason !== undefined) return `replica ${id} is corrupt: ${found.corruptionReason}`;
    const from = Math.max(needed(id), expected.startIndex);
    const left = {
      descriptor: found.descriptor.toString(),
      tombstone: found.tombstone?.toString(),
      snapshotMetadata: found.snapshot?.metadata.toString(),
      term: found.hardState.term,
      votedFor: found.hardState.votedFor,
      ledTerms: found.ledTerms,
      lastIndex: found.lastIndex,
      entries: found.entries.filter(({ index }) => index > from).map(show),
    };
    const right = {
      descriptor: expected.descriptor,
      tombstone: expected.tombstone,
      snapshotMetadata: expected.snapshotMetadata,
      term: expected.term,
      votedFor: expected.votedFor,
      ledTerms: expected.ledTerms,
      lastIndex: expected.entries.at(-1)?.index ?? expected.startIndex,
      entries: expected.entries.filter(({ index }) => index > from).map(show),
    };
    try {
      assert.deepEqual(left, right);
    } catch (error) {
      return `replica ${id}: ${(error as Error).message}`;
    }
    if (found.compactedIndex > from)
      return `replica ${id} starts after ${found.compactedIndex}, ${from} is needed`;
  }
  return undefined;
}

function show(each: BinlogEntry): string {
  return `${each.index} ${each.term} ${each.kind} ${each.data}`;
}
