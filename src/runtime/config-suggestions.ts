/** Suggests the setting that an operator probably meant by an unknown name. */

/** Returns the known name that is closest to `name`, or undefined if none is close enough to be plausible. */
export function suggestSetting(name: string, known: readonly string[]): string | undefined {
  const normalized = name
    .replace(/([a-z])([A-Z])/g, '$1-$2')
    .replaceAll('_', '-')
    .toLowerCase();
  const [nearest] = known
    .map((candidate) => ({ candidate, distance: editDistance(candidate, normalized) }))
    .sort((a, b) => a.distance - b.distance);
  const distanceMax = Math.min(normalized.length / 2, Math.max(2, normalized.length / 5));
  if (nearest !== undefined && nearest.distance <= distanceMax) return nearest.candidate;
  // The unit or another suffix is often left out, as in `verify-interval`.
  return known.find((candidate) => candidate.startsWith(`${normalized}-`));
}

/**
 * Returns the Levenshtein distance: the number of insertions, deletions and substitutions that turn one
 * string into the other.
 */
function editDistance(from: string, to: string): number {
  let row = Array.from({ length: to.length + 1 }, (_, index) => index);
  for (let i = 1; i <= from.length; i++) {
    const next = [i];
    for (let j = 1; j <= to.length; j++) {
      const replaced = row[j - 1]! + (from[i - 1] === to[j - 1] ? 0 : 1);
      next.push(Math.min(replaced, row[j]! + 1, next[j - 1]! + 1));
    }
    row = next;
  }
  return row[to.length]!;
}
