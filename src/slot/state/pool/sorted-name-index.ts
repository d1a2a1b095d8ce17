/**
 * A sorted index of key names, by which a table by range lists its dirty records (dirty-records.ts). Each name maps to a *place*, the number
 * under which its record is kept there.
 *
 * Names are stored in short sorted arrays (*runs*), so an insert moves few of them. Names that arrive in ascending order fill each run completely.
 */
const RUN_MAX = 512;

interface Run {
  readonly names: string[];
  readonly places: number[];
}

export class OrderedNames {
  /** Runs, none of them empty; all names of a run come before the next one's. */
  private readonly runs: Run[] = [];

  /** Adds a name that is not there yet. */
  add(name: string, place: number): void {
    const runAt = this.runOf(name);
    const run = this.runs[runAt];
    if (run === undefined || (run.names.length === RUN_MAX && run.names.at(-1)! < name)) {
      this.runs.splice(runAt + 1, 0, { names: [name], places: [place] });
      return;
    }
    const at = firstFrom(run.names, name);
    run.names.splice(at, 0, name);
    run.places.splice(at, 0, place);
    if (run.names.length <= RUN_MAX) return;
    const half = RUN_MAX >>> 1;
    this.runs.splice(runAt + 1, 0, { names: run.names.splice(half), places: run.places.splice(half) });
  }

  /** The places of the names in [from, to). */
  *between(from: string, to: string | undefined): Iterable<number> {
    for (let runAt = this.runOf(from); runAt < this.runs.length; runAt++) {
      const { names, places } = this.runs[runAt]!;
      for (let at = firstFrom(names, from); at < names.length; at++) {
        if (to !== undefined && names[at]! >= to) return;
        yield places[at]!;
      }
    }
  }

  /** The name that lies `count` names after `from`; undefined when there are fewer. */
  nameBehind(count: number, from: string): string | undefined {
    let left = count;
    for (let runAt = this.runOf(from); runAt < this.runs.length; runAt++) {
      const { names } = this.runs[runAt]!;
      const at = firstFrom(names, from);
      if (at + left < names.length) return names[at + left];
      left -= names.length - at;
    }
    return undefined;
  }

  /** Index of the last run that begins at the name or before it, or of the first. */
  private runOf(name: string): number {
    let [low, high] = [0, this.runs.length - 1];
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.runs[middle]!.names[0]! <= name) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

/** How many names come before this one. */
function firstFrom(names: readonly string[], name: string): number {
  let [low, high] = [0, names.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (names[middle]! < name) low = middle + 1;
    else high = middle;
  }
  return low;
}
