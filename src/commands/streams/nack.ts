/**
 * XNACK, as in Redis 8.8: a consumer releases entries that it cannot process. They stay pending without an owner, and any consumer can claim them
 * at once.
 */
import { integer } from '../../resp/reply.js';
import { INT64_MAX, integerArgument, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type WriteRow } from '../core/command-spec.js';
import { quoted } from '../core/errors.js';
import { UPDATE_KEY } from '../core/key-specs.js';
import { noGroup } from './claim.js';
import { groupAt, PendingEdits, releasedEntry } from './group-rows.js';
import { idArgument, type StreamId } from './id.js';
import { entryKey, streamAt } from './storage-format.js';

/** Computes an entry's delivery count after the release. */
type Recount = (deliveries: bigint) => bigint;

const MODES: readonly (readonly [name: string, recount: Recount])[] = [
  ['silent', (deliveries) => (deliveries > 0n ? deliveries - 1n : 0n)],
  ['fail', (deliveries) => deliveries],
  ['fatal', () => INT64_MAX],
];

interface NackOptions {
  readonly ids: readonly StreamId[];
  readonly recount: Recount;
  /** Also releases entries of the stream that are not pending. */
  readonly force: boolean;
}

function parseOptions(args: Args): NackOptions {
  let recount = MODES.find(([name]) => isWord(args[3]!, name))?.[1];
  if (recount === undefined) throw new CommandError('ERR mode must be SILENT, FAIL, or FATAL');
  let ids: Args | undefined;
  let force = false;
  for (let at = 4; at < args.length; at++) {
    const word = args[at]!;
    const hasValue = at + 1 < args.length;
    if (isWord(word, 'force')) force = true;
    else if (isWord(word, 'ids') && hasValue) {
      ids = countedIds(args, at + 1);
      at += 1 + ids.length;
    } else if (isWord(word, 'retrycount') && hasValue) {
      const deliveries = BigInt(integerArgument(args[++at]!));
      if (deliveries < 0n) throw new CommandError('ERR Invalid RETRYCOUNT value, must be >= 0');
      recount = () => deliveries;
    } else throw new CommandError(`ERR Unrecognized XNACK option '${quoted(word)}'`);
  }
  if (ids === undefined) throw new CommandError('ERR syntax error, expected IDS keyword');
  return { ids: ids.map((id) => idArgument(id)), recount, force };
}

function countedIds(args: Args, at: number): Args {
  const mistake = 'ERR numids must be a positive integer';
  const count = Number(integerArgument(args[at]!, mistake));
  if (count < 1) throw new CommandError(mistake);
  if (at + count >= args.length) throw new CommandError("ERR number of IDs doesn't match numids");
  return args.slice(at + 1, at + 1 + count);
}

const xnack = {
  name: 'xnack',
  summary: 'Releases pending messages, so that other consumers of the group can claim them at once.',
  since: '8.8.0',
  level: 7,
  group: 'stream',
  complexity: 'O(log(N)) for each message.',
  arity: -7,
  ...traits('stream', ['write', 'fast']),
  keys: UPDATE_KEY,
  write(txn, args) {
    const [, key, group] = args as [Buffer, Buffer, Buffer];
    const found = streamAt(txn, key);
    if (found === undefined || groupAt(found, group) === undefined) throw noGroup(key, group);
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
} as const satisfies WriteRow;

export const streamNackRows = [xnack] as const;
