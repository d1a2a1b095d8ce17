/**
 * Reroutes a session's commands that a slot refused because a split or merge had moved some or all of their keys.
 *
 * Commands go on in the order in which they arrive here; one that must wait blocks those behind it. A command whose keys now lie in several slots
 * runs as a unit, alone: after the earlier commands are answered, and before the later ones are sent.
 */
import type { TableInfo } from '../../cluster/topology.js';
import type { Args, CommandRow } from '../../commands/command.js';
import { gate, type Request } from '../../commands/table.js';
import { intervalOf, intervalOfGroup } from '../../slot/model/layout.js';
import { type Interval, isBefore, isSame, overlapOf } from '../../slot/model/position.js';
import type { TopologyView } from '../world/topology.js';
import { walkRange } from './range-walk.js';
import type { RouteOutcome, Router } from './router.js';
import { replyWithin, scanReply, scanWithin, slotOfCursor, slotsWith } from './scan-road.js';
import { merge, type Plan, planOf } from './scatter.js';

type Done = (outcome: RouteOutcome) => void;

/** Sends a command to a slot of `table`. `untilMs`: the deadline for further retries. */
export type RouteAnew = (
  table: TableInfo,
  slot: number,
  command: { readonly row: CommandRow; readonly argv: Args },
  untilMs: number,
  done: Done,
) => void;

/** Runs a command as a unit over the slots of its keys. */
export type RunOver = (table: TableInfo, request: Request) => Promise<RouteOutcome>;

/** Pause before a command is rerouted a second time, while the topology here still shows its slot unchanged. */
const AGAIN_MS = 20;

export interface SentBack {
  readonly table: TableInfo;
  /** The slot that refused the command, as numbered in `table`. */
  readonly slot: number;
  readonly row: CommandRow;
  readonly argv: Args;
  /** The deadline for retries; undefined if the command has not been rerouted yet. */
  readonly untilMs: number | undefined;
  readonly done: Done;
}

/** The client's node. */
interface SentOnHost {
  readonly router: Pick<Router, 'env' | 'settings'>;
  monotonicMs(): number;
  topology(): TopologyView;
  keysMoved(groupId: number, asked: TableInfo): void;
}

export class SentOn {
  private readonly waiting: SentBack[] = [];
  /** Number of rerouted requests that are neither answered nor back in `waiting`. */
  private underWay = 0;
  /** The queue is blocked: `goOn` is running, the first command pauses, or one runs over several slots. */
  private isBusy = false;

  constructor(
    private readonly host: SentOnHost,
    private readonly route: RouteAnew,
    private readonly runOver: RunOver,
  ) {}

  add(back: SentBack): void {
    if (back.untilMs === undefined) this.waiting.push(back);
    else this.addAgain(back, back.untilMs);
    this.goOn(false);
  }

  /**
   * Queues a command that was refused again, ahead of those refused only once, which are newer. It stops counting as under way: otherwise it and
   * a command over several slots could wait for each other.
   */
  private addAgain(back: SentBack, untilMs: number): void {
    this.underWay--;
    const done: Done = (outcome) => {
      this.underWay++;
      back.done(outcome);
    };
    const before = this.waiting.filter((one) => one.untilMs !== undefined).length;
    this.waiting.splice(before, 0, { ...back, untilMs, done });
  }

  /** `isRested`: the first command has just had its pause. */
  private goOn(isRested: boolean): void {
    if (this.isBusy) return;
    this.isBusy = true;
    let mayGo = isRested;
    for (let next = this.waiting[0]; next !== undefined; next = this.waiting[0]) {
      const { table, isNews } = this.tableNow(next);
      const { untilMs } = next;
      const isOver = untilMs !== undefined && untilMs <= this.host.monotonicMs();
      if (!isNews && untilMs !== undefined && !mayGo && !isOver) return this.rest();
      mayGo = false;
      const plan = table === undefined || isOver ? undefined : planAnew(next, table);
      if (plan === 'parted' && this.underWay > 0) break;
      this.waiting.shift();
      if (plan === undefined) next.done({ kind: 'refused', why: 'moved' });
      else if (plan === 'parted') return this.sendOver(next, table!);
      else this.sendPlanned(next, table!, plan);
    }
    this.isBusy = false;
  }

  private rest(): void {
    this.host.router.env.after(AGAIN_MS, () => {
      this.isBusy = false;
      this.goOn(true);
    });
  }

