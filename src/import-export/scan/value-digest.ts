/**
 * Computes a checksum of a value from its pieces, to verify a scan import in constant memory. The checksum does
 * not depend on how the value was divided into pieces, or on the order of the elements of a set, sorted set or
 * hash. It excludes the idle times of a stream's consumers and pending entries, which change continuously.
 */

import { createHash } from 'node:crypto';
import { decodeDumpPayload } from '../../rdb/dump-payload.js';
import { Input } from '../../rdb/input.js';
import { readValue } from '../../rdb/read-value.js';
import type { StreamGroup } from '../../rdb/value.js';
import { type Arg, argToBuffer } from '../client/command-encoding.js';
import type { Piece } from './piece.js';

const ALGORITHM = 'sha1';
const JSON_STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

export class ValueDigest {
  private readonly ordered = createHash(ALGORITHM);
  /** The sum of the hashes of the unordered elements. */
  private unordered = 0n;

  add(piece: Piece): void {
    switch (piece.kind) {
      case 'bytes':
      case 'filterChunk':
        return void this.ordered.update(piece.bytes);
      case 'json':
        return void this.ordered.update(normalizeJson(piece.bytes.toString()));
      case 'dump':
        return this.addPayload(piece.bytes);
      case 'list':
        return this.addInOrder(piece.elements);
      case 'set':
        for (const element of piece.elements) this.addUnordered([element]);
        return;
      case 'hash':
        for (const { key, value, expireAtMs } of piece.fields)
          this.addUnordered([key, value, expireAtMs ?? 0]);
        return;
      case 'zset':
        for (const { member, score } of piece.members) this.addUnordered([member, score]);
        return;
      case 'streamGroups':
        for (const group of piece.groups) this.addGroup(group);
        return;
      case 'streamEntries':
        for (const { id, fieldsAndValues } of piece.entries)
          this.addInOrder([`${id} ${fieldsAndValues.length}`, ...fieldsAndValues]);
        return;
      case 'streamEnd': {
        const { lastId, counters } = piece.metadata;
        this.addInOrder([`${lastId} ${counters?.maxDeletedId} ${counters?.entriesAdded}`]);
      }
    }
  }

  finish(): string {
    return `${this.ordered.digest('hex')} ${this.unordered}`;
  }

  private addGroup({ name, lastId, entriesRead, pending, consumers }: StreamGroup): void {
    this.addUnordered(['group', name, `${lastId} ${entriesRead}`]);
    for (const { id, deliveries } of pending) this.addUnordered(['pending', name, `${id} ${deliveries}`]);
    for (const consumer of consumers)
      this.addUnordered(['consumer', name, consumer.name, consumer.ids.join()]);
  }

  /** Payloads are decoded, because servers differ in whether they compress the strings in them. */
  private addPayload(payload: Buffer): void {
    const nextPart = readValue(new Input(decodeDumpPayload(payload)!.value));
    for (let part = nextPart(); part?.kind === 'module'; part = nextPart())
      this.addInOrder(
        part.elements.map((element) => ('bytes' in element ? element.bytes : String(element.value))),
      );
  }

  private addInOrder(items: readonly Arg[]): void {
    this.ordered.update(withLengths(items));
  }

  private addUnordered(items: readonly Arg[]): void {
    this.unordered += createHash(ALGORITHM).update(withLengths(items)).digest().readBigUInt64LE();
  }
}

/** Concatenates the items, each preceded by its length. */
function withLengths(items: readonly Arg[]): Buffer {
  const buffers = items.map(argToBuffer);
  const out = Buffer.allocUnsafe(buffers.reduce((total, { length }) => total + 4 + length, 0));
  let at = 0;
  for (const bytes of buffers) {
    at = out.writeUInt32LE(bytes.length, at);
    at += bytes.copy(out, at);
  }
  return out;
}

/** Removes the differences in how servers escape strings and format numbers. */
function normalizeJson(text: string): string {
  return text.replace(JSON_STRING_OR_NUMBER, (token) => {
    if (token.startsWith('"')) return token.includes('\\') ? JSON.stringify(JSON.parse(token)) : token;
    const isInteger = /^-?\d+$/.test(token) && BigInt(token) >= -(2n ** 63n) && BigInt(token) < 2n ** 64n;
    return isInteger ? token : String(Number(token));
  });
}
