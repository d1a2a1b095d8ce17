/**
 * Imports an RDB file with a JSON document, both filters and the three sketches. The values must give the
 * expected replies and be exported byte for byte.
 *
 * Debian's Redis lacks these types, so the test builds the file field by field in the layout of Redis 8. It
 * uses only the hash functions and the checksum from Talus.
 */
import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { murmur32, murmur64 } from '../../src/commands/util/murmur.js';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import { replyNumber, replyText } from '../../src/import-export/client/reply-accessors.js';
import { Crc64 } from '../../src/rdb/crc64.js';
import type { Reply } from '../../src/resp/reply.js';
import { MODULE_KINDS, type ModuleKind } from '../../src/util/data-types.js';
import { runTalus } from '../../testkit/admin.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { realEnv } from '../../testkit/real-env.js';
import { clientOf, startTalus } from './servers.js';

const OPCODE = { moduleValue: 7, expiry: 0xfc, database: 0xfe, end: 0xff } as const;
const FIELD = { end: 0, unsigned: 2, double: 4, string: 5 } as const;
const NAME_CHARACTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
/** The year 2100. */
const LATER_MS = 4_102_444_800_000;
const ELEMENT = Buffer.from('lamp');

function filled(size: number, write: (bytes: Buffer) => unknown): Buffer {
  const bytes = Buffer.alloc(size);
  write(bytes);
  return bytes;
}

function length(value: number): Buffer {
  if (value < 64) return Buffer.of(value);
  if (value < 16_384) return Buffer.of(0x40 | (value >> 8), value & 255);
  return Buffer.concat([Buffer.of(0x80), filled(4, (bytes) => bytes.writeUInt32BE(value))]);
}

const text = (bytes: Buffer): Buffer => Buffer.concat([length(bytes.length), bytes]);
const field = (opcode: number, bytes: Buffer): Buffer => Buffer.concat([Buffer.of(opcode), bytes]);
const string = (bytes: Buffer): Buffer => field(FIELD.string, text(bytes));
const unsigned = (...values: readonly number[]): Buffer[] =>
  values.map((value) => field(FIELD.unsigned, length(value)));
const doubles = (...values: readonly number[]): Buffer[] =>
  values.map((value) =>
    field(
      FIELD.double,
      filled(8, (bytes) => bytes.writeDoubleLE(value)),
    ),
  );

/**
 * Encodes a key that is named after its type. The module ID is that name at 6 bits per character, followed by
 * a 10-bit encoding version.
 */
function keyAndValue(kind: ModuleKind): Buffer {
  const { version, fields } = VALUES[kind];
  const name = [...kind].reduce(
    (bits, character) => (bits << 6n) | BigInt(NAME_CHARACTERS.indexOf(character)),
    0n,
  );
  const id = field(
    0x81,
    filled(8, (bytes) => bytes.writeBigUInt64BE((name << 10n) | BigInt(version))),
  );
  const expiry = field(
    OPCODE.expiry,
    filled(8, (bytes) => bytes.writeBigUInt64LE(BigInt(LATER_MS))),
  );
  return Buffer.concat([
    expiry,
    field(OPCODE.moduleValue, text(Buffer.from(kind))),
    id,
    ...fields,
    Buffer.of(FIELD.end),
  ]);
}

function hash64(seed: bigint): bigint {
  const { high, low } = murmur64(ELEMENT, Number(seed >> 32n), Number(seed & 0xffffffffn));
  return (BigInt(high >>> 0) << 32n) | BigInt(low >>> 0);
}

/**
 * Encodes one filter of a chain: capacity, error rate, hash count, bits per element, bit count, its logarithm
 * or 0, the bits, and the element count.
 */
function bloomLink(capacity: number, error: number, holdsElement: boolean): Buffer[] {
  const bitsEach = -Math.log(error) / Math.LN2 ** 2;
  const [hashes, bits] = [Math.ceil(Math.LN2 * bitsEach), 64 * Math.ceil((capacity * bitsEach) / 64)];
  const first = hash64(0xc6a4a7935bd1e995n);
  const array = Buffer.alloc(bits / 8);
  for (let n = 0n; holdsElement && n < hashes; n++) {
    const bitIndex = Number(BigInt.asUintN(64, first + n * hash64(first)) % BigInt(bits));
    array[bitIndex >> 3]! |= 1 << (bitIndex & 7);
  }
  const shape = [
    ...unsigned(capacity),
    ...doubles(error),
    ...unsigned(hashes),
    ...doubles(bitsEach),
    ...unsigned(bits, 0),
  ];
  return [...shape, string(array), ...unsigned(holdsElement ? 1 : 0)];
}

const cuckooBuckets = filled(2 * 4096, (bytes) =>
  bytes.writeUInt8(Number(hash64(0n) % 255n) + 1, 2 * Number(hash64(0n) % 4096n)),
);
const counters = filled(4 * 2000 * 2, (bytes) => {
  for (const row of [0, 1]) bytes.writeUInt32LE(7, 4 * (2000 * row + (murmur32(ELEMENT, row) % 2000)));
});
const fingerprint = murmur32(ELEMENT, 1919);
const topCells = filled(8 * 8, (bytes) => {
  const at = 8 * (murmur32(ELEMENT, 0) % 8);
  bytes.writeUInt32LE(fingerprint, at);
  bytes.writeUInt32LE(3, at + 4);
});
/**
 * Two heap entries of 24 bytes, the first one empty. Each has a fingerprint, a length, a pointer and a count.
 */
