/** The names that a transaction has read, by group. Most are read once, so repeats are removed only now and then. */
import { sumOf } from '../../util/lists.js';

const UNCHECKED_NAMES_MAX = 4096;

export class KeyReads {
  private readonly groups = new Map<number, string[]>();
  private namesLeft = UNCHECKED_NAMES_MAX;

  /** A name may be repeated. */
  get byGroup(): ReadonlyMap<number, readonly string[]> {
    return this.groups;
  }

  /** Makes the group a participant, even if it gets no names. */
  addGroup(groupId: number): string[] {
    return this.groups.get(groupId) ?? this.groups.getOrInsert(groupId, []);
  }

  add(groupId: number, name: string): void {
    this.addGroup(groupId).push(name);
    if (--this.namesLeft === 0) this.removeRepeats();
  }

  removeRepeats(): void {
    for (const [groupId, names] of this.groups) this.groups.set(groupId, [...new Set(names)]);
    this.namesLeft = UNCHECKED_NAMES_MAX + sumOf([...this.groups.values()], ({ length }) => length);
  }
}
