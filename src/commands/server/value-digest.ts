/**
 * Computes the digests for DEBUG DIGEST and DEBUG DIGEST-VALUE. They match the digests that Redis computes
 * for the same data, so an imported data set can be compared with its source.
 *
 * Unordered elements are combined with XOR, and ordered elements are chained. The input is the parts of a
 * value as DUMP serializes them.
 */

import { decodeDumpPayload } from '../../rdb/dump-payload.js';
import { Input } from '../../rdb/input.js';
import { readValue } from '../../rdb/read-value.js';
import type { ValuePart } from '../../rdb/value.js';
import { formatDouble } from '../../resp/number.js';

export type Sha1 = (bytes: Buffer) => Buffer;

const DIGEST_BYTES = 20;
/** Redis' numeric object types. */
const TYPES = { string: 0, list: 1, set: 2, zset: 3, hash: 4, module: 5, stream: 6 } as const;
const SEQUENCE_BITS = 64n;

export class DataDigest {
  readonly bytes = Buffer.alloc(DIGEST_BYTES);

  constructor(private readonly sha1: Sha1) {}

  /** XORs the hash of `bytes` into the digest. The order of calls does not matter. */
  add(bytes: Buffer): this {
    const hash = this.sha1(bytes);
    for (let at = 0; at < DIGEST_BYTES; at++) this.bytes[at]! ^= hash[at]!;
    return this;
  }

  /** Mixes values into the digest so that their order matters. */
  chain(values: readonly Buffer[]): this {
    for (const value of values) this.sha1(this.add(value).bytes).copy(this.bytes);
    return this;
  }

  /** Adds an ordered tuple, such as a field and its value, as one unordered element. */
  addTuple(...values: readonly Buffer[]): void {
    this.add(new DataDigest(this.sha1).chain(values).bytes);
  }

  /** Adds a value from its DUMP payload. */
  addValue(dump: Buffer, expires: boolean): this {
    const { value, isValkey } = decodeDumpPayload(dump)!;
    const next = readValue(new Input(value), isValkey);
    let part = next();
    if (part !== undefined) this.chain([encodeUint32(TYPES[part.kind])]);
    for (; part !== undefined; part = next()) this.addPart(part);
    return expires ? this.add(Buffer.from('!!expire!!')) : this;
  }

  private addPart(part: ValuePart): void {
    switch (part.kind) {
      case 'module':
        // Redis' bundled modules do not contribute their values to the digest.
        return;
      case 'string':
        return void this.chain([part.bytes]);
      case 'list':
        return void this.chain(part.elements);
      case 'set':
        return part.elements.forEach((element) => void this.add(element));
      case 'hash':
        return part.fields.forEach(({ key, value, expireAtMs }) => {
          const field = new DataDigest(this.sha1).chain([key, value]);
          this.add((expireAtMs === undefined ? field : field.add(Buffer.from('!!hexpire!!'))).bytes);
        });
      case 'zset':
        return part.members.forEach(({ member, score }) => {
          this.addTuple(member, Buffer.from(formatDouble(score)));
        });
      case 'stream':
        for (const { id, fieldsAndValues } of part.entries) {
          const [ms, sequence] = [id >> SEQUENCE_BITS, BigInt.asUintN(Number(SEQUENCE_BITS), id)];
          this.chain([Buffer.from(`${ms}.${sequence}`), ...fieldsAndValues]);
        }
    }
  }

  get hex(): string {
    return this.bytes.toString('hex');
  }
}

/** Encodes a 32-bit integer in network byte order. */
export function encodeUint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
