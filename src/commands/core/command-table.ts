/**
 * The command table, which lists every command, and `resolveCommand`, which turns argv into a `Request`
 * (spec, arguments and keys) for all later stages.
 *
 * A request is checked in three steps: `resolveCommand` checks the name and arity, the caller runs its own
 * checks (password, table), and `validateRequest` runs the spec's `validate`. The order matches Redis, which
 * reports missing authentication before it looks at a command's options.
 */

import { error, type Reply } from '../../resp/reply.js';
import { aclCommand } from '../acl/acl.js';
import { blockingPopCommands } from '../collections/blocking-pops.js';
import { multiPopCommands } from '../collections/multi-pop.js';
import { sortCommands } from '../collections/sort.js';
import { pikaFieldScanCommands } from '../compat/pika-field-scans.js';
import { pikaKeyScanCommands } from '../compat/pika-key-scans.js';
import { compatStringCommands } from '../compat/strings.js';
import { geoCommands } from '../geo/geo.js';
import { geoSearchCommands } from '../geo/search.js';
import { hashExpiryCommands } from '../hashes/field-expiry.js';
import { hashCommands } from '../hashes/hash.js';
import { databaseCommands } from '../keys/databases.js';
import { dumpCommands } from '../keys/dump.js';
import { expiryCommands } from '../keys/expiry.js';
import { genericCommands, tableCommands } from '../keys/generic.js';
import { objectCommands } from '../keys/object.js';
import { scanCommands } from '../keys/scan.js';
import { rangeCommands } from '../keys/talus-range.js';
import { listCommands } from '../lists/list.js';
import { listMoveAndPositionCommands } from '../lists/move-and-position.js';
import { pubsubCommands } from '../pubsub/pubsub.js';
import { functionCommands } from '../scripts/function.js';
import { scriptCommands } from '../scripts/script.js';
import { searchCommands } from '../search/search-commands.js';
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
import { saveCommands } from '../server/save.js';
import { sentinelCommand } from '../server/sentinel.js';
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
import { moduleTypes } from './module-types.js';
import { withUniformShapes } from './uniform-specs.js';

/** All commands, sorted by name. Subcommands are nested in their containers. */
export const commandTable: readonly CommandSpec[] = withUniformShapes([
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
  ...Object.values(moduleTypes).flatMap(({ commands }) => commands),
  ...searchCommands,
  ...genericCommands,
  ...expiryCommands,
  ...dumpCommands,
  ...scanCommands,
  ...rangeCommands,
  ...pikaKeyScanCommands,
  ...pikaFieldScanCommands,
  ...compatStringCommands,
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
  ...saveCommands,
  configCommand,
  slowlogCommand,
  ...moduleCommands,
  hotkeysCommand,
  latencyCommand,
  debugCommandSpec,
  introspectionCommand(() => commandRegistry),
  aclCommand(() => commandRegistry),
  ...clusterCommands,
  sentinelCommand,
]).sort((a, b) => (a.name < b.name ? -1 : 1));

export const commandRegistry = createCommandRegistry(commandTable);

/** Returns the spec for `argv`, or for its subcommand if it has one. `argv` must not be empty. */
export function lookupCommand(argv: Args): CommandSpec | undefined {
  return lastRequest?.argv === argv ? lastRequest.spec : commandRegistry.find(argv);
}

export function isRead(spec: CommandSpec): spec is ReadCommand {
  return 'read' in spec;
}

export function isWrite(spec: CommandSpec): spec is WriteCommand {
  return 'write' in spec;
}

/**
 * Commands other than writes that Redis may propagate to replicas. Redis marks them with its hidden
 * `may_replicate` flag.
 */
const MAY_REPLICATE = ['publish', 'spublish', 'eval', 'evalsha', 'fcall', 'pfcount'];

export function mayReplicate({ name, flags }: CommandSpec): boolean {
  return flags.includes('write') || MAY_REPLICATE.includes(name);
}

export function isLocal(spec: CommandSpec): spec is LocalCommand {
  return 'local' in spec;
}

/** A known command with the correct number of arguments. */
export class Request {
  readonly kind = 'request';
  /** True once the arguments have passed the spec's `validate`. */
  isValid = false;
  /** The request that the client sent, if the node has replaced it with this one. */
  original: Request | undefined;
  /** Computed on demand, because applying a log entry usually doesn't need the keys. */
  private cachedKeys: readonly Buffer[] | undefined;

  constructor(
    readonly spec: CommandSpec,
    readonly argv: Args,
  ) {}

  /**
   * The keys among the arguments. Empty if the key count argument is invalid, which `validateRequest`
   * reports.
   */
  get keys(): readonly Buffer[] {
    this.cachedKeys ??= this.spec.keys?.extract(this.argv) ?? NO_KEYS;
    return this.cachedKeys;
  }
}

const NO_KEYS: readonly Buffer[] = [];

export interface Rejected {
  readonly kind: 'rejected';
  readonly reply: Reply;
  /** Set if the command is known and only its arity is wrong. */
  readonly spec: CommandSpec | undefined;
}

/**
 * Caches the most recently resolved request. A read that is served immediately reaches the state machine in
 * the same event loop iteration with the same argv, and so needs no second lookup or validation. An argv is
 * never modified.
 */
let lastRequest: Request | undefined;

/**
 * Looks up the command and checks its arity. Runs before the pre-dispatch checks in
 * `node/clients/request-checks.ts`. A rejection carries Redis' error message.
 */
export function resolveCommand(argv: Args): Request | Rejected {
  if (lastRequest?.argv === argv) return lastRequest;
  const spec = commandRegistry.find(argv);
  if (spec === undefined) return { kind: 'rejected', reply: error(unknownCommand(argv)), spec };
  const hasValidArity = spec.arity >= 0 ? argv.length === spec.arity : argv.length >= -spec.arity;
  if (!hasValidArity) return { kind: 'rejected', reply: error(wrongArity(spec.name)), spec };
  lastRequest = new Request(spec, argv);
  return lastRequest;
}

/**
 * Runs the spec's `validate`. Returns an error reply if the arguments are invalid, and undefined otherwise.
 */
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
