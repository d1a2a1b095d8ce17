/** TALUS.RANGE on a table of many slots: reads one slot after the other, in the requested direction, until the page is full. */

import type { Args } from '../../commands/core/command-spec.js';
import { boundsOf, fromName, upToName } from '../../commands/keys/key-intervals.js';
import { pageOf, rangeOptions } from '../../commands/keys/talus-range.js';
import type { Reply } from '../../resp/reply.js';
import { type Interval, isEmpty } from '../../slot/model/position.js';
import { intervalOf, type Slots } from '../../slot/model/table-layout.js';
import { words } from '../../util/bytes.js';
import { pushAll } from '../../util/lists.js';
import type { RouteOutcome } from './route.js';
import { slotsWith } from './scan-routing.js';

interface Walk {
  readonly ask: (slot: number, argv: Args, done: (outcome: RouteOutcome) => void) => void;
  readonly done: (outcome: RouteOutcome) => void;
}

/** `asked`: the part of the command's range that is to be read. */
export function walkRange(table: Slots, asked: Interval, argv: Args, { ask, done }: Walk): void {
  const { count, isBackwards } = rangeOptions(argv);
  const slots = isEmpty(asked) ? [] : [...slotsWith(table, asked)];
  if (isBackwards) slots.reverse();
  const found: Reply[] = [];
  const ended = (next: Buffer | undefined): void => done({ kind: 'done', replies: [pageOf(found, next)] });
  const goOn = (at: number): void => {
    const slot = slots[at];
    if (slot === undefined) return ended(undefined);
    if (found.length >= count) return ended(edgeOf(intervalOf(table, slot), isBackwards));
    const order = isBackwards ? [REV] : [];
    const rest = words(argv[0]!, ...boundsOf(asked), ...order, COUNT, String(count - found.length));
    ask(slot, rest, (outcome) => {
      const reply = outcome.kind === 'done' ? outcome.replies[0] : undefined;
      const [next, some] = reply?.kind === 'array' ? reply.items : [];
      if (next === undefined || some?.kind !== 'array') return done(outcome);
      pushAll(found, some.items);
      if (next.kind === 'bulk') ended(next.bytes);
      else goOn(at + 1);
    });
  };
  goOn(0);
}

const [REV, COUNT] = ['REV', 'COUNT'];

/** The bound from which the client's next call reads this slot: its start, or its end when going backwards. */
function edgeOf({ from, to }: Interval, isBackwards: boolean): Buffer {
  return isBackwards ? upToName(to as string) : fromName(from as string);
}
