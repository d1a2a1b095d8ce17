/**
 * The one list of commands, and the gate, where words become a request: row, arguments and keys, for all who handle it afterwards.
 *
 * A request's road: `gate` (known? arguments counted?), then the caller's own checks (password, table), then `refusal` (the
 * row's `validate`): Redis answers a missing password before it looks at a command's options, and so do we.
 */

import { error, type Reply } from '../../resp/reply.js';
import { aclRow } from '../acl/acl.js';
import { blockingRows } from '../collections/blocking-pops.js';
import { popManyRows } from '../collections/multi-pop.js';
import { sortRows } from '../collections/sort.js';
import { geoRows } from '../geo/geo.js';
import { geoSearchRows } from '../geo/search.js';
import { hashExpiryRows } from '../hashes/field-expiry.js';
import { hashRows } from '../hashes/hash.js';
import { jsonRows } from '../json/json.js';
import { databaseRows } from '../keys/databases.js';
import { dumpRows } from '../keys/dump.js';
import { expiryRows } from '../keys/expiry.js';
import { genericRows, tableRows } from '../keys/generic.js';
import { objectRows } from '../keys/object.js';
import { scanRows } from '../keys/scan.js';
import { rangeRows } from '../keys/talus-range.js';
import { listRows } from '../lists/list.js';
import { listMoreRows } from '../lists/move-and-position.js';
import { bloomRows } from '../probabilistic/bloom-commands.js';
import { countMinRows } from '../probabilistic/count-min-commands.js';
import { cuckooRows } from '../probabilistic/cuckoo-commands.js';
import { digestRows } from '../probabilistic/tdigest-commands.js';
import { topRows } from '../probabilistic/topk-commands.js';
import { pubsubRows } from '../pubsub/pubsub.js';
import { functionRows } from '../scripts/function.js';
import { scriptRows } from '../scripts/script.js';
import { clientRow } from '../server/client.js';
import { monitorRow } from '../server/client-admin.js';
import { clusterRows } from '../server/cluster.js';
import { configRow } from '../server/config.js';
import { connectionRows } from '../server/connection.js';
import { debugRow } from '../server/debug.js';
import { hotkeysRow } from '../server/hotkeys.js';
import { commandRow } from '../server/introspection.js';
import { latencyRow } from '../server/latency.js';
import { moduleRows } from '../server/module.js';
import { replicationRows } from '../server/replication.js';
import { serverRows } from '../server/server.js';
import { slowlogRow } from '../server/slowlog.js';
import { waitRows } from '../server/wait.js';
import { setRows } from '../sets/set.js';
import { setAlgebraRows } from '../sets/set-operations.js';
import { sortedSetRangeRows } from '../sorted-sets/range.js';
import { sortedSetAlgebraRows } from '../sorted-sets/set-operations.js';
import { sortedSetRows } from '../sorted-sets/sorted-set.js';
import { zaddRows } from '../sorted-sets/zadd.js';
import { streamClaimRows } from '../streams/claim.js';
import { streamDeleteRows } from '../streams/delete.js';
import { streamGroupRows } from '../streams/group.js';
import { streamIdempotenceRows } from '../streams/idempotence.js';
import { streamInfoRows } from '../streams/info.js';
import { streamNackRows } from '../streams/nack.js';
import { streamPendingRows } from '../streams/pending.js';
import { streamReadRows } from '../streams/read.js';
import { streamReadGroupRows } from '../streams/read-group.js';
import { streamSetIdRows } from '../streams/setid.js';
import { streamRows } from '../streams/stream.js';
import { bitfieldRows } from '../strings/bitfield.js';
import { bitmapRows } from '../strings/bitmap.js';
import { stringNewerRows } from '../strings/conditional.js';
import { hyperloglogRows } from '../strings/hyperloglog.js';
import { hyperloglogDebugRows } from '../strings/hyperloglog-debug.js';
import { numberRows } from '../strings/increment.js';
import { increxRows } from '../strings/increx.js';
import { lcsRows } from '../strings/lcs.js';
import { stringManyRows } from '../strings/multi-key.js';
import { stringRangeRows } from '../strings/range.js';
import { stringRows } from '../strings/string.js';
import { transactionRows } from '../transactions/multi-exec.js';
import { makeCatalogue } from './command-registry.js';
import {
  type Args,
  CommandError,
  type CommandRow,
  type LocalRow,
  type ReadRow,
  type WriteRow,
} from './command-spec.js';
import { quoted, wrongArity } from './errors.js';

