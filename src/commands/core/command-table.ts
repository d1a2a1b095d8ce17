/**
 * The one list of commands, and the gate, where words become a request: row, arguments and keys, for all who handle it afterwards.
 *
 * A request's road: `resolveCommand` (known? arguments counted?), then the caller's own checks (password, table), then `validateRequest` (the
 * row's `validate`): Redis answers a missing password before it looks at a command's options, and so do we.
 */

import { error, type Reply } from '../../resp/reply.js';
import { aclCommand } from '../acl/acl.js';
import { blockingPopCommands } from '../collections/blocking-pops.js';
import { multiPopCommands } from '../collections/multi-pop.js';
import { sortCommands } from '../collections/sort.js';
import { geoCommands } from '../geo/geo.js';
import { geoSearchCommands } from '../geo/search.js';
import { hashExpiryCommands } from '../hashes/field-expiry.js';
import { hashCommands } from '../hashes/hash.js';
import { jsonCommands } from '../json/json.js';
import { databaseCommands } from '../keys/databases.js';
import { dumpCommands } from '../keys/dump.js';
import { expiryCommands } from '../keys/expiry.js';
import { genericCommands, tableCommands } from '../keys/generic.js';
import { objectCommands } from '../keys/object.js';
import { scanCommands } from '../keys/scan.js';
import { rangeCommands } from '../keys/talus-range.js';
import { listCommands } from '../lists/list.js';
import { listMoveAndPositionCommands } from '../lists/move-and-position.js';
import { bloomCommands } from '../probabilistic/bloom-commands.js';
import { countMinCommands } from '../probabilistic/count-min-commands.js';
import { cuckooCommands } from '../probabilistic/cuckoo-commands.js';
import { tdigestCommands } from '../probabilistic/tdigest-commands.js';
import { topKCommands } from '../probabilistic/topk-commands.js';
import { pubsubCommands } from '../pubsub/pubsub.js';
import { functionCommands } from '../scripts/function.js';
import { scriptCommands } from '../scripts/script.js';
import { clientCommand } from '../server/client.js';
import { monitorCommand } from '../server/client-admin.js';
import { clusterCommands } from '../server/cluster.js';
import { configCommand } from '../server/config.js';
import { connectionCommands } from '../server/connection.js';
import { debugCommandSpec } from '../server/debug.js';
import { hotkeysCommand } from '../server/hotkeys.js';
import { introspectionCommand } from '../server/introspection.js';
import { latencyCommand } from '../server/latency.js';
import { moduleCommands } from '../server/module.js';
import { replicationCommands } from '../server/replication.js';
import { serverCommands } from '../server/server.js';
import { slowlogCommand } from '../server/slowlog.js';
import { waitCommands } from '../server/wait.js';
import { setCommands } from '../sets/set.js';
import { setOperationCommands } from '../sets/set-operations.js';
import { sortedSetRangeCommands } from '../sorted-sets/range.js';
import { sortedSetOperationCommands } from '../sorted-sets/set-operations.js';
import { sortedSetCommands } from '../sorted-sets/sorted-set.js';
import { zaddCommands } from '../sorted-sets/zadd.js';
import { streamClaimCommands } from '../streams/claim.js';
import { streamDeleteCommands } from '../streams/delete.js';
import { streamGroupCommands } from '../streams/group.js';
import { streamIdempotenceCommands } from '../streams/idempotence.js';
import { streamInfoCommands } from '../streams/info.js';
import { streamNackCommands } from '../streams/nack.js';
import { streamPendingCommands } from '../streams/pending.js';
import { streamReadCommands } from '../streams/read.js';
import { streamReadGroupCommands } from '../streams/read-group.js';
import { streamSetIdCommands } from '../streams/setid.js';
import { streamCommands } from '../streams/stream.js';
import { bitfieldCommands } from '../strings/bitfield.js';
import { bitmapCommands } from '../strings/bitmap.js';
import { stringConditionalCommands } from '../strings/conditional.js';
import { hyperloglogCommands } from '../strings/hyperloglog.js';
import { hyperloglogDebugCommands } from '../strings/hyperloglog-debug.js';
import { incrementCommands } from '../strings/increment.js';
import { increxCommands } from '../strings/increx.js';
import { lcsCommands } from '../strings/lcs.js';
import { stringMultiKeyCommands } from '../strings/multi-key.js';
import { stringRangeCommands } from '../strings/range.js';
import { stringCommands } from '../strings/string.js';
import { transactionCommands } from '../transactions/multi-exec.js';
import { createCommandRegistry } from './command-registry.js';
import {
  type Args,
  CommandError,
  type CommandSpec,
  type LocalCommand,
  type ReadCommand,
  type WriteCommand,
} from './command-spec.js';
import { quoteArg, wrongArity } from './errors.js';

