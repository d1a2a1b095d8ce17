/**
 * Implements TALUS.RANGE, which returns one page of the keys between two bounds in key order. The command
 * works on range-partitioned tables, in which each slot (shard) owns a contiguous range of key names. A page
 * may span slots, so this reads them one by one, in the requested direction, until the page is full.
 */

import type { Args } from '../../commands/core/command-spec.js';
import { encodeBounds, exclusiveBound, inclusiveBound } from '../../commands/keys/key-intervals.js';
import { parseRangeOptions, rangePageReply } from '../../commands/keys/talus-range.js';
import type { Reply } from '../../resp/reply.js';
import { type Interval, isEmptyInterval } from '../../slot/model/position.js';
import { intervalOf, type TableSlots } from '../../slot/model/table-layout.js';
import { toArgs } from '../../util/bytes.js';
import { pushAll } from '../../util/lists.js';
import type { RouteOutcome } from './route.js';
import { slotsInRange } from './scan-routing.js';
import { createStepLoop } from './step-loop.js';

interface RangeScanCallbacks {
  readonly send: (slot: number, argv: Args, done: (outcome: RouteOutcome) => void) => void;
  readonly done: (outcome: RouteOutcome) => void;
}

/** Reads one page. `range` is the part of the command's key range to read. */
export function scanRange(
  table: TableSlots,
  range: Interval,
  argv: Args,
  { send, done }: RangeScanCallbacks,
): void {
  const { count, isBackwards } = parseRangeOptions(argv);
  const slots = isEmptyInterval(range) ? [] : [...slotsInRange(table, range)];
  if (isBackwards) slots.reverse();
  const found: Reply[] = [];
  const finish = (next: Buffer | undefined): void =>
    done({ kind: 'done', replies: [rangePageReply(found, next)] });
  let at = 0;
  const readNextSlot = createStepLoop(() => {
    const slot = slots[at++];
    if (slot === undefined) return finish(undefined);
    if (found.length >= count) return finish(resumeBound(intervalOf(table, slot), isBackwards));
    // The last COUNT option takes precedence.
    const countArgs = toArgs('COUNT', String(count - found.length));
    const slotArgv = [argv[0]!, ...encodeBounds(range), ...argv.slice(3), ...countArgs];
    send(slot, slotArgv, (outcome) => {
      const reply = outcome.kind === 'done' ? outcome.replies[0] : undefined;
      const [next, items] = reply?.kind === 'array' ? reply.items : [];
      if (next === undefined || items?.kind !== 'array') return done(outcome);
      pushAll(found, items.items);
      if (next.kind === 'bulk') finish(next.bytes);
      else readNextSlot();
    });
  });
  readNextSlot();
}

/**
 * Returns the bound at which the client's next call resumes in this slot: the slot's start, or its end for a
 * reverse scan.
 */
function resumeBound({ from, to }: Interval, isBackwards: boolean): Buffer {
  return isBackwards ? exclusiveBound(to as string) : inclusiveBound(from as string);
}
