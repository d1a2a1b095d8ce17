/**
 * XNACK (Redis 8.8), with which a consumer releases entries that it cannot process. The entries stay pending
 * without an owner, and any consumer can claim them immediately.
 */
import { integer } from '../../resp/reply.js';
import { INT64_MAX, integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type WriteCommand } from '../core/command-spec.js';
import { quoteArg } from '../core/errors.js';
import { UPDATE_KEY } from '../core/key-specs.js';
import { noGroupError } from './claim.js';
import { findGroup, PendingEdits, releasedEntry } from './group-rows.js';
import { idArgument, type StreamId } from './id.js';
import { entryKey, openStream } from './storage-format.js';

/**
 * Computes an entry's delivery count after the release. SILENT takes back the last delivery, FAIL keeps the
 * count, and FATAL sets it to the maximum.
 */
type Recount = (deliveries: bigint) => bigint;

const MODES: readonly (readonly [name: string, recount: Recount])[] = [
  ['silent', (deliveries) => (deliveries > 0n ? deliveries - 1n : 0n)],
  ['fail', (deliveries) => deliveries],
  ['fatal', () => INT64_MAX],
];

interface NackOptions {
  readonly ids: readonly StreamId[];
  readonly recount: Recount;
  /** If true, also releases entries that are in the stream but not pending. */
  readonly force: boolean;
}

function parseOptions(args: Args): NackOptions {
  let recount = MODES.find(([name]) => isKeyword(args[3]!, name))?.[1];
  if (recount === undefined) throw new CommandError('ERR mode must be SILENT, FAIL, or FATAL');
  let ids: Args | undefined;
  let force = false;
  for (let at = 4; at < args.length; at++) {
    const keyword = args[at]!;
    const hasValue = at + 1 < args.length;
    if (isKeyword(keyword, 'force')) force = true;
    else if (isKeyword(keyword, 'ids') && hasValue) {
      ids = parseCountedIds(args, at + 1);
      at += 1 + ids.length;
    } else if (isKeyword(keyword, 'retrycount') && hasValue) {
      const deliveries = BigInt(integerArgument(args[++at]!));
      if (deliveries < 0n) throw new CommandError('ERR Invalid RETRYCOUNT value, must be >= 0');
      recount = () => deliveries;
    } else throw new CommandError(`ERR Unrecognized XNACK option '${quoteArg(keyword)}'`);
  }
  if (ids === undefined) throw new CommandError('ERR syntax error, expected IDS keyword');
  return { ids: ids.map((id) => idArgument(id)), recount, force };
}

function parseCountedIds(args: Args, at: number): Args {
  const message = 'ERR numids must be a positive integer';
  const count = Number(integerArgument(args[at]!, message));
  if (count < 1) throw new CommandError(message);
  if (at + count >= args.length) throw new CommandError("ERR number of IDs doesn't match numids");
  return args.slice(at + 1, at + 1 + count);
}

const xnack = {
  name: 'xnack',
  summary: 'Releases pending messages so that other consumers in the group can claim them immediately.',
  since: '8.8.0',
  level: 7,
  group: 'stream',
  complexity: 'O(log(N)) for each message.',
  arity: -7,
  ...flagsAndCategories('stream', ['write', 'fast']),
  keys: UPDATE_KEY,
  write(txn, args) {
    const [, key, group] = args as [Buffer, Buffer, Buffer];
    const existing = openStream(txn, key);
    if (existing === undefined || findGroup(existing, group) === undefined) throw noGroupError(key, group);
    const { ids, recount, force } = parseOptions(args);
    const stream = txn.editStream(key);
    const edits = new PendingEdits(stream.rows, group);
    edits.load(ids);
    const forced = force ? stream.rows.getAll(ids.map(entryKey)) : [];
    let released = 0;
    ids.forEach((id, i) => {
      const pending = edits.get(id);
      if (pending === undefined && forced[i] === undefined) return;
      edits.set(id, releasedEntry(recount(pending?.deliveries ?? 0n)));
      released++;
    });
    if (released > 0) stream.write(edits.changes());
    return integer(released);
  },
} as const satisfies WriteCommand;

export const streamNackCommands = [xnack] as const;
