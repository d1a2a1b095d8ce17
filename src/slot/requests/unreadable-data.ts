/**
 * How a running replica deals with data that it cannot read. Requests for that data are sent to another replica, or
 * fail if there is none. All other requests are served as usual.
 *
 * A logged write must be applied, so writes to keys that are known to be unreadable are kept out of the log.
 */
import { membersOf } from '../../raft/membership.js';
import type { Raft } from '../../raft/raft.js';
import type { Env } from '../../runtime/env.js';
import { isCorruption } from '../../storage/corruption.js';
import type { Engine } from '../../storage/engine/engine.js';
import { readFirstRows } from '../../storage/engine/rows.js';
import { fromKeyName, parseRecordKey, toKeyName } from '../model/key-encoding.js';
import { generationOfPageKey, generationRange, PAGE_AREA } from '../model/page-keys.js';
import { keysOfBody, type RequestBody } from '../model/request-body.js';
import { isIndexBlock } from '../model/secondary-index.js';
import type { StateMachine } from '../model/state-machine.js';
import type { Generation } from '../model/value-body.js';
import { generationOf } from '../state/pool/cached-record.js';
import type { SlotState } from '../state/slot-state.js';
import type { RejectionReason } from './request.js';

const APPLY_RETRY_MS = 1000;

/** The members of `Slot` that are used here. */
interface ReadingSlot {
  readonly env: Pick<Env, 'after'>;
  readonly disks: { readonly engine: Engine };
  readonly raft: Raft;
  readonly logRetention: { retainsUpTo(index: number): boolean };
  readonly state: SlotState;
  readonly stateMachine: Pick<StateMachine<unknown>, 'keys' | 'isBlind' | 'undeclaredKeys'>;
  report(event: { readonly kind: 'unreadable'; readonly error: Error }): void;
  fatal(error: unknown): void;
}

export class UnreadableData {
  /**
   * The last entry in which a write was skipped. The log does not record that, so no further entry is applied until
   * a checkpoint keeps this one from being replayed.
   */
  skippedIndex = 0;
  /** The keys whose records are known to be unreadable. */
  private readonly names = new Set<string>();
  /** The names of the generations that are known to have an unreadable page. */
  private readonly generations = new Set<string>();
  /** The keys that had such a generation when their records were last seen. */
  private readonly owners = new Set<string>();

  constructor(private readonly slot: ReadingSlot) {}

  /** True if no other replica has the slot's data. A learner may still be waiting for it. */
  get isOnlyCopy(): boolean {
    const { voters, votersOutgoing } = this.slot.raft.status.configuration;
    return voters.length === 1 && votersOutgoing.length === 0;
  }

  /** True if no other replica applies the log, and could diverge from this one. */
  get maySkipWrites(): boolean {
    const { status, peers } = this.slot.raft;
    const { voters } = status.configuration;
    // A learner that needs a snapshot cannot get one before the corrupt key has been replaced.
    const needsSnapshot = (member: number): boolean =>
      !this.slot.logRetention.retainsUpTo(1) && peers.some(({ id, match }) => id === member && match === 0);
    return (
      this.isOnlyCopy &&
      membersOf(status.configuration).every((member) => member === voters[0] || needsSnapshot(member))
    );
  }

  get rejection(): RejectionReason {
    return this.isOnlyCopy ? 'corrupt' : 'notLeader';
  }

  /** Handles the failure of any read that the replica can do without. Errors other than corruption are fatal. */
  readonly onReadFailed = (error: unknown): void => {
    if (isCorruption(error)) this.slot.report({ kind: 'unreadable', error });
    else this.slot.fatal(error);
  };

  /**
   * Gives up an only copy that cannot apply an entry. Any other replica stays, because its group may need its vote in
   * order to replace it. Raft limits the entries that it accepts in the meantime.
   */
  onApplyFailed(corruption: Error, retry: () => void): void {
    if (this.isOnlyCopy) this.slot.fatal(corruption);
    else this.slot.env.after(APPLY_RETRY_MS, retry);
  }

  addRow(row: Buffer): void {
    if (row.readUInt16BE(4) < PAGE_AREA) this.names.add(toKeyName(parseRecordKey(row).key));
    else if (!isIndexBlock(row)) this.generations.add(generationOfPageKey(row).name);
  }

  /** A page does not name its key, so that is learned from the requests that fail, while their records are cached. */
  onRequestFailed(body: RequestBody): void {
    for (const key of keysOfBody(body, this.slot.stateMachine)) this.updateOwner(toKeyName(key));
  }

  clear(): void {
    this.names.clear();
    this.generations.clear();
    this.owners.clear();
  }

  /** Returns true if some part of the key has been found unreadable. */
  readonly has = (name: string): boolean => this.names.has(name) || this.lacksPage(name);

  /** Rejects if the slot could not survive an internal command that reads these keys in full. */
  async requireReadable(keys: readonly Buffer[]): Promise<void> {
    if (!this.isOnlyCopy) return;
    const { state, disks } = this.slot;
    await state.load(keys);
    for (const key of keys) {
      const generation = this.cachedGeneration(toKeyName(key));
      if (generation === undefined) continue;
      const pages = generationRange(state.stateId, generation);
      await readFirstRows(disks.engine, pages, Number.POSITIVE_INFINITY, () => undefined);
    }
  }

  /**
   * Returns true if the write may need the value of an unreadable key. Even a blind write needs it unless the key is a
   * short string, so it is let through only in the form that can be skipped.
   */
  blocksWrite(body: RequestBody): boolean {
    if (this.names.size + this.generations.size === 0 || !this.isOnlyCopy) return false;
    const { stateMachine } = this.slot;
    if (body.kind === 'step')
      return body.command.kind === 'lock' && keysOfBody(body, stateMachine).some(this.isUnreadable);
    return body.commands.some((argv) => {
      const keys = stateMachine.keys(argv);
      if (body.kind !== 'pipelined' || keys.length > 1 || stateMachine.undeclaredKeys?.(argv) !== undefined)
        return keys.some(this.isUnreadable);
      // The command can be skipped, and may not need the bad page of a large value.
      return !stateMachine.isBlind?.(argv) && keys.some(this.lacksRecord);
    });
  }

  private readonly isUnreadable = (key: Buffer): boolean =>
    this.lacksRecord(key) || this.lacksPage(toKeyName(key));

  private lacksPage(name: string): boolean {
    if (this.generations.size === 0) return false;
    this.updateOwner(name);
    if (!this.owners.has(name)) return false;
    // The key may have been replaced and evicted since.
    this.slot.state.load([fromKeyName(name)]).then(
      () => this.updateOwner(name),
      () => {},
    );
    return true;
  }

  private updateOwner(name: string): void {
    if (this.generations.has(this.cachedGeneration(name)?.name ?? '')) this.owners.add(name);
    else if (this.slot.state.findHead(name) !== undefined) this.owners.delete(name);
  }

  private cachedGeneration(name: string): Generation | undefined {
    const cached = this.slot.state.findHead(name);
    return typeof cached === 'object' ? generationOf(cached.record) : undefined;
  }

  private readonly lacksRecord = (key: Buffer): boolean => {
    const { state } = this.slot;
    const name = toKeyName(key);
    if (!this.names.has(name) || state.find(name) !== undefined) return false;
    // The key may have been replaced and evicted since.
    state.load([key]).then(
      () => this.names.delete(name),
      () => {},
    );
    return true;
  };
}
