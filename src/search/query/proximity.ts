/** Checks the positions of words for phrases and for `SLOP` and `INORDER`. Each list holds ascending positions. */

/** Returns true if one position can be chosen from each list, with at most `slop` other words between them. */
export function isWithinSlop(
  lists: readonly (readonly number[])[],
  slop: number,
  isInOrder: boolean,
): boolean {
  if (lists.length < 2) return true;
  const cursors = lists.map(() => 0);
  for (;;) {
    if (isInOrder && !advanceInOrder(lists, cursors)) return false;
    const positions = lists.map((list, at) => list[cursors[at]!]!);
    let [first, last] = [0, 0];
    positions.forEach((position, at) => {
      if (position < positions[first]!) first = at;
      if (position > positions[last]!) last = at;
    });
    if (positions[last]! - positions[first]! - (lists.length - 1) <= slop) return true;
    if (++cursors[first]! === lists[first]!.length) return false;
  }
}

/** Moves each cursor past the position of the one before it. Returns false if a list ends. */
function advanceInOrder(lists: readonly (readonly number[])[], cursors: number[]): boolean {
  for (let at = 1; at < lists.length; at++) {
    const [list, previous] = [lists[at]!, lists[at - 1]![cursors[at - 1]!]!];
    while (list[cursors[at]!]! <= previous) cursors[at]!++;
    if (cursors[at] === list.length) return false;
  }
  return true;
}
