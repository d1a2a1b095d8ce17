/**
 * Executes the commands that a Lua script calls with `redis.call` and `redis.pcall`. They run in the same
 * storage transaction as the script.
 *
 * A command that fails has no effect, but the script's earlier writes remain. Internal errors propagate
 * through the script.
 *
 * If a command needs data that is not in memory (a page fault), the whole script is rerun after the data has
 * been loaded. Before that, the script continues speculatively to discover what else it needs. A read of an uncached key gets the reply
 * of a similar earlier call, so that a loop that computes with the values goes on. Other commands run as if their keys
 * did not exist. A script that reads a thousand uncached keys therefore needs a few loads instead of a thousand.
 * A script that can be suspended repeats only the command (`FaultPolicy`).
 */

import { FEATURE_LEVEL, SCRIPT_LEVEL_CHECK_LEVEL } from '../cluster/features.js';
import {
  type Args,
  CommandError,
  type ReadCommand,
  type WriteCommand,
} from '../commands/core/command-spec.js';
import {
  isRead,
  isWrite,
  lookupCommand,
  type Request,
  resolveCommand,
  validateRequest,
} from '../commands/core/command-table.js';
import { SYNTAX_ERROR } from '../commands/core/errors.js';
import { requiredLevel } from '../commands/core/feature-levels.js';
import { recordUses } from '../commands/core/key-uses.js';
import { runWrite } from '../commands/core/run-write.js';
import { recordKeyspaceEvents } from '../commands/keys/keyspace-events.js';
import type { ScriptEngine, ScriptEnvironment, Suspension } from '../commands/scripts/script-engine.js';
import { error, type Reply } from '../resp/reply.js';
import { hasFlag, ONE_DATABASE } from '../slot/model/call-flags.js';
import { PageFault, type PageNeed, type ReadContext, type Savepoint, type View } from '../slot/model/txn.js';
import { InvariantError, invariant } from '../util/assert.js';
import { toLatin1 } from '../util/bytes.js';
import { pushAll, sumOf } from '../util/lists.js';
import type { ScriptCallObserver } from './call-observer.js';
import {
  deterministicReply,
  rejectionBeforeClaim,
  rejectionInScript,
  rewriteArgsForScript,
} from './command-differences.js';
import { traitsOf } from './command-traits.js';
import { type CommandExecutor, SliceEnded } from './lua-host.js';

const UNKNOWN = error('ERR Unknown Redis command called from script');
const WRONG_ARITY = error('ERR Wrong number of args calling Redis command from script');
const NOT_ALLOWED = error('ERR This Redis command is not allowed from script');
const READ_ONLY = error('ERR Write commands are not allowed from read-only scripts.');

/**
 * After its first page fault, a run continues for this many commands, or for as many as preceded the fault. The latter
 * keeps the number of reruns logarithmic.
 */
const SPECULATIVE_CALLS_MAX = 1000;
const RECENT_READS = 16;
const CALLS_PER_SLICE_CHECK = 16;

/**
 * What a run does about a page fault.
 *
 * - `restart`: continues speculatively, and then throws `PageFault` from `runScript`.
 * - `interrupt`: does the same, and also throws `SliceEnded` when its time slice is over.
 * - `suspend`: undoes the command, and throws `PageFault` from `call`, which can then be repeated.
 */
export type FaultPolicy =
  { readonly kind: 'restart' | 'suspend' } | { readonly kind: 'interrupt'; readonly suspension: Suspension };

export class CommandCalls implements CommandExecutor {
  /**
   * The data that this run needed but did not find in memory. If this is not empty, the run's writes and its
   * reply are discarded.
   */
  private readonly missingPages: PageNeed[] = [];
  private callsStarted = 0;
  /** The number of commands that ran before the first page fault. */
  private calls = 0;
  private speculativeCalls = 0;
  /** A ring buffer. */
  private readonly recentReads: { readonly request: Request; readonly reply: Reply }[] = [];
  private reads = 0;
  private guessedCalls: Set<string> | undefined;

  constructor(
    private readonly environment: ScriptEnvironment,
    private readonly isReadOnly: boolean,
    private readonly engine: ScriptEngine,
    /** The error for a command that may need more space, while there is none. */
    private spaceError: string | undefined,
    private readonly policy: FaultPolicy,
    private readonly observer: ScriptCallObserver | undefined,
  ) {}

