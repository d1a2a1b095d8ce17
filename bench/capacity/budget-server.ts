/**
 * The server of the `budget` benchmark: `node budget-server.js STAGE DIRECTORY PORT VALUE_BYTES`. It serves GET, SET and MSET
 * without pipelining, and does only the work up to its stage. Below `engine` it keeps no data, and GET returns filler.
 */
import { fdatasync, openSync, writevSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { crc32c } from '@node-rs/crc32';
import { tableLimits, writeBufferBytes } from '../../src/node/config/memory-limits.js';
import { createEngineOpener } from '../../src/node/disk/engine-lifecycle.js';
import { RequestParser } from '../../src/resp/parser.js';
import { silentLog } from '../../src/runtime/env.js';
import { systemEnv } from '../../src/runtime/system-env.js';
import { borrowRecordKey, toKeyName } from '../../src/slot/model/key-encoding.js';
import { PackedRecords } from '../../src/slot/state/buffer/packed-records.js';
import { KeyFilter } from '../../src/slot/state/pool/key-filter.js';
import { hashName } from '../../src/slot/state/pool/name-hash.js';
import { borrowStringHead, decodeCompactRecord } from '../../src/slot/state/record-codec.js';
import { NOT_READY } from '../../src/storage/engine/engine.js';
import { PackedBatch, Slabs } from '../../src/storage/engine/packed-batch.js';
import { getNow } from '../../src/storage/engine/rows.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { VALUE_LOG_SETTINGS } from '../../src/storage/values/options.js';
import { inlineBufferGlobal } from '../../src/util/bytes.js';
import { BUDGET_POOL_BYTES, STAGES } from './budget-stages.js';

const CHECKPOINT_BYTES = BUDGET_POOL_BYTES / 6;

interface Request {
  readonly socket: Socket;
  readonly argv: readonly Buffer[];
  readonly chunks: readonly Buffer[];
}

/** The writes between two checkpoints. A key can be packed only once. */
class Layer {
  readonly packed = new PackedRecords();
  readonly rewritten = new Map<string, Buffer>();

  find(name: string): Buffer | undefined {
    const address = this.packed.find(name);
    return address === undefined ? undefined : (this.rewritten.get(name) ?? this.packed.copyValue(address));
  }
}

inlineBufferGlobal();
const [stage = '', dataDir = '', port, valueBytes] = process.argv.slice(2);
const [, hasLog, hasEngine, hasLookups] = STAGES.map((_, at) => at <= STAGES.indexOf(stage));
const filler = 'x'.repeat(Number(valueBytes));
const log = openSync(join(dataDir, 'log'), 'a');
const options = {
  ...tableLimits(BUDGET_POOL_BYTES, 2 ** 32),
  writeBufferBytes: writeBufferBytes(BUDGET_POOL_BYTES, 2 ** 32),
  freeBytesMin: 0,
  reopenFreeBytesMin: 0,
  inlineReadMicros: 0,
};
const engine = await createEngineOpener(
  { dataDir, files: nodeFiles(dataDir) },
  options,
  systemEnv(silentLog),
  (error) => {
    throw error;
  },
).openEngine({ settings: VALUE_LOG_SETTINGS, mayCreate: () => true });
const filter = new KeyFilter();
const reads: Request[] = [];
const writes: Request[] = [];
let [active, frozen] = [new Layer(), new Layer()];
let checkpoint = Promise.resolve();
let isCommitting = false;

const rowOf = (name: string): Buffer => borrowRecordKey(1, name, false);

function read(name: string, headOnly: boolean): Buffer | undefined {
  const found =
    active.find(name) ?? frozen.find(name) ?? getNow(engine, rowOf(name), { headOnly, mayBeSlow: true });
  if (found === NOT_READY) throw new Error('the engine is not ready');
  return found;
}

function serveReads(): void {
  const requests = reads.splice(0);
  const replies = requests.map(({ argv }) => {
    const value = hasEngine ? (decodeCompactRecord(read(toKeyName(argv[1]!), false)!) as string) : filler;
    return `$${value.length}\r\n${value}\r\n`;
  });
  for (const [at, { socket }] of requests.entries()) socket.write(replies[at]!, 'latin1');
}

function apply({ argv }: Request): void {
  for (let at = 1; at < argv.length; at += 2) {
    const name = toKeyName(argv[at]!);
    if (hasLookups && filter.mayContain(hashName(name))) read(name, true);
    else if (hasLookups) filter.add(hashName(name), Number.POSITIVE_INFINITY, true);
    const value = argv[at + 1]!;
    const head = borrowStringHead(undefined);
    if (active.packed.find(name) === undefined) active.packed.add(name, rowOf(name), value, head);
    else active.rewritten.set(name, Buffer.concat([head, value]));
  }
}

async function startCheckpoint(): Promise<void> {
  await checkpoint;
  frozen.packed.release();
  [frozen, active] = [active, new Layer()];
  const later = new Slabs();
  for (const [name, record] of frozen.rewritten) later.addRow(rowOf(name), record);
  checkpoint = engine.write(new PackedBatch([...frozen.packed.asBatch().slabs, ...later.contents()]), {
    sync: true,
    isUnsorted: true,
  });
}

async function commit(): Promise<void> {
  const group = writes.splice(0);
  if (hasLog) {
    const chunks = group.flatMap((request) => request.chunks);
    for (const chunk of chunks) crc32c(chunk);
    writevSync(log, chunks);
    await promisify(fdatasync)(log);
  }
  if (hasEngine) group.forEach(apply);
  for (const { socket } of group) socket.write('+OK\r\n');
  if (active.packed.bytes > CHECKPOINT_BYTES) await startCheckpoint();
  isCommitting = writes.length > 0;
  if (isCommitting) setImmediate(commit);
}

function onRequest(request: Request): void {
  if (request.argv.length === 2) {
    if (reads.push(request) === 1) setImmediate(serveReads);
    return;
  }
  writes.push(request);
  if (!isCommitting) setImmediate(commit);
  isCommitting = true;
}

createServer({ noDelay: true }, (socket) => {
  const parser = new RequestParser();
  const chunks: Buffer[] = [];
  socket
    .on('error', () => socket.destroy())
    .on('data', (chunk: Buffer) => {
      chunks.push(chunk);
      parser.feed(chunk);
      const argv = parser.next();
      if (argv !== undefined) onRequest({ socket, argv, chunks: chunks.splice(0) });
    });
}).listen(Number(port), '127.0.0.1', () => console.log('ready'));
