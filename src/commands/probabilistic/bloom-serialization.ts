/**
 * Serializes Bloom filters in Redis' RDB module format, for DUMP, RESTORE and RDB files. A scalable Bloom
 * filter is a *chain* of sub-filters, called *links*. The format has the fields of the chain, followed by
 * each link and its bit array.
 */

import { MalformedValue } from '../../rdb/input.js';
import {
  doubleElement,
  type ElementReader,
  integerElement,
  stringElement,
} from '../../rdb/module-element-reader.js';
import type { ModuleType } from '../core/module-type.js';
import { BloomHeader, encodeBloomHeader, isValidBloomHeader, type Link } from './bloom-chain.js';
import { checkDumpSize } from './size-limits.js';

const VERSION = 4;
/** The encoding version that introduced each field. Older encodings use defaults instead. */
const SINCE_VERSION = { exactBits: 1, options: 2, expansion: 4 } as const;
const LEGACY_EXPANSION = 2;
/** Redis' memory overhead per chain and per link, excluding the bit arrays. */
const [CHAIN_BYTES, LINK_BYTES] = [32, 64];

export function bloomMemoryUsage(chain: BloomHeader): number {
  return CHAIN_BYTES + chain.linkCount * LINK_BYTES + chain.bytes;
}

interface StoredLink {
  readonly link: Link;
  readonly content: Buffer;
}

function readLink(elements: ElementReader, version: number): StoredLink {
  const capacity = elements.count();
  const error = elements.double();
  const hashes = elements.count();
  const bitsPerElement = elements.double();
  const hasBits = version >= SINCE_VERSION.exactBits;
  const bits = hasBits ? elements.count() : Math.floor(capacity * bitsPerElement);
  const log = hasBits ? elements.count(255) : 0;
  const content = elements.bytes();
  const size = elements.count();
  return {
    link: { bytes: content.length, bits, size, error, bitsPerElement, hashes, capacity, log },
    content,
  };
}

export const bloomType: ModuleType = {
  version: VERSION,
  *serialize(view, key) {
    const value = view.sparseBytes(key, 'MBbloom--');
    const chain = new BloomHeader(value.head!);
    for (const number of [chain.size, chain.linkCount, chain.options, chain.expansion])
      yield integerElement(number);
    checkDumpSize(chain.bytes);
    let from = 0;
    for (const { capacity, error, hashes, bitsPerElement, bits, log, bytes, size } of chain.links) {
      yield integerElement(capacity);
      yield doubleElement(error);
      yield integerElement(hashes);
      yield doubleElement(bitsPerElement);
      yield integerElement(bits);
      yield integerElement(log);
      yield stringElement(value.slice(from, from + bytes));
      yield integerElement(size);
      from += bytes;
    }
  },
  restore(txn, key, elements, version) {
    if (version > VERSION) throw new MalformedValue(`unknown Bloom filter encoding version ${version}`);
    const size = elements.count();
    const count = elements.count(0xffff);
    const options = version >= SINCE_VERSION.options ? elements.count(0xffffffff) : 0;
    const expansion = version >= SINCE_VERSION.expansion ? elements.count(0xffffffff) : LEGACY_EXPANSION;
    const links = Array.from({ length: count }, () => readLink(elements, version));
    elements.expectEnd();
    const head = encodeBloomHeader(
      size,
      options,
      expansion,
      links.map(({ link }) => link),
    );
    if (!isValidBloomHeader(head)) throw new MalformedValue('Bloom filter has an inconsistent header');
    const value = txn.editSparseBytes(key, 'MBbloom--');
    let from = 0;
    for (const { content } of links) {
      value.write(from, content);
      from += content.length;
    }
    value.save(head, from);
  },
  memoryUsage: (view, key) => bloomMemoryUsage(new BloomHeader(view.sparseBytes(key, 'MBbloom--').head!)),
};
