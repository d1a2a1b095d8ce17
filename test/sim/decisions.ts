/**
 * What managers decide, and what operators were told of it, where the nodes carry the manager (carried-placement.ts).
 *
 * Each epoch is decided once, whichever manager tells of it. An operator asks any manager, also one that was deposed and hasn't heard: what it was told
 * is done is there in the end, and what was refused for good is not.
 */
import { PmError } from '../../src/pm/errors.js';
import type { Manager } from '../../src/pm/manager.js';
import type { State } from '../../src/pm/model.js';

type Fate = 'done' | 'refused' | 'unknown';

export class Decisions {
  private readonly seen = new WeakSet<State>();
  private readonly commitIds = new Map<number, string>();
  private readonly fates = new Map<string, Fate>();

  constructor(private readonly fail: (reason: string) => void) {}

  /** After each event. */
  look(managers: readonly Manager[]): void {
    for (const { catalog } of managers) {
      const { state } = catalog;
      if (state === undefined || this.seen.has(state)) continue;
      this.seen.add(state);
      const { epoch, commitId } = state.cluster;
      const known = this.commitIds.get(epoch) ?? commitId;
      this.commitIds.set(epoch, known);
      if (known !== commitId) this.fail(`epoch ${epoch} was decided twice`);
    }
  }

  /** An operator makes a user whose name nobody else gives. */
  ask(manager: Manager): void {
    const name = `operator-${this.fates.size + 1}`;
    this.fates.set(name, 'unknown');
    const after = { name, rules: 'off' };
    manager.users.change({ name, before: undefined, after }).then(
      ({ isDone }) => this.fates.set(name, isDone ? 'done' : 'refused'),
      (reason) => this.fates.set(name, fateOf(reason)),
    );
  }

  /** Answers how many were done. */
  judge({ users }: State): number {
    const names = new Set(users.map(({ name }) => name));
    for (const [name, fate] of this.fates) {
      if (fate === 'done' && !names.has(name)) this.fail(`${name} was made, and is lost`);
      if (fate === 'refused' && names.has(name)) this.fail(`${name} was refused, and is there`);
    }
    return [...this.fates.values()].filter((fate) => fate === 'done').length;
  }
}

function fateOf(reason: unknown): Fate {
  if (!(reason instanceof PmError)) throw reason;
  return reason.message.startsWith('nothing was changed') ? 'refused' : 'unknown';
}