  private sendOver({ argv, done }: SentBack, now: TableInfo): void {
    void this.runOver(now, gate(argv) as Request).then((outcome) => {
      done(outcome);
      this.isBusy = false;
      this.goOn(false);
    });
  }

  private tableNow({ table, slot }: SentBack): {
    readonly table: TableInfo | undefined;
    readonly isNews: boolean;
  } {
    const { groupId } = table.groups[slot]!;
    this.host.keysMoved(groupId, table);
    const now = this.host.topology().tableById(table.tableId);
    return {
      table: now,
      isNews: now !== undefined && !isSame(intervalOfGroup(now, groupId), intervalOf(table, slot)),
    };
  }

  private sendPlanned(back: SentBack, now: TableInfo, plan: Plan): void {
    const { argv, row, done } = back;
    const untilMs = back.untilMs ?? this.host.monotonicMs() + this.host.router.settings.noLeaderTimeoutMs;
    switch (plan.kind) {
      case 'one':
        return this.ask(now, plan.slot, { row, argv }, untilMs, done);
      case 'scan': {
        const own = intervalOf(back.table, back.slot);
        const within = scanWithin(now, own, argv);
        const slot = slotOfCursor(now, within);
        return this.ask(now, slot, { row, argv: within }, untilMs, (outcome) =>
          done(continued(outcome, slot, now, within, own)),
        );
      }
      case 'range':
        return walkRange(now, plan.interval, argv, {
          ask: (slot, args, ended) => this.ask(now, slot, { row, argv: args }, untilMs, ended),
          done,
        });
      case 'parts':
        return this.runAll(row, plan, now, untilMs, done);
      case 'crossSlot':
        return done({ kind: 'refused', why: 'moved' });
    }
  }

  private ask(...[table, slot, command, untilMs, done]: Parameters<RouteAnew>): void {
    this.underWay++;
    this.route(table, slot, command, untilMs, (outcome) => {
      done(outcome);
      this.underWay--;
      if (this.underWay === 0) this.goOn(false);
    });
  }

  private runAll(
    row: CommandRow,
    plan: Plan & { kind: 'parts' },
    now: TableInfo,
    untilMs: number,
    done: Done,
  ): void {
    const outcomes: RouteOutcome[] = new Array(plan.parts.length);
    let left = plan.parts.length;
    plan.parts.forEach((part, at) => {
      this.ask(now, part.slot, { row, argv: part.argv }, untilMs, (outcome) => {
        outcomes[at] = outcome;
        if (--left === 0) done(merge(row, plan, outcomes, this.host.router.env.random));
      });
    });
  }
}

/** `parted`: its keys are no longer in one slot. */
function planAnew({ argv, table, slot }: SentBack, now: TableInfo): Plan | 'parted' {
  const request = gate(argv) as Request;
  if (request.keys.length === 0) return planWithin(now, intervalOf(table, slot), request);
  const plan = planOf(request, now);
  return plan.kind === 'crossSlot' ? 'parted' : plan;
}

/** The plan of a command without keys for this interval alone. */
function planWithin(table: TableInfo, own: Interval, request: Request): Plan {
  const plan = planOf(request, table);
  if (plan.kind === 'range') return { ...plan, interval: overlapOf(plan.interval, own) };
  if (plan.kind !== 'parts') return plan;
  const slots = slotsWith(table, own);
  // A sum would be wrong if a slot also has keys outside the interval.
  const isExact = slots.every((slot) =>
    isSame(overlapOf(intervalOf(table, slot), own), intervalOf(table, slot)),
  );
  if (plan.policy.response === 'agg_sum' && !isExact) return { kind: 'crossSlot' };
  const parts = slots.map((slot) => ({ slot, argv: request.argv, places: [] }));
  return { ...plan, parts };
}

/** Shapes a SCAN reply as if the original slot, with interval `own`, had given it: cursor 0 means the end of that interval. */
function continued(
  outcome: RouteOutcome,
  slot: number,
  table: TableInfo,
  argv: Args,
  own: Interval,
): RouteOutcome {
  if (outcome.kind !== 'done') return outcome;
  const reply = replyWithin(outcome.replies[0]!, own);
  const isLast = !isBefore(intervalOf(table, slot).to, own.to);
  return { ...outcome, replies: [isLast ? reply : scanReply(reply, slot, table, argv)] };
}
