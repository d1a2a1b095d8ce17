/**
 * The DEBUG subcommands that inspect or generate data: DIGEST, DIGEST-VALUE, OBJECT and POPULATE. They use
 * ordinary reads and writes, which are routed to the slot leaders like those of any client.
 */

import { bulk, error, OK, type Reply, simple } from '../../resp/reply.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import { toArgs } from '../../util/bytes.js';
import { pushAll } from '../../util/lists.js';
import { parseInteger } from '../core/arguments.js';
import { type Args, CommandError } from '../core/command-spec.js';
import { NOT_AN_INTEGER } from '../core/errors.js';
import type { DebugCommand, Session, TableView } from './session.js';
import { DataDigest, encodeUint32 } from './value-digest.js';

/** Maximum number of requests in flight. */
const CONCURRENT_REQUESTS_MAX = 100;
/** Size of the type, version and checksum that DUMP adds to a value. */
const DUMP_FRAME_BYTES = 11;

export const debugDataCommands: Readonly<Record<string, DebugCommand>> = {
  digest: {
    arity: 2,
    help: [
      'DIGEST',
      "    Return a hex signature of the selected database. It equals Redis' if no other database has keys.",
    ],
    run: digestOfDatabase,
  },
  'digest-value': {
    arity: -2,
    help: [
      'DIGEST-VALUE <key> [<key> ...]',
      '    Return a Redis-compatible hex signature of the value of each key.',
    ],
    run: async ({ node, table }, args) => ({
      kind: 'array',
      items: await mapInBatches(args.slice(2), async (key) =>
        bulk((await digestOfValue(table, key, new DataDigest(node.sha1))).hex),
      ),
    }),
  },
  object: {
    arity: 3,
    help: [
      'OBJECT <key>',
      '    Return the encoding that Redis would use for the value, and its serialized length.',
    ],
    run: describeValue,
  },
  populate: {
    arity: -3,
    help: [
      'POPULATE <count> [<prefix>] [<size>]',
      '    Create <count> string keys named <prefix>:<num> (default prefix: key). Existing keys are not changed.',
    ],
    run: populate,
  },
};

async function describeValue({ table }: Session, args: Args): Promise<Reply> {
  const encoding = await table.execute(toArgs('object', 'encoding', args[2]!));
  const dump = await table.execute(toArgs('dump', args[2]!));
  if (encoding.kind === 'error') return encoding;
  if (encoding.kind !== 'bulk' || dump.kind !== 'bulk') return error('ERR no such key');
  const length = dump.bytes.length - DUMP_FRAME_BYTES;
  return simple(
    `Value at:0x0 refcount:1 encoding:${encoding.bytes} serializedlength:${length} lru:0 lru_seconds_idle:0`,
  );
}

async function digestOfDatabase({ node, table }: Session): Promise<Reply> {
  const databaseDigest = new DataDigest(node.sha1);
  let isEmpty = true;
  for await (const keys of table.keysIn(0, HASH_SLOTS - 1)) {
    if (isEmpty && keys.length > 0) databaseDigest.chain([encodeUint32(table.id)]);
    isEmpty &&= keys.length === 0;
    await mapInBatches(keys, async (key) => {
      const digest = await digestOfValue(table, key, new DataDigest(node.sha1).chain([key]));
      databaseDigest.add(digest.bytes);
    });
  }
  return simple(databaseDigest.hex);
}

/** Adds a key's value to `digest`. A key that no longer exists adds nothing. */
async function digestOfValue(table: TableView, key: Buffer, digest: DataDigest): Promise<DataDigest> {
  const dump = await table.execute(toArgs('dump', key));
  const ttl = await table.execute(toArgs('pttl', key));
  if (dump.kind === 'error') throw new CommandError(dump.text);
  return dump.kind === 'bulk'
    ? digest.addValue(dump.bytes, ttl.kind === 'integer' && ttl.value >= 0)
    : digest;
}

async function populate({ table }: Session, args: Args): Promise<Reply> {
  const [count, size] = [args[2]!, args[4]].map((arg) => (arg === undefined ? 0 : Number(parseInteger(arg))));
  if (!(count! >= 0 && size! >= 0) || args.length > 5) throw new CommandError(NOT_AN_INTEGER);
  const prefix = args[3] ?? Buffer.from('key');
  for (let from = 0; from < count!; from += CONCURRENT_REQUESTS_MAX) {
    const numbers = Array.from(
      { length: Math.min(CONCURRENT_REQUESTS_MAX, count! - from) },
      (_, at) => from + at,
    );
    await mapInBatches(numbers, async (number) => {
      const value = Buffer.from(`value:${number}`);
      const sized = size === 0 ? value : Buffer.concat([value], size);
      const reply = await table.execute(
        toArgs('set', Buffer.concat([prefix, Buffer.from(`:${number}`)]), sized, 'nx'),
      );
      if (reply.kind === 'error') throw new CommandError(reply.text);
    });
  }
  return OK;
}

/** Maps the items with limited concurrency, and returns the results in order. */
async function mapInBatches<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let from = 0; from < items.length; from += CONCURRENT_REQUESTS_MAX)
    pushAll(results, await Promise.all(items.slice(from, from + CONCURRENT_REQUESTS_MAX).map(work)));
  return results;
}
