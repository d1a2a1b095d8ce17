/**
 * Formats binlog frames as text or JSON for `talus binlog dump`. The binlog is the write-ahead log that all
 * Raft groups on a node share, and a frame is one checksummed record in it. The output has one line for each
 * log entry, and one for every other frame. In keys and values, printable ASCII is kept and every other byte
 * is escaped as `\xNN`, so the output is lossless and safe for a terminal.
 */

import { decodeMembershipChange } from '../../raft/membership.js';
import { decodeSnapshotRecord } from '../../slot/checkpoint/state-switch.js';
import { decodeEntry } from '../../slot/model/log-entry.js';
import { decodeDescriptor, incarnationOf, nodeIdOf } from '../../slot/model/replica-descriptor.js';
import { bodyToCommands } from '../../slot/model/request-body-codec.js';
import type { BinlogEntry } from '../../storage/binlog/binlog.js';
import {
  decodeEntries,
  decodeMetadataRecord,
  type MetadataRecord,
  type ValidFrame,
} from '../../storage/binlog/record.js';
import { segmentPath } from '../../storage/binlog/segment.js';
import { FormatError } from '../../util/bytes.js';

export interface DumpFilter {
  readonly replicaId?: number;
  /** If set, only entries at or after this log index are shown. */
  readonly from?: number;
}

/** The fields of one output line, starting with the fields that every line has. */
export type DumpLine = Readonly<Record<string, unknown>>;

/**
 * Returns the output lines of one frame that match the filter. Throws `FormatError` if the payload cannot be
 * decoded.
 */
export function frameToLines(frame: ValidFrame, segment: number, filter: DumpFilter): readonly DumpLine[] {
  const { offset, replicaId, recordKind, copied, startsBatch } = frame;
  if (filter.replicaId !== undefined && filter.replicaId !== replicaId) return [];
  const location = { file: segmentPath(segment), offset, replica: replicaId };
  const flags = { ...(startsBatch && { batch: true }), ...(copied && { copied: true }) };
  if (recordKind === 'entries') {
    const from = filter.from ?? 0;
    const entries = decodeEntries(frame.payload).filter(({ index }) => index >= from);
    return entries.map((entry) => ({ ...location, kind: 'entry', ...flags, ...entryFields(entry) }));
  }
  if (filter.from !== undefined) return [];
  return [{ ...location, kind: recordKind, ...flags, ...smallRecordFields(decodeMetadataRecord(frame)) }];
}

/**
 * Formats a line as `file @offset replica 3 kind: name value, name value`. `[batch]` marks the first frame of
 * a write batch, and `[copied]` a frame that was copied forward so that an old segment could be deleted.
 */
export function formatDumpLine({ file, offset, replica, kind, batch, copied, ...fields }: DumpLine): string {
  const tags = `${batch === true ? ' [batch]' : ''}${copied === true ? ' [copied]' : ''}`;
  const pairs = Object.entries(fields).map(([name, value]) => `${name} ${formatValue(value)}`);
  return `${file} @${offset} replica ${replica} ${kind}${tags}: ${pairs.join(', ')}`;
}

function formatValue(value: unknown): string {
  if (!Array.isArray(value)) return String(value);
  return value
    .map((item) => (Array.isArray(item) ? `(${item.map(quoteIfNeeded).join(' ')})` : String(item)))
    .join(' ');
}

function quoteIfNeeded(value: unknown): string {
  return /^[\w.:-]+$/.test(String(value)) ? String(value) : `"${value}"`;
}

function entryFields({ index, term, kind, data }: BinlogEntry): object {
  return { index, term, type: kind, ...entryContent(kind, data) };
}

/**
 * Returns the decoded content of a log entry. The output field `rules` is the feature level (the cluster
 * version) under which the entry is applied.
 */
function entryContent(kind: BinlogEntry['kind'], data: Buffer): object {
  try {
    if (kind === 'empty') return {};
    if (kind === 'configuration') return configurationFields(data);
    const { featureLevel, timeMs, bodies } = decodeEntry(data);
    // An entry contains request bodies, each with the commands of one client that run together. The output
    // lists all their commands in order.
    const commands = bodies.flatMap((body) => bodyToCommands(body).map((argv) => argv.map(escapeBytes)));
    const atomic = bodies.some((body) => body.kind === 'atomic');
    return { timeMs, rules: featureLevel, ...(atomic && { atomic }), commands };
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
    return { unreadable: error.message, data: data.toString('hex') };
  }
}

/** Describes a membership change. `'alone'` is an unsafe recovery, which makes one member the only voter. */
function configurationFields(data: Buffer): object {
  const step = decodeMembershipChange(data);
  if (step.kind === 'leaveJoint') return { step: step.kind };
  if (step.kind === 'alone') return { step: step.kind, member: formatMember(step.id) };
  return { step: step.kind, changes: step.operations.map(({ kind, id }) => `${kind}:${formatMember(id)}`) };
}

/**
 * Describes a record other than log entries. A `'birth'` record creates a replica and holds its descriptor
 * (its identity), and a `'tombstone'` destroys it. A `'led'` record lists the terms in which the replica was
 * the leader.
 */
function smallRecordFields(record: MetadataRecord): object {
  switch (record.kind) {
    case 'hardState':
      return {
        term: record.term,
        votedFor: record.votedFor === 0 ? 'nobody' : formatMember(record.votedFor),
        commit: record.commit,
      };
    case 'birth':
      return descriptorFields(record.descriptor);
    case 'tombstone':
      return descriptorFields(record.tombstone);
    case 'snapshot': {
      const { index, term, keepsSuffix, metadata } = record;
      return { index, term, keepsSuffix, state: decodeSnapshotRecord(metadata) };
    }
    case 'logStart':
      return { index: record.index, term: record.term };
    case 'led':
      return { terms: record.terms };
  }
}

function descriptorFields(bytes: Buffer): object {
  if (bytes.length === 0) return { group: 'unknown' };
  const { groupId, tableId, slot, memberId, voters } = decodeDescriptor(bytes);
  return {
    group: groupId,
    table: tableId,
    slot,
    member: formatMember(memberId),
    voters: voters.map(formatMember),
  };
}

/**
 * Formats a member id as `<node id>.<incarnation>`. The incarnation distinguishes successive members of a
 * group on the same node.
 */
function formatMember(id: number): string {
  return `${nodeIdOf(id)}.${incarnationOf(id)}`;
}

function escapeBytes(bytes: Buffer): string {
  let text = '';
  for (const byte of bytes) {
    const isPlain = byte >= 0x20 && byte < 0x7f && byte !== 0x22 && byte !== 0x5c;
    text += isPlain ? String.fromCharCode(byte) : `\\x${byte.toString(16).padStart(2, '0')}`;
  }
  return text;
}
