/**
 * No slot logs, locks or reads a key outside its range.
 *
 * The ranges are tracked here independently of the nodes: they start as the table was created, and change
 * with the splits and merges in the logs.
 */
import type { Topology } from '../../../src/cluster/topology.js';
import { lookupCommand } from '../../../src/commands/core/command-table.js';
import { stateMachine } from '../../../src/scripting/state-machine.js';
import type { InternalCommand } from '../../../src/slot/model/internal-commands.js';
import type { CommandEntry } from '../../../src/slot/model/log-entry.js';
import {
  containsKey,
  formatInterval,
  type Interval,
  isSameInterval,
} from '../../../src/slot/model/position.js';
import { keysOfBody, type RequestBody } from '../../../src/slot/model/request-body.js';
import { intervalOf } from '../../../src/slot/model/table-layout.js';
import type { Reporter } from './reporter.js';

export class KeyRanges {
  private readonly ranges = new Map<number, Interval>();
  /** Every topology that PM has published, oldest first. */
  readonly history: Topology[] = [];

  constructor(private readonly reporter: Reporter) {}

  observe(topology: Topology | undefined): void {
    if (topology === undefined || topology.epoch === this.history.at(-1)?.epoch) return;
    const knownIds = this.history.at(-1)?.tables.map(({ tableId }) => tableId) ?? [];
    this.history.push(topology);
    for (const table of topology.tables) {
      // A restored table has `starts` from the beginning.
      const isNewRestore = table.restoreId !== undefined && !knownIds.includes(table.tableId);
      if (table.starts !== undefined && !isNewRestore) continue;
      for (const [slot, { groupId }] of table.groups.entries())
        if (!this.ranges.has(groupId)) this.ranges.set(groupId, intervalOf(table, slot));
    }
  }

  /** Called once for each entry, when a replica applies it first. */
  applied(groupId: number, { bodies }: CommandEntry): void {
    for (const body of bodies) {
      this.check(groupId, this.ranges.get(groupId), keysOfBody(body, stateMachine), 'logged');
      if (body.kind === 'step') this.applyRangeChange(groupId, body.command);
    }
  }

  /**
   * Called when a replica runs a read. A follower may lag behind a split, so reads are checked against the
   * range that it has applied.
   */
  read(groupId: number, range: Interval, body: RequestBody): void {
    // A waiting BLMOVE reads only its source.
    const argv = body.kind === 'pipelined' ? body.commands[0] : undefined;
    const awaited = argv && lookupCommand(argv)?.blocking?.keys?.(argv);
    this.check(groupId, range, awaited ?? keysOfBody(body, stateMachine), 'read');
  }

  private check(groupId: number, range: Interval | undefined, keys: readonly Buffer[], verb: string): void {
    const foreign = range && keys.find((key) => !containsKey(range, key));
    if (foreign !== undefined)
      this.reporter.fail(
        `group ${groupId} ${verb} key ${foreign}, which is outside its range ${formatInterval(range!)}`,
      );
  }

  private applyRangeChange(groupId: number, step: InternalCommand): void {
    const range = this.ranges.get(groupId);
    if (step.kind === 'initialRange' && !isSameInterval(step.interval, range))
      this.reporter.fail(
        `group ${groupId} logged the initial range ${formatInterval(step.interval)}, which is not its own`,
      );
    if (step.kind === 'split') this.ranges.set(step.newSlot.groupId, step.newSlot.interval);
    if (step.kind === 'split' || step.kind === 'merge') this.ranges.set(groupId, step.interval);
    if (step.kind === 'leave') this.ranges.set(groupId, { from: range!.from, to: range!.from });
  }
}
