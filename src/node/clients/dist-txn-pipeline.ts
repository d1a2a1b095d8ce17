/**
 * Runs a connection's commands over several slots as units (docs/units.md), in the order in which the client sent them.
 *
 * Consecutive pipelined commands that wait behind an earlier request run together as one unit, which takes no more round trips than one of them
 * alone.
 */
import type { TableInfo } from '../../cluster/topology.js';
import type { Request } from '../../commands/core/command-table.js';
import { replyTo } from '../routing/error-replies.js';
import type { RouteOutcome } from '../routing/route.js';
import { type ScriptUserOf, sendUnit, type UnitHost } from '../routing/send-dist-txn.js';
import type { SessionQueue } from '../routing/session-queue.js';

interface LinedUp {
  readonly table: TableInfo;
  readonly request: Request;
  readonly answer: (reply: ReturnType<typeof replyTo>) => void;
}

/** Commands in one unit. */
const BATCH_MAX = 64;

export class UnitLine {
  /** The newest unit, until it starts. `hold`: the queue's `emptyHold` token, which changes if any other request follows the unit. */
  private last: { readonly commands: LinedUp[]; readonly hold: object | undefined } | undefined;

  constructor(
    private readonly host: UnitHost,
    private readonly queue: SessionQueue,
    private readonly scriptUser: ScriptUserOf,
  ) {}

  add(command: LinedUp): void {
    if (this.mayJoin(command)) return void this.last!.commands.push(command);
    const commands = [command];
    void this.queue.runAlone(() => {
      if (this.last?.commands === commands) this.last = undefined;
      return this.run(commands);
    });
    this.last = { commands, hold: this.queue.emptyHold };
  }

  /** Whether the command can join the waiting unit. They must share a table, because a unit looks up functions in one table only. */
  private mayJoin({ table }: LinedUp): boolean {
    if (this.last === undefined || this.last.hold !== this.queue.emptyHold) return false;
    const { commands } = this.last;
    return commands.length < BATCH_MAX && commands[0]!.table.tableId === table.tableId;
  }

  private async run(commands: readonly LinedUp[]): Promise<void> {
    const outcome = await sendUnit(this.host, this.queue.pastHold, commands, this.scriptUser);
    if (commands.length > 1 && isOfTheWhole(outcome, commands.length)) {
      for (const one of commands) await this.run([one]);
      return;
    }
    commands.forEach(({ answer }, at) => {
      answer(replyTo(outcome.kind === 'done' ? { ...outcome, replies: [outcome.replies[at]!] } : outcome));
    });
  }
}

/**
 * Whether the batch failed without effect, perhaps because of one command, so that each should run alone. Not after a timeout or without a
 * leader: each command would wait that long again.
 */
function isOfTheWhole(outcome: RouteOutcome, commands: number): boolean {
  if (outcome.kind === 'refused') return outcome.why !== 'timeout' && outcome.why !== 'noLeader';
  return outcome.kind === 'done' && outcome.replies.length !== commands;
}
