/**
 * The commands that a script calls: rows of the command table, on the transaction that the script itself runs on.
 *
 * A command that fails has no effect; what the script did before it stays. Errors that are not the user's pass through.
 *
 * A page fault begins the whole script anew. Before that the script goes on, as if there were nothing under the keys of that command, to show
 * what else it needs: so a script that reads a thousand keys which are not in memory costs a few loads, and not a thousand.
 */

import { SCRIPT_LEVEL_CHECK_LEVEL } from '../cluster/features.js';
import { type Args, CommandError } from '../commands/core/command-spec.js';
import {
  findRow,
  gate,
  isRead,
  isWrite,
  mayReplicate,
  type Request,
  refusal,
} from '../commands/core/command-table.js';
import { SYNTAX_ERROR } from '../commands/core/errors.js';
import { requiredLevel } from '../commands/core/feature-levels.js';
import { followEvents } from '../commands/keys/keyspace-events.js';
import type { ScriptEngine, ScriptPlace } from '../commands/scripts/script-engine.js';
import { error, type Reply } from '../resp/reply.js';
import { PageFault, type PageNeed, type ReadContext } from '../slot/model/txn.js';
import { InvariantError } from '../util/assert.js';
import { pushAll } from '../util/lists.js';
import { scriptCalls } from './call-observer.js';
import { answerAlike, argumentsInScripts, refusedInScripts } from './command-differences.js';
import type { Surroundings } from './lua-host.js';

const UNKNOWN = error('ERR Unknown Redis command called from script');
const WRONG_ARITY = error('ERR Wrong number of args calling Redis command from script');
const NOT_ALLOWED = error('ERR This Redis command is not allowed from script');
const READ_ONLY = error('ERR Write commands are not allowed from read-only scripts.');

/** Most commands of one run that may run without what they need. Then that is loaded, whatever the script would do next. */
const BLIND_CALLS_MAX = 1000;

export class CommandCalls implements Surroundings {
  /** What memory lacks for this run. If there is anything, the run's effects and its answer are dropped. */
  private readonly lacking: PageNeed[] = [];
  private blindCalls = 0;

  constructor(
    private readonly place: ScriptPlace,
    private readonly isReadOnly: boolean,
    private readonly engine: ScriptEngine,
  ) {}

  get context(): ReadContext {
    return this.place.context;
  }

  /** Runs the script. Throws a page fault if memory lacked anything. */
  around(run: () => Reply): Reply {
    try {
      const reply = run();
      if (this.lacking.length === 0) return reply;
    } catch (thrown) {
      // Any other error may follow from what was missing.
      if (this.lacking.length === 0 || thrown instanceof InvariantError) throw thrown;
    }
    throw new PageFault(this.lacking);
  }

  mayCall(argv: Args): boolean | undefined {
    return findRow(argv) && this.place.refuses?.(argv) === undefined;
  }

  call(asked: Args): Reply {
    const request = gate(asked);
    const { row } = request;
    if (row === undefined || ('level' in row && this.isTooNew(row.level))) return UNKNOWN;
    if (request.kind === 'refused') return WRONG_ARITY;
    if (row.flags.includes('noscript')) return NOT_ALLOWED;
    const denied = this.place.refuses?.(asked);
    if (denied !== undefined) return denied;
    const isChange = mayReplicate(row);
    if (this.isReadOnly && isChange) return READ_ONLY;
    const refused = refusal(request) ?? refusedInScripts(row, asked, this.context);
    if (refused !== undefined) return refused;
    if ('level' in row && this.isTooNew(requiredLevel(row, asked))) return error(SYNTAX_ERROR);
    const ended = scriptCalls.seenBy?.called(row, asked);
    const reply = this.run(request);
    ended?.(reply);
    return reply;
  }

  /**
   * Whether some replicas may lack a feature of this level. The script then gets the error that those replicas return. Releases up to
   * level 6 did not check this, so their entries may use any feature of that level.
   */
  private isTooNew(level: number): boolean {
    const { place } = this;
    return level >= SCRIPT_LEVEL_CHECK_LEVEL && place.kind !== 'read' && level > place.context.rules;
  }

  private run(request: Request): Reply {
    const { place, engine } = this;
    const { row, argv: asked } = request;
    place.view.claim(claimed(request));
    const argv = argumentsInScripts(row.name, asked, place.view);
    if (isRead(row))
      return this.answered(request.keys, () => row.read(place.view, argv, place.context, engine));
    if (!isWrite(row)) return answerAlike(row.name, argv, this.context) ?? NOT_ALLOWED;
    if (place.kind === 'read') return READ_ONLY;
    const back = place.view.savepoint();
    const { view, context } = place;
    return this.answered(
      request.keys,
      () => {
        const publishEvents = followEvents(row, view, argv, context.nowMs);
        const reply = row.write(view, argv, context, engine);
        publishEvents?.(reply);
        return reply;
      },
      back,
    );
  }

  /** `back` undoes what the command did before it failed. */
  private answered(keys: readonly Buffer[], run: () => Reply, back?: () => void): Reply {
    try {
      // One fault for all of them, and not one each.
      if (keys.length > 1) this.place.view.prefetch(keys);
      return run();
    } catch (thrown) {
      if (thrown instanceof PageFault) return this.goOnWithout(thrown, run, back);
      if (!(thrown instanceof CommandError)) throw thrown;
      back?.();
      return error(thrown.message);
    }
  }

  private goOnWithout(fault: PageFault, run: () => Reply, back?: () => void): Reply {
    const isOfKeys = fault.needs.every(({ kind }) => kind === 'record' || kind === 'page');
    if (!isOfKeys || fault.isElsewhere) throw fault;
    pushAll(this.lacking, fault.needs);
    if (++this.blindCalls > BLIND_CALLS_MAX) throw fault;
    back?.();
    try {
      return this.place.view.blindly(run);
    } catch (thrown) {
      if (thrown instanceof CommandError) return error(thrown.message);
      throw thrown;
    }
  }
}

/** All keys of the command, also those that it finds by itself. */
function claimed({ row, argv, keys }: Request): readonly Buffer[] | 'all' {
  if (row.policy?.request === 'all_shards' || row.way !== undefined) return 'all';
  if (row.reach === undefined) return keys;
  const reached = row.reach(argv);
  return reached === undefined ? 'all' : [...keys, ...reached];
}
