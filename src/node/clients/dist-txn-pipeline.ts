/**
 * Runs a connection's commands over several slots as units (docs/units.md), in the order in which the client sent them.
 *
 * Consecutive pipelined commands that wait behind an earlier request run together as one unit, which takes no more round trips than one of them
 * alone.
 */
import type { TableInfo } from '../../cluster/topology.js';
import type { Request } from '../../commands/core/command-table.js';
import { outcomeToReply } from '../routing/error-replies.js';
import type { RouteOutcome } from '../routing/route.js';
import { type ScriptUserOf, type SendDistTxnDeps, sendDistTxn } from '../routing/send-dist-txn.js';
import type { SessionQueue } from '../routing/session-queue.js';

interface QueuedCommand {
  readonly table: TableInfo;
  readonly request: Request;
  readonly respond: (reply: ReturnType<typeof outcomeToReply>) => void;
}

/** Commands in one unit. */
const BATCH_MAX = 64;

export class DistTxnPipeline {
  /** The newest unit, until it starts. `hold`: the queue's `emptyHold` token, which changes if any other request follows the unit. */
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

  /** Whether the command can join the waiting unit. They must share a table, because a unit looks up functions in one table only. */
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
    commands.forEach(({ respond }, at) => {
      respond(
        outcomeToReply(outcome.kind === 'done' ? { ...outcome, replies: [outcome.replies[at]!] } : outcome),
      );
    });
  }
}

/**
 * Whether the batch failed without effect, perhaps because of one command, so that each should run alone. Not after a timeout or without a
 * leader: each command would wait that long again.
 */
function shouldRetryIndividually(outcome: RouteOutcome, commands: number): boolean {
  if (outcome.kind === 'refused') return outcome.reason !== 'timeout' && outcome.reason !== 'noLeader';
  return outcome.kind === 'done' && outcome.replies.length !== commands;
}
