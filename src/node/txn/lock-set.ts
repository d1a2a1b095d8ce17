/**
 * Takes one unit's locks in several slots without deadlock.
 *
 * All slots are asked at once, without waiting. If one refuses because another unit has a key, this unit keeps only its locks in groups with
 * lower ids, waits at that slot, and then asks the remaining slots at once again. A waiting unit thus holds no lock in a later group, so a
 * conflict costs a few more rounds and never a deadlock.
 */

import type { Reply } from '../../resp/reply.js';
import { keysOfStep, type LockStep, releaseStep } from '../../slot/model/internal-commands.js';
import { keyOf } from '../../slot/model/key-encoding.js';
import type { Lock, LockMode } from '../../slot/model/lock-table.js';
import { type Group, stepGroup } from '../../slot/model/request-body.js';
import { joined } from '../../slot/txn/key-locks.js';
import { invariant } from '../../util/assert.js';
import type { LocksByGroup, Watched } from '../routing/dist-txn.js';
import type { RouteOutcome } from '../routing/route.js';

export type Failure = Exclude<RouteOutcome, { kind: 'done' }>;

export interface LockSetHost {
  readonly watched: readonly Watched[];
  /** Writes to a group. Writes to the same group keep their order. */
  write(groupId: number, group: Group): Promise<RouteOutcome>;
  /** Receives the record of a key that is now locked; undefined if the key doesn't exist. */
  found(groupId: number, row: Buffer, value: Buffer | undefined): void;
}

export class LockSet {
  private readonly held = new Map<number, Lock>();
  /** Groups that may have a lock of this unit. */
  private readonly locked = new Set<number>();

  constructor(
    private readonly unit: string,
    private readonly host: LockSetHost,
  ) {}

  get groups(): readonly number[] {
    return [...this.locked];
  }

  modeOf(groupId: number, name: string): LockMode | undefined {
    return this.held.get(groupId)?.get(name);
  }

  /** Takes all wanted locks, waiting where necessary. The unit must hold none yet. */
  async takeAll(wanted: LocksByGroup): Promise<Failure | undefined> {
    invariant(this.locked.size === 0, 'a unit that has locks begins to lock', {
      unit: this.unit,
      groups: this.groups,
    });
    const groups = [...wanted].sort(([one], [other]) => one - other);
    for (let first = 0; first < groups.length; ) {
      const rest = groups.slice(first);
      const failures = await this.takeAtOnce(rest);
      const refused = failures.findIndex((failure) => failure !== undefined);
      if (refused < 0) return undefined;
      const hopeless = failures.find((failure) => failure !== undefined && !isBusy(failure));
      if (hopeless !== undefined) return hopeless;
      for (const [groupId] of rest.slice(refused)) this.letGo(groupId);
      const [groupId, lock] = rest[refused]!;
      const held = this.groups;
      invariant(
        held.every((one) => one < groupId),
        'a unit would wait while it has a lock in a later group',
        { unit: this.unit, groupId, held },
      );
      const failure = await this.lock(groupId, lock, true);
      if (failure !== undefined) return failure;
      first += refused + 1;
    }
    return undefined;
  }

  /** Takes further locks without waiting, which could deadlock. False: that failed, all locks were released, and the unit must start over. */
  async takeMore(wanted: LocksByGroup): Promise<boolean> {
    const more = [...wanted].filter(([groupId, lock]) => lock.size > 0 || !this.locked.has(groupId));
    const failures = await this.takeAtOnce(more);
    if (failures.every((failure) => failure === undefined)) return true;
    this.letAllGo();
    return false;
  }

  /** Releases all locks, also those of unknown outcome. If a release is lost, the slot's leader clears the lock later (orphan-locks.ts). */
  letAllGo(): void {
    for (const groupId of this.locked) this.letGo(groupId);
  }

  private takeAtOnce(groups: readonly (readonly [number, Lock])[]): Promise<(Failure | undefined)[]> {
    return Promise.all(groups.map(([groupId, lock]) => this.lock(groupId, lock, false)));
  }

  private async lock(groupId: number, lock: Lock, waits: boolean): Promise<Failure | undefined> {
    const watched = this.host.watched.filter((one) => one.groupId === groupId);
    const keysIn = (mode: LockMode): readonly Buffer[] =>
      [...lock].flatMap(([name, its]) => (its === mode ? [keyOf(name)] : []));
    const step: LockStep = {
      ...{ kind: 'lock', unit: this.unit, waits },
      ...{ exclusive: keysIn('exclusive'), shared: keysIn('shared') },
    };
    const group: Group = { ...stepGroup(step), ...(watched.length > 0 && { watched }) };
    const hadSome = this.locked.has(groupId);
    this.locked.add(groupId);
    const outcome = await this.host.write(groupId, group);
    if (outcome.kind === 'refused' && !hadSome) this.locked.delete(groupId);
    if (outcome.kind !== 'done') return outcome;
    const rows = itemsOf(outcome.replies[0]!);
    keysOfStep(step).forEach((key, i) => {
      const row = rows[i];
      this.host.found(groupId, key, row?.kind === 'bulk' ? row.bytes : undefined);
    });
    this.held.set(groupId, joined(this.held.get(groupId), lock));
    return undefined;
  }

  private letGo(groupId: number): void {
    this.held.delete(groupId);
    if (!this.locked.has(groupId)) return;
    this.locked.delete(groupId);
    void this.host.write(groupId, stepGroup(releaseStep(this.unit)));
  }
}

function isBusy(failure: Failure): boolean {
  return failure.kind === 'refused' && failure.why === 'busy';
}

function itemsOf(reply: Reply): readonly Reply[] {
  return reply.kind === 'array' ? reply.items : [];
}
