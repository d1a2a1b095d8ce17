/** TALUS.RANGE on a table of many slots: reads one slot after the other, in the requested direction, until the page is full. */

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

interface RangeScanCallbacks {
  readonly send: (slot: number, argv: Args, done: (outcome: RouteOutcome) => void) => void;
  readonly done: (outcome: RouteOutcome) => void;
}

/** `asked`: the part of the command's range that is to be read. */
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
  const readSlot = (at: number): void => {
    const slot = slots[at];
    if (slot === undefined) return finish(undefined);
    if (found.length >= count) return finish(resumeBound(intervalOf(table, slot), isBackwards));
    const order = isBackwards ? [REV] : [];
    const slotArgv = toArgs(argv[0]!, ...encodeBounds(range), ...order, COUNT, String(count - found.length));
    send(slot, slotArgv, (outcome) => {
      const reply = outcome.kind === 'done' ? outcome.replies[0] : undefined;
      const [next, items] = reply?.kind === 'array' ? reply.items : [];
      if (next === undefined || items?.kind !== 'array') return done(outcome);
      pushAll(found, items.items);
      if (next.kind === 'bulk') finish(next.bytes);
      else readSlot(at + 1);
    });
  };
  readSlot(0);
}

const [REV, COUNT] = ['REV', 'COUNT'];

/** The bound from which the client's next call reads this slot: its start, or its end when going backwards. */
function resumeBound({ from, to }: Interval, isBackwards: boolean): Buffer {
  return isBackwards ? exclusiveBound(to as string) : inclusiveBound(from as string);
}
