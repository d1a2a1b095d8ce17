/**
 * A deliberately quadratic function that the complexity tests must detect: it copies the entire array for
 * each element.
 */
export function buildByCopying(count: number): readonly number[] {
  let all: readonly number[] = [];
  for (let element = 0; element < count; element++) all = [...all, element];
  return all;
}

/** The linear equivalent. */
export function buildInPlace(count: number): readonly number[] {
  const all: number[] = [];
  for (let element = 0; element < count; element++) all.push(element);
  return all;
}