  get context(): ReadContext {
    return this.environment.context;
  }

  /** Runs the script. Throws `PageFault` if any of its commands needed data that was not in memory. */
  runScript(script: () => Reply): Reply {
    try {
      const reply = script();
      if (this.missingPages.length === 0) return reply;
    } catch (thrown) {
      // After a page fault, other errors may just be a consequence of the missing data.
      if (this.missingPages.length === 0 || thrown instanceof InvariantError) throw thrown;
    }
    throw new PageFault(this.missingPages);
  }

  mayCall(argv: Args): boolean | undefined {
    return lookupCommand(argv) && this.environment.checkPermission?.(argv) === undefined;
  }

  call(argv: Args): Reply {
    const { policy } = this;
    if (policy.kind === 'interrupt') {
      const isCheckDue = ++this.callsStarted % CALLS_PER_SLICE_CHECK === 0;
      if (isCheckDue && policy.suspension.shouldYield()) throw new SliceEnded();
    }
    return this.checkAndRun(argv);
  }

  private checkAndRun(originalArgv: Args): Reply {
    const request = resolveCommand(originalArgv);
    const { spec } = request;
    // Finding the level of a command's options parses them again, which is needless once all nodes are upgraded.
    const checksLevels = this.isTooNew(FEATURE_LEVEL);
    if (spec === undefined || (checksLevels && 'level' in spec && this.isTooNew(spec.level))) return UNKNOWN;
    const traits = traitsOf(spec);
    if (request.kind === 'rejected') return WRONG_ARITY;
    if (traits.isForbidden) return NOT_ALLOWED;
    const denied = this.environment.checkPermission?.(originalArgv);
    if (denied !== undefined) return denied;
    const isWriteCommand = traits.mayReplicate;
    if (this.isReadOnly && isWriteCommand) return READ_ONLY;
    if (this.spaceError !== undefined) {
      if (spec.flags.includes('denyoom')) return error(this.spaceError);
      // As in Redis, a script that has begun to write is not stopped halfway.
      if (spec.flags.includes('write')) this.spaceError = undefined;
    }
    const rejectionReply =
      rejectionBeforeClaim(spec, originalArgv, this.context) ??
      validateRequest(request) ??
      rejectionInScript(spec, originalArgv, this.context);
    if (rejectionReply !== undefined) return rejectionReply;
    if (checksLevels && 'level' in spec && this.isTooNew(requiredLevel(spec, originalArgv)))
      return error(SYNTAX_ERROR);
    const onReply = this.observer?.onCall(spec, originalArgv, this.environment.view.surroundings?.databaseId);
    const missed = this.missingPages.length;
    if (missed === 0) this.calls++;
    else if (++this.speculativeCalls > Math.max(SPECULATIVE_CALLS_MAX, this.calls))
      throw new PageFault(this.missingPages);
    if (traits.claimsAllKeys) this.environment.view.claimKeys('all');
    else claimAccessedKeys(this.environment.view, request);
    const reply = this.dispatch(request);
    if (this.missingPages.length === 0) {
      recordUses(this.environment.view, request, this.context);
      if (!isWriteCommand && reply.kind !== 'null')
        this.recentReads[this.reads++ % RECENT_READS] = { request, reply };
    }
    if (onReply !== undefined) this.report(onReply(reply), originalArgv);
    // Within one large key, a guess would lead back to earlier elements, as with the cursor of HSCAN.
    return this.missingPages[missed]?.kind === 'record' ? (this.guessReply(request) ?? reply) : reply;
  }

  private report(report: () => void, argv: Args): void {
    const { journal } = this.environment.view;
    if (journal === undefined) report();
    else journal.whenFinal(report, sumOf(argv, lengthOf));
  }

  /** Prefers a call that differs only in its key. */
  private guessReply({ spec, argv }: Request): Reply | undefined {
    const similar = this.recentReads.filter(({ request }) => request.spec === spec);
    if (similar.length === 0) return undefined;
    // A repeated call means that a guess has led the script in a circle.
    const call = argv.map(toLatin1).join(' ');
    this.guessedCalls ??= new Set();
    if (this.guessedCalls.has(call)) return undefined;
    this.guessedCalls.add(call);
    const best = similar.find(({ request }) =>
      argv.every((arg, at) => at < 2 || request.argv[at]?.equals(arg)),
    );
    return (best ?? similar[0])?.reply;
  }

