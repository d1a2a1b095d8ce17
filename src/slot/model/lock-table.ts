/** The owners of locked keys: a key has one owner, or any number of units that share it. */
import { invariant } from '../../util/assert.js';

export type LockMode = 'shared' | 'exclusive';

/** Keys by name. */
export type Lock = ReadonlyMap<string, LockMode>;

export class LockTable<Owner> {
  private readonly locks = new Map<Owner, Lock>();
  /** Nearly all keys have one owner: those with several have a Holders in its place. */
  private readonly owners = new Map<string, Owner | Holders<Owner>>();

  get isEmpty(): boolean {
    return this.locks.size === 0;
  }

  of(owner: Owner): Lock | undefined {
    return this.locks.get(owner);
  }

  /** Replaces the owner's locks; undefined removes them. */
  set(owner: Owner, lock: Lock | undefined): void {
    for (const name of this.locks.get(owner)?.keys() ?? []) this.remove(name, owner);
    this.locks.delete(owner);
    if (lock === undefined) return;
    this.locks.set(owner, lock);
    for (const name of lock.keys()) this.add(name, owner);
  }

  clear(): void {
    this.locks.clear();
    this.owners.clear();
  }

  /** Whether another owner's lock on the key conflicts with `mode`. Owners for which `isExempt` is true don't count. */
  isInTheWay(name: string, mode: LockMode, isExempt: (owner: Owner) => boolean = () => false): boolean {
    const known = this.owners.get(name);
    if (known === undefined) return false;
    if (!(known instanceof Holders))
      return (mode === 'exclusive' || this.isExclusive(known, name)) && !isExempt(known);
    for (const owner of mode === 'exclusive' ? known.all : known.exclusive) if (!isExempt(owner)) return true;
    return false;
  }

  private isExclusive(owner: Owner, name: string): boolean {
    return this.locks.get(owner)!.get(name) === 'exclusive';
  }

  private add(name: string, owner: Owner): void {
    const known = this.owners.get(name);
    if (known === undefined) return void this.owners.set(name, owner);
    const holders =
      known instanceof Holders ? known : new Holders<Owner>().add(known, this.isExclusive(known, name));
    this.owners.set(name, holders.add(owner, this.isExclusive(owner, name)));
  }

  private remove(name: string, owner: Owner): void {
    const known = this.owners.get(name);
    if (known instanceof Holders) known.delete(owner);
    else if (known !== owner) invariant(false, 'a key is released that has another owner, or none', { name });
    if (!(known instanceof Holders) || known.all.size === 0) this.owners.delete(name);
  }
}

class Holders<Owner> {
  readonly all = new Set<Owner>();
  /** The owners that don't share the key: only these are in the way of a shared lock. */
  readonly exclusive = new Set<Owner>();

  add(owner: Owner, isExclusive: boolean): this {
    this.all.add(owner);
    if (isExclusive) this.exclusive.add(owner);
    return this;
  }

  delete(owner: Owner): void {
    this.all.delete(owner);
    this.exclusive.delete(owner);
  }
}