/** Every command, containers with their subcommands inside; sorted by name. */
export const commandTable: readonly CommandSpec[] = [
  ...stringCommands,
  ...stringMultiKeyCommands,
  ...stringRangeCommands,
  ...stringConditionalCommands,
  ...increxCommands,
  ...incrementCommands,
  ...bitmapCommands,
  ...bitfieldCommands,
  ...hyperloglogCommands,
  ...hyperloglogDebugCommands,
  ...geoCommands,
  ...geoSearchCommands,
  ...hashCommands,
  ...hashExpiryCommands,
  ...lcsCommands,
  ...setCommands,
  ...setOperationCommands,
  ...zaddCommands,
  ...sortedSetCommands,
  ...sortedSetOperationCommands,
  ...sortedSetRangeCommands,
  ...listCommands,
  ...listMoveAndPositionCommands,
  ...multiPopCommands,
  ...blockingPopCommands,
  ...streamCommands,
  ...streamSetIdCommands,
  ...streamReadCommands,
  ...streamReadGroupCommands,
  ...streamGroupCommands,
  ...streamPendingCommands,
  ...streamClaimCommands,
  ...streamDeleteCommands,
  ...streamNackCommands,
  ...streamIdempotenceCommands,
  ...streamInfoCommands,
  ...bloomCommands,
  ...cuckooCommands,
  ...countMinCommands,
  ...topKCommands,
  ...tdigestCommands,
  ...jsonCommands,
  ...genericCommands,
  ...expiryCommands,
  ...dumpCommands,
  ...scanCommands,
  ...rangeCommands,
  ...objectCommands,
  ...sortCommands,
  ...tableCommands,
  ...databaseCommands,
  ...scriptCommands,
  ...functionCommands,
  ...transactionCommands,
  ...waitCommands,
  ...pubsubCommands,
  ...connectionCommands,
  clientCommand,
  monitorCommand,
  ...serverCommands,
  ...replicationCommands,
  configCommand,
  slowlogCommand,
  ...moduleCommands,
  hotkeysCommand,
  latencyCommand,
  debugCommandSpec,
  introspectionCommand(() => commandRegistry),
  aclCommand(() => commandRegistry),
  ...clusterCommands,
].sort((a, b) => (a.name < b.name ? -1 : 1));

export const commandRegistry = createCommandRegistry(commandTable);

/** The row that argv names, a subcommand's own where there is one. argv is not empty. */
export function lookupCommand(argv: Args): CommandSpec | undefined {
  return commandRegistry.find(argv);
}

export function isRead(spec: CommandSpec): spec is ReadCommand {
  return 'read' in spec;
}

export function isWrite(spec: CommandSpec): spec is WriteCommand {
  return 'write' in spec;
}

/** What a Redis may tell its replicas of beside writes: it has a flag for these that it doesn't show. */
const MAY_REPLICATE = ['publish', 'spublish', 'eval', 'evalsha', 'fcall', 'pfcount'];

export function mayReplicate({ name, flags }: CommandSpec): boolean {
  return flags.includes('write') || MAY_REPLICATE.includes(name);
}

export function isLocal(spec: CommandSpec): spec is LocalCommand {
  return 'local' in spec;
}

/** A command that is known and has as many arguments as it should. */
export class Request {
  readonly kind = 'request';
  /** The row has nothing against the arguments. */
  isValid = false;
  /** Looked for when somebody asks: who applies a log mostly doesn't. */
  private cachedKeys: readonly Buffer[] | undefined;

  constructor(
    readonly spec: CommandSpec,
    readonly argv: Args,
  ) {}

  /** The keys among the arguments. None where the argument that counts them makes no sense, which `validateRequest` then says. */
  get keys(): readonly Buffer[] {
    this.cachedKeys ??= this.spec.keys?.extract(this.argv) ?? NO_KEYS;
    return this.cachedKeys;
  }
}

const NO_KEYS: readonly Buffer[] = [];

export interface Rejected {
  readonly kind: 'refused';
  readonly reply: Reply;
  /** Where only the count of arguments is wrong. */
  readonly spec: CommandSpec | undefined;
}

/**
 * The newest request. A read that is answered at once comes back from its slot in the same turn, by the same argv: then it is neither
 * looked up nor checked again. An argv is never changed.
 */
let lastRequest: Request | undefined;

/** Looks the command up and checks its count of arguments, before any gate of node/clients/request-checks.ts. A refusal has Redis' error. */
export function resolveCommand(argv: Args): Request | Rejected {
  if (lastRequest?.argv === argv) return lastRequest;
  const spec = commandRegistry.find(argv);
  if (spec === undefined) return { kind: 'refused', reply: error(unknownCommand(argv)), spec };
  const hasValidArity = spec.arity >= 0 ? argv.length === spec.arity : argv.length >= -spec.arity;
  if (!hasValidArity) return { kind: 'refused', reply: error(wrongArity(spec.name)), spec };
  lastRequest = new Request(spec, argv);
  return lastRequest;
}

/** What the row's `validate` has against the arguments. */
export function validateRequest(request: Request): Reply | undefined {
  if (request.isValid) return undefined;
  try {
    request.spec.validate?.(request.argv);
    request.isValid = true;
    return undefined;
  } catch (caught) {
    if (caught instanceof CommandError) return error(caught.message);
    throw caught;
  }
}

const QUOTED_BYTES_MAX = 128;

function unknownCommand(argv: Args): string {
  const container = commandRegistry.findContainer(argv);
  if (container !== undefined) {
    return `ERR unknown subcommand '${quoteArg(argv[1]!)}'. Try ${container.name.toUpperCase()} HELP.`;
  }
  let quotedArgs = '';
  for (let at = 1; at < argv.length && quotedArgs.length < QUOTED_BYTES_MAX; at++) {
    quotedArgs += `'${quoteArg(argv[at]!, QUOTED_BYTES_MAX - quotedArgs.length)}' `;
  }
  return `ERR unknown command '${quoteArg(argv[0]!)}', with args beginning with: ${quotedArgs}`;
}