  /**
   * Returns true if some replicas may not support a command or option of this *feature level*, a version
   * number that the cluster raises once all nodes are upgraded. The script then receives the same error that
   * those replicas return. Releases up to level 6 did not perform this check, so their log entries may use
   * any feature of that level.
   */
  private isTooNew(level: number): boolean {
    const { environment } = this;
    return (
      level >= SCRIPT_LEVEL_CHECK_LEVEL &&
      environment.kind !== 'read' &&
      level > environment.context.featureLevel
    );
  }

  /** Converts a `CommandError` into an error reply, and undoes the partial writes of a failed command. */
  private dispatch(request: Request): Reply {
    const { environment } = this;
    const { spec, keys } = request;
    const argv = rewriteArgsForScript(spec.name, request.argv, environment.view);
    if (!isRead(spec) && !isWrite(spec))
      return deterministicReply(spec.name, argv, this.context) ?? NOT_ALLOWED;
    let savepoint: Savepoint | undefined;
    if (isWrite(spec)) {
      if (environment.kind === 'read') return READ_ONLY;
      savepoint = environment.view.savepoint();
    }
    try {
      // Prefetch, so that all missing keys cause a single page fault.
      if (keys.length > 1) environment.view.prefetch(keys, spec.isBlind?.(request.argv) === true);
      const reply = this.execute(request, spec, argv);
      savepoint?.release();
      return reply;
    } catch (thrown) {
      savepoint?.rollBack();
      if (thrown instanceof PageFault) return this.continueSpeculatively(thrown, request, spec, argv);
      if (!(thrown instanceof CommandError)) throw thrown;
      return error(thrown.message);
    }
  }

  private execute(request: Request, spec: ReadCommand | WriteCommand, argv: Args): Reply {
    const { environment, engine } = this;
    if (isRead(spec))
      return spec.readDeterministic !== undefined &&
        (environment.kind === 'write' || environment.view.avoidsLocalState)
        ? spec.readDeterministic(environment.view, argv)
        : spec.read(environment.view, argv, environment.context, engine);
    invariant(environment.kind === 'write', 'a read-only script has reached a write command');
    const { view, context } = environment;
    const publishEvents = recordKeyspaceEvents(spec, view, argv, context.nowMs);
    const reply = runWrite(view, request, spec, argv, context, engine);
    if (spec.routing === 'databases' && !hasFlag(context, ONE_DATABASE))
      view.surroundings?.clearOtherDatabases();
    publishEvents?.(reply);
    return reply;
  }

  private continueSpeculatively(
    fault: PageFault,
    request: Request,
    spec: ReadCommand | WriteCommand,
    argv: Args,
  ): Reply {
    const needsOnlyKeyData = fault.needs.every(({ kind }) => kind === 'record' || kind === 'page');
    if (!needsOnlyKeyData || fault.isInOtherView || this.policy.kind === 'suspend') throw fault;
    // Merging the needs would lose what a subclass tells `Suspension.load`.
    if (this.policy.kind === 'interrupt' && fault.constructor !== PageFault) throw fault;
    pushAll(this.missingPages, fault.needs);
    const { environment } = this;
    // A rehearsal goes on with the changes, so a command must not leave a value half changed.
    const savepoint = environment.kind === 'write' ? environment.view.savepoint() : undefined;
    try {
      const reply = environment.view.dryRun(() => this.execute(request, spec, argv));
      savepoint?.release();
      return reply;
    } catch (thrown) {
      savepoint?.rollBack();
      if (thrown instanceof CommandError) return error(thrown.message);
      throw thrown;
    }
  }
}

function lengthOf({ length }: Buffer): number {
  return length;
}

/** Claims all keys that the command may access, including those that are not among its key arguments. */
function claimAccessedKeys(view: View, { spec, argv, keys }: Request): void {
  view.claimKeys(keys);
  if (spec.keyPatterns === undefined) return;
  const patterns = spec.keyPatterns(argv);
  if (patterns === undefined) return view.claimKeys('all');
  for (const pattern of patterns) view.claimPattern(pattern);
}
