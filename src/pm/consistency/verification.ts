/**
 * Runs the replica consistency check over entire tables, for `talus verify`. Each slot (shard) is checked in
 * a pass: one scan over its data, in which the slot's leader compares the replicas step by step. A `Pass`
 * holds the cursor and the results so far, so any leader can resume it. This class runs in the placement
 * manager (PM). It finds the leaders, asks them to continue each pass until it is done, and aggregates the
 * progress.
 *
 * A finished pass is valid only for the key range that the slot had during the pass. After a split or merge,
 * the resulting slots are checked again from the beginning.
 */
import { NEW_PASS, type Pass, type PassRequest } from '../../cluster/consistency.js';
import { desiredNodeIds } from '../../cluster/group-members.js';
import type { GroupInfo, NodeInfo, TableInfo } from '../../cluster/topology.js';
import type { VerifyProblem, VerifyResponse } from '../../rpc/admin/verify-wire.js';
import { type Env, every, pause } from '../../runtime/env.js';
import { formatInterval } from '../../slot/model/position.js';
import { intervalOf, slotOfGroup } from '../../slot/model/table-layout.js';
import { PmError } from '../errors.js';
import type { State } from '../model.js';
import { describeMismatch, nodeNames } from './mismatches.js';

export interface VerificationDeps {
  readonly env: Env;
  state(): State;
  leaderOf(groupId: number): number | undefined;
  /** Continues a pass on the given node. Rejects if the node cannot check the slot now. */
  continuePass(node: NodeInfo, request: PassRequest): Promise<Pass>;
  report(progress: VerifyResponse): void;
  isCancelled(): boolean;
}

const CONCURRENT_SLOTS_MAX = 4;
const REPORT_INTERVAL_MS = 250;
const RETRY_MS = 200;
/** A slot that makes no progress for this long is reported as unchecked. */
const STALLED_MS_MAX = 30_000;

/** A slot to check: its Raft group id, and its key range as text (`keysOf`). */
type Target = Omit<PassRequest, 'pass'>;

interface SlotLocation {
  readonly table: TableInfo;
  readonly slot: number;
  readonly group: GroupInfo;
}

export class Verification {
  /** The key range that each finished group had when it was checked, keyed by group id. */
  private readonly finished = new Map<number, string>();
  private readonly totals = { slots: 0, slotsDone: 0, slotsUnreplicated: 0, rows: 0, bytes: 0 };
  private readonly problems: VerifyProblem[] = [];

  /** An empty `tableName` selects all tables, including the one that holds PM's metadata. */
  constructor(
    private readonly deps: VerificationDeps,
    private readonly tableName: string,
  ) {}

  /** Runs the check. Rejects with a `PmError` if the table does not exist. */
  async run(): Promise<void> {
    const { deps, totals } = this;
    const timer = every(deps.env, REPORT_INTERVAL_MS, () => this.report(false));
    try {
      for (
        let pending = this.remaining();
        pending.length > 0 && !deps.isCancelled();
        pending = this.remaining()
      ) {
        totals.slots = totals.slotsDone + pending.length;
        // The workers share one iterator, so each slot is checked once.
        const targets = pending.values();
        const work = async (): Promise<void> => {
          for (const target of targets) await this.verifySlot(target);
        };
        await Promise.all(Array.from({ length: CONCURRENT_SLOTS_MAX }, work));
      }
    } finally {
      timer.cancel();
    }
    totals.slots = totals.slotsDone;
    this.report(true);
  }

  private report(done: boolean): void {
    this.deps.report({ ...this.totals, problems: this.problems.splice(0), done });
  }

  private get tables(): readonly TableInfo[] {
    return this.deps.state().tables.filter(({ name }) => this.tableName === '' || name === this.tableName);
  }

  private remaining(): readonly Target[] {
    const { tables, tableName } = this;
    if (tables.length === 0 && tableName !== '')
      throw new PmError('NOT_FOUND', `table ${JSON.stringify(tableName)} does not exist`);
    return tables
      .flatMap((table) =>
        table.groups.map(({ groupId }, slot) => ({
          groupId,
          keysOf: formatInterval(intervalOf(table, slot)),
        })),
      )
      .filter(({ groupId, keysOf }) => this.finished.get(groupId) !== keysOf);
  }

  /**
   * Finds the target's table and slot number. Returns undefined if the slot has since been split, merged or
   * dropped.
   */
  private locate({ groupId, keysOf }: Target): SlotLocation | undefined {
    for (const table of this.tables) {
      const slot = slotOfGroup(table, groupId);
      if (slot !== undefined && formatInterval(intervalOf(table, slot)) === keysOf)
        return { table, slot, group: table.groups[slot]! };
    }
    return undefined;
  }

  private async verifySlot(target: Target): Promise<void> {
    const { deps, totals } = this;
    let pass = NEW_PASS;
    let progressMs = deps.env.monotonicMs();
    for (
      let location = this.locate(target);
      location !== undefined && !deps.isCancelled();
      location = this.locate(target)
    ) {
      const isUnreplicated = desiredNodeIds(location.group).length === 1;
      if (isUnreplicated || pass.isDone || deps.env.monotonicMs() - progressMs > STALLED_MS_MAX) {
        if (isUnreplicated) totals.slotsUnreplicated++;
        else this.noteUnchecked(location, pass);
        this.finished.set(target.groupId, target.keysOf);
        totals.slotsDone++;
        return;
      }
      const next = await this.continueAtLeader(location.group, { ...target, pass });
      if (next === undefined) {
        await pause(deps.env, RETRY_MS);
        continue;
      }
      totals.rows += next.rows - pass.rows;
      totals.bytes += next.bytes - pass.bytes;
      const { mismatch } = next;
      if (mismatch !== null && JSON.stringify(mismatch) !== JSON.stringify(pass.mismatch)) {
        const kind = mismatch.hasMajority ? 'diverged' : 'no-majority';
        this.addProblem(location, kind, mismatch.nodeIds, describeMismatch(deps.state().nodes, mismatch));
      }
      pass = next;
      progressMs = deps.env.monotonicMs();
    }
  }

  /** Tries the reported leader first, and then the other members, because reports lag behind elections. */
  private async continueAtLeader(group: GroupInfo, request: PassRequest): Promise<Pass | undefined> {
    for (const id of new Set([this.deps.leaderOf(group.groupId), ...desiredNodeIds(group)])) {
      const node = this.deps.state().nodes.find(({ nodeId }) => nodeId === id);
      const pass = node && (await this.deps.continuePass(node, request).catch(() => undefined));
      if (pass !== undefined) return pass;
    }
    return undefined;
  }

  private noteUnchecked(location: SlotLocation, { isDone, checkedNodeIds, mismatch }: Pass): void {
    const desired = desiredNodeIds(location.group);
    if (!isDone) {
      const text = `the check made no progress for ${STALLED_MS_MAX / 1000} s; the slot has no leader, or PM cannot reach the leader`;
      return this.addProblem(location, 'unchecked', desired, text);
    }
    const missing = desired.filter((id) => !checkedNodeIds.includes(id) && !mismatch?.nodeIds.includes(id));
    const names = nodeNames(this.deps.state().nodes, missing);
    if (missing.length > 0)
      this.addProblem(
        location,
        'unchecked',
        missing,
        `not checked on ${names}: the replica is down, lagging or being rebuilt`,
      );
  }

  private addProblem(
    { table, slot }: SlotLocation,
    kind: VerifyProblem['kind'],
    nodeIds: readonly number[],
    text: string,
  ): void {
    this.problems.push({ kind, table: table.name, slot, nodeIds, text });
  }
}