/** Every command, containers with their subcommands inside; sorted by name. */
export const commandTable: readonly CommandRow[] = [
  ...stringRows,
  ...stringManyRows,
  ...stringRangeRows,
  ...stringNewerRows,
  ...increxRows,
  ...numberRows,
  ...bitmapRows,
  ...bitfieldRows,
  ...hyperloglogRows,
  ...hyperloglogDebugRows,
  ...geoRows,
  ...geoSearchRows,
  ...hashRows,
  ...hashExpiryRows,
  ...lcsRows,
  ...setRows,
  ...setAlgebraRows,
  ...zaddRows,
  ...sortedSetRows,
  ...sortedSetAlgebraRows,
  ...sortedSetRangeRows,
  ...listRows,
  ...listMoreRows,
  ...popManyRows,
  ...blockingRows,
  ...streamRows,
  ...streamSetIdRows,
  ...streamReadRows,
  ...streamReadGroupRows,
  ...streamGroupRows,
  ...streamPendingRows,
  ...streamClaimRows,
  ...streamDeleteRows,
  ...streamNackRows,
  ...streamIdempotenceRows,
  ...streamInfoRows,
  ...bloomRows,
  ...cuckooRows,
  ...countMinRows,
  ...topRows,
  ...digestRows,
  ...jsonRows,
  ...genericRows,
  ...expiryRows,
  ...dumpRows,
  ...scanRows,
  ...rangeRows,
  ...objectRows,
  ...sortRows,
  ...tableRows,
  ...databaseRows,
  ...scriptRows,
  ...functionRows,
  ...transactionRows,
  ...waitRows,
  ...pubsubRows,
  ...connectionRows,
  clientRow,
  monitorRow,
  ...serverRows,
  ...replicationRows,
  configRow,
  slowlogRow,
  ...moduleRows,
  hotkeysRow,
  latencyRow,
  debugRow,
  commandRow(() => catalogue),
  aclRow(() => catalogue),
  ...clusterRows,
].sort((one, other) => (one.name < other.name ? -1 : 1));

export const catalogue = makeCatalogue(commandTable);

/** The row that argv names, a subcommand's own where there is one. argv is not empty. */
export function findRow(argv: Args): CommandRow | undefined {
  return catalogue.find(argv);
}

export function isRead(row: CommandRow): row is ReadRow {
  return 'read' in row;
}

export function isWrite(row: CommandRow): row is WriteRow {
  return 'write' in row;
}

/** What a Redis may tell its replicas of beside writes: it has a flag for these that it doesn't show. */
const TOLD_TO_REPLICAS = ['publish', 'spublish', 'eval', 'evalsha', 'fcall', 'pfcount'];

export function mayReplicate({ name, flags }: CommandRow): boolean {
  return flags.includes('write') || TOLD_TO_REPLICAS.includes(name);
}

export function isLocal(row: CommandRow): row is LocalRow {
  return 'local' in row;
}

/** A command that is known and has as many arguments as it should. */
export class Request {
  readonly kind = 'request';
  /** The row has nothing against the arguments. */
  isValid = false;
  /** Looked for when somebody asks: who applies a log mostly doesn't. */
  private found: readonly Buffer[] | undefined;

  constructor(
    readonly row: CommandRow,
    readonly argv: Args,
  ) {}

  /** The keys among the arguments. None where the argument that counts them makes no sense, which `refusal` then says. */
  get keys(): readonly Buffer[] {
    this.found ??= this.row.keys?.in(this.argv) ?? NO_KEYS;
    return this.found;
  }
}

const NO_KEYS: readonly Buffer[] = [];

export interface Refused {
  readonly kind: 'refused';
  readonly reply: Reply;
  /** Where only the count of arguments is wrong. */
  readonly row: CommandRow | undefined;
}

/**
 * The newest request. A read that is answered at once comes back from its slot in the same turn, by the same argv: then it is neither
 * looked up nor checked again. An argv is never changed.
 */
let newest: Request | undefined;

/** Looks the command up and checks its count of arguments, before any gate of node/clients/request-checks.ts. A refusal has Redis' error. */
export function gate(argv: Args): Request | Refused {
  if (newest?.argv === argv) return newest;
  const row = catalogue.find(argv);
  if (row === undefined) return { kind: 'refused', reply: error(unknownCommand(argv)), row };
  const fits = row.arity >= 0 ? argv.length === row.arity : argv.length >= -row.arity;
  if (!fits) return { kind: 'refused', reply: error(wrongArity(row.name)), row };
  newest = new Request(row, argv);
  return newest;
}

/** What the row's `validate` has against the arguments. */
export function refusal(request: Request): Reply | undefined {
  if (request.isValid) return undefined;
  try {
    request.row.validate?.(request.argv);
    request.isValid = true;
    return undefined;
  } catch (thrown) {
    if (thrown instanceof CommandError) return error(thrown.message);
    throw thrown;
  }
}

const SHOWN_BYTES_MAX = 128;

function unknownCommand(argv: Args): string {
  const container = catalogue.container(argv);
  if (container !== undefined) {
    return `ERR unknown subcommand '${quoted(argv[1]!)}'. Try ${container.name.toUpperCase()} HELP.`;
  }
  let shown = '';
  for (let at = 1; at < argv.length && shown.length < SHOWN_BYTES_MAX; at++) {
    shown += `'${quoted(argv[at]!, SHOWN_BYTES_MAX - shown.length)}' `;
  }
  return `ERR unknown command '${quoted(argv[0]!)}', with args beginning with: ${shown}`;
}
