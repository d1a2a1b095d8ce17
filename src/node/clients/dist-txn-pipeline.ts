/**
 * Runs a connection's multi-slot commands as cross-slot transactions (atomic across shards, see
 * docs/internals/transactions.md), in the order in which the client sent them. Each transaction starts after
 * the connection's earlier requests have completed, and the session's queue holds back later requests until
 * it ends.
 *
 * That would cost a pipelining client several round trips per command. Consecutive commands that are waiting
 * behind an earlier request are therefore batched into one transaction, which needs no more round trips than
 * a single command would.
 */
import type { TableInfo } from '../../cluster/topology.js';
import { isWrite, type Request } from '../../commands/core/command-table.js';
import { outcomeToReply } from '../routing/error-replies.js';
import type { RouteOutcome } from '../routing/route.js';
import { type ScriptUserOf, type SendDistTxnDeps, sendDistTxn } from '../routing/send-dist-txn.js';
import type { SessionQueue } from '../routing/session-queue.js';

interface QueuedCommand {
  readonly table: TableInfo;
  readonly request: Request;
  readonly respond: (reply: ReturnType<typeof outcomeToReply>) => void;
}

/** Maximum number of commands in one transaction. */
const BATCH_MAX = 64;

export class DistTxnPipeline {
  /**
   * The newest batch, until it starts. A command may join it only if no other request has been queued after
   * it, because the command would overtake that request. `hold` detects this: it is the value of
   * `queue.emptyHold` when the batch was created, and that value changes as soon as another request is
   * queued.
   */
  private pendingBatch: { readonly commands: QueuedCommand[]; readonly hold: object | undefined } | undefined;

  constructor(
    private readonly deps: SendDistTxnDeps,
    private readonly queue: SessionQueue,
    private readonly scriptUser: ScriptUserOf,
  ) {}

  add(command: QueuedCommand): void {
    if (this.mayJoin(command)) return void this.pendingBatch!.commands.push(command);
    const commands = [command];
    void this.queue.runExclusive(() => {
      if (this.pendingBatch?.commands === commands) this.pendingBatch = undefined;
      return this.run(commands);
    });
    this.pendingBatch = { commands, hold: this.queue.emptyHold };
  }

  /**
   * Returns whether the command can join the pending batch. They must use the same table, because a
   * transaction looks up functions in only one table.
   */
  private mayJoin({ table }: QueuedCommand): boolean {
    if (this.pendingBatch === undefined || this.pendingBatch.hold !== this.queue.emptyHold) return false;
    const { commands } = this.pendingBatch;
    return commands.length < BATCH_MAX && commands[0]!.table.tableId === table.tableId;
  }

  private async run(commands: readonly QueuedCommand[]): Promise<void> {
    const outcome = await sendDistTxn(this.deps, this.queue.bypassHold, commands, this.scriptUser);
    if (commands.length > 1 && shouldRetryIndividually(outcome, commands.length)) {
      for (const command of commands) await this.run([command]);
      return;
    }
    for (const [at, { request, respond }] of commands.entries())
      respond(outcomeToReply(outcomeOfCommand(outcome, request, at)));
  }
}

/** A read has no effect to be uncertain about. It cannot be sent again, because it might then see later writes. */
function outcomeOfCommand(outcome: RouteOutcome, { spec }: Request, at: number): RouteOutcome {
  if (outcome.kind === 'done') return { ...outcome, replies: [outcome.replies[at]!] };
  return outcome.kind === 'unknown' && !isWrite(spec) ? { kind: 'rejected', reason: 'timeout' } : outcome;
}

/**
 * Returns whether the batch failed without effect, possibly because of a single command, so that each command
 * should be retried on its own. Returns false after a timeout or without a leader, because each command would
 * wait that long again.
 */
function shouldRetryIndividually(outcome: RouteOutcome, commands: number): boolean {
  if (outcome.kind === 'rejected') return outcome.reason !== 'timeout' && outcome.reason !== 'noLeader';
  return outcome.kind === 'done' && outcome.replies.length !== commands;
}