const topHeap = filled(2 * 24, (bytes) => {
  bytes.writeUInt32LE(fingerprint, 24);
  bytes.writeUInt32LE(ELEMENT.length, 28);
  bytes.writeUInt32LE(3, 40);
});
const DOCUMENT = JSON.stringify({
  name: 'Lünd',
  rows: Array.from({ length: 300 }, (_, n) => ({ n, half: n + 0.5, none: null })),
});

interface Value {
  readonly version: number;
  readonly fields: readonly Buffer[];
  /** Commands without their key, and their expected replies. */
  readonly replies: Readonly<Record<string, string>>;
}

const VALUES: Readonly<Record<ModuleKind, Value>> = {
  'ReJSON-RL': {
    version: 3,
    fields: [string(Buffer.from(DOCUMENT))],
    replies: { 'json.get': DOCUMENT, 'json.get $.rows[299].half': '[299.5]' },
  },
  'MBbloom--': {
    version: 4,
    // Elements, filters, options, expansion.
    fields: [...unsigned(1, 2, 5, 2), ...bloomLink(5000, 0.005, true), ...bloomLink(10_000, 0.0025, false)],
    replies: { 'bf.mexists lamp wick': '1 0', 'bf.card': '1', 'bf.info capacity': '15000' },
  },
  MBbloomCF: {
    version: 4,
    // Filters, buckets, elements, deletions, bucket size, maximum iterations, expansion; then each filter's
    // buckets.
    fields: [...unsigned(1, 4096, 1, 0, 2, 20, 1, 4096), string(cuckooBuckets)],
    replies: { 'cf.mexists lamp wick': '1 0', 'cf.count lamp': '1' },
  },
  'CMSk-TYPE': {
    version: 0,
    // Width, depth, count.
    fields: [...unsigned(2000, 2, 7), string(counters)],
    replies: { 'cms.query lamp wick': '7 0', 'cms.info': 'width 2000 depth 2 count 7' },
  },
  'TopK-TYPE': {
    version: 0,
    // K, width, depth, decay. The heap is followed by its elements, each terminated by a zero byte.
    fields: [
      ...unsigned(2, 8, 1),
      ...doubles(0.9),
      ...[topCells, topHeap, Buffer.of(0), Buffer.from('lamp\0')].map(string),
    ],
    replies: { 'topk.list withcount': 'lamp 3', 'topk.count lamp': '3', 'topk.query lamp wick': '1 0' },
  },
  trietype0: {
    version: 1,
    // The number of suggestions; then the text, score and payload of each.
    fields: [...unsigned(1), string(Buffer.from('lamp\0')), ...doubles(2), string(Buffer.from('oil\0'))],
    replies: { 'ft.sugget l withscores withpayloads': 'lamp 1 oil' },
  },
  'TDIS-TYPE': {
    version: 0,
    // Compression, minimum, maximum; capacity, merged and unmerged centroids, merges; both weights; means;
    // weights. Redis writes signed numbers as unsigned.
    fields: [...doubles(100, 1.5, 9), ...unsigned(610, 3, 0, 1), ...doubles(3, 0, 1.5, 4, 9, 1, 1, 1)],
    replies: { 'tdigest.min': '1.5', 'tdigest.byrank 0 1 2': '1.5 4 9' },
  },
};

function plain(reply: Reply): string {
  return reply.kind === 'array'
    ? reply.items.map(plain).join(' ')
    : String(replyText(reply) ?? replyNumber(reply));
}

test('a file with every Redis module type is imported and exported unchanged', async (context) => {
  const directory = temporaryDirectory(context);
  const [inputFile, exported] = [join(directory, 'made.rdb'), join(directory, 'exported.rdb')];
  const body = Buffer.concat([
    Buffer.from('REDIS0012'),
    Buffer.of(OPCODE.database, 0),
    ...MODULE_KINDS.map(keyAndValue),
    Buffer.of(OPCODE.end),
  ]);
  await writeFile(inputFile, Buffer.concat([body, new Crc64().add(body).finish()]));
  const talus = await startTalus();
  const client = await clientOf(talus.port);
  context.after(async () => {
    client.close();
    await talus.stop();
  });
  const address = `127.0.0.1:${talus.port}`;
  const imported = await runTalus('import', inputFile, '--to', address);
  assert.equal(imported.code, 0, imported.stderr);
  for (const kind of MODULE_KINDS) {
    for (const [line, reply] of Object.entries({
      type: kind,
      pexpiretime: `${LATER_MS}`,
      ...VALUES[kind].replies,
    })) {
      const [name, ...args] = line.split(' ');
      assert.equal(
        plain((await sendWithRetries(client, realEnv, [[name!, kind, ...args]]))[0]!),
        reply,
        `${kind}: ${line}`,
      );
    }
  }
  const written = await runTalus('export', '--rdb', exported, '--from', address);
  assert.equal(written.code, 0, written.stderr);
  const file = await readFile(exported);
  for (const kind of MODULE_KINDS)
    assert.ok(file.includes(keyAndValue(kind)), `${kind} is exported byte for byte`);
});
