/**
 * A table of shared and exclusive key locks, indexed by owner and by key. A key has either one exclusive
 * owner or any number of shared owners. Used for the locks of cross-slot transactions.
 */
import { invariant } from '../../util/assert.js';

export type LockMode = 'shared' | 'exclusive';

/** The keys that one owner has locked: a map from key name to lock mode. */
export type KeyLockSet = ReadonlyMap<string, LockMode>;

/** Stands for all keys of a slot. No key has this name, because names are latin1. */
export const EVERY_KEY = '\u{100}';

/** A function is called only if the locks are needed. Most parts are resolved before any request asks for their keys. */
export type LockSource = KeyLockSet | (() => KeyLockSet);

export class LockTable<Owner> {
  private readonly locks = new Map<Owner, KeyLockSet>();
  /** The owners that are not in `locks` and `owners` yet. */
  private readonly unindexed = new Map<Owner, () => KeyLockSet>();
  /**
   * The owners of each key. Almost every key has a single owner, which is stored directly; a key with several
   * owners gets a `Holders` object.
   */
  private readonly owners = new Map<string, Owner | Holders<Owner>>();

  get isEmpty(): boolean {
    return this.locks.size + this.unindexed.size === 0;
  }

  get(owner: Owner): KeyLockSet | undefined {
    this.index();
    return this.locks.get(owner);
  }

  sourceOf(owner: Owner): LockSource | undefined {
    return this.unindexed.get(owner) ?? this.locks.get(owner);
  }

  /** Replaces the owner's locks. Passing undefined releases them. */
  set(owner: Owner, lock: LockSource | undefined): void {
    if (!this.unindexed.delete(owner)) {
      for (const name of this.locks.get(owner)?.keys() ?? []) this.remove(name, owner);
      this.locks.delete(owner);
    }
    if (lock === undefined) return;
    if (typeof lock === 'function') return void this.unindexed.set(owner, lock);
    this.locks.set(owner, lock);
    for (const name of lock.keys()) this.add(name, owner);
  }

  private index(): void {
    if (this.unindexed.size > 0) for (const [owner, source] of this.unindexed) this.set(owner, source());
  }

  clear(): void {
    this.locks.clear();
    this.unindexed.clear();
    this.owners.clear();
  }

  /**
   * Returns true if an existing lock on the key conflicts with `mode`. Owners for which `isExempt` returns
   * true are ignored.
   */
  hasConflict(name: string, mode: LockMode, isExempt: (owner: Owner) => boolean = () => false): boolean {
    this.index();
    return this.hasOwnConflict(name, mode, isExempt) || this.hasOwnConflict(EVERY_KEY, mode, isExempt);
  }

  /** Returns true if a lock names this key. */
  has(name: string): boolean {
    this.index();
    return this.owners.has(name);
  }

  private hasOwnConflict(name: string, mode: LockMode, isExempt: (owner: Owner) => boolean): boolean {
    const current = this.owners.get(name);
    if (current === undefined) return false;
    if (!(current instanceof Holders))
      return (mode === 'exclusive' || this.isExclusive(current, name)) && !isExempt(current);
    for (const owner of mode === 'exclusive' ? current.all : current.exclusive)
      if (!isExempt(owner)) return true;
    return false;
  }

  private isExclusive(owner: Owner, name: string): boolean {
    return this.locks.get(owner)!.get(name) === 'exclusive';
  }

  private add(name: string, owner: Owner): void {
    const current = this.owners.get(name);
    if (current === undefined) return void this.owners.set(name, owner);
    const holders =
      current instanceof Holders
        ? current
        : new Holders<Owner>().add(current, this.isExclusive(current, name));
    this.owners.set(name, holders.add(owner, this.isExclusive(owner, name)));
  }

  private remove(name: string, owner: Owner): void {
    const current = this.owners.get(name);
    if (current instanceof Holders) current.delete(owner);
    else if (current !== owner)
      invariant(false, 'released a key lock that the owner does not hold', { name });
    if (!(current instanceof Holders) || current.all.size === 0) this.owners.delete(name);
  }
}

class Holders<Owner> {
  readonly all = new Set<Owner>();
  /** The exclusive owners. Only these conflict with a shared lock. */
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
