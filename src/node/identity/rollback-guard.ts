/**
 * Restricts the votes of all replicas on a node whose data directory may have been rolled back to an earlier
 * state, for example from a disk snapshot (`node/identity/run-history.ts`). Such a node may have forgotten
 * votes and acknowledged log entries, so it could help to elect a leader that lacks committed writes. Its
 * replicas therefore vote only when all other replicas are up, until each has caught up with a leader
 * (`raft/vote-guard.ts`).
 *
 * `rolled-back.json` exists while the restriction is active, so a restart does not lift it. An operator who
 * accepts the risk can delete that file.
 */
import type { Env } from '../../runtime/env.js';
import { catchCorruption } from '../../storage/corruption.js';
import type { Files } from '../../storage/files.js';
import type { NodeSlot } from '../node-slot.js';
import { readJson, writeJson } from './json-files.js';

export const ROLLED_BACK_FILE = 'rolled-back.json';

type Replica = Pick<NodeSlot, 'raft' | 'leaderNodeId'>;

const CATCHING_UP_WARNING =
  'may have had its disk rolled back to an earlier state; until its replicas have caught up, they vote only when all other replicas are up';
const DETECTED_LATE_WARNING =
  'had its disk rolled back to an earlier state and may have voted before the rollback was detected, so acknowledged writes may have been lost. ' +
  'Check your data, then restart the node to clear this warning';

export class RollbackGuard {
  /** The node's replicas. Set when `Replicas` is created. */
  replicas: { readonly all: Iterable<Replica> } = { all: [] };
  /**
   * True if a replica already knew a leader when the rollback was detected, and so may have voted without the
   * restriction.
   */
  private wasDetectedLate = false;
  private writing: Promise<void> = Promise.resolve();

  private constructor(
    private readonly files: Files,
    private readonly env: Pick<Env, 'log'>,
    private isActive: boolean,
  ) {}

  static async read(files: Files, env: Pick<Env, 'log'>): Promise<RollbackGuard> {
    const advice = 'no action is needed, because the file only marks a rollback';
    const stored = await readJson<{ readonly evidence: string }>(files, ROLLED_BACK_FILE, advice).catch(
      (error) => ({
        evidence: catchCorruption(error).message,
      }),
    );
    if (stored !== undefined) env.log.warn(`this node ${CATCHING_UP_WARNING}`, stored);
    return new RollbackGuard(files, env, stored !== undefined);
  }

  /** The warning for `talus status`, phrased to follow the node's name. Empty if there is no warning. */
  get warning(): string {
    if (this.wasDetectedLate) return DETECTED_LATE_WARNING;
    return this.isActive ? CATCHING_UP_WARNING : '';
  }

  /** Activates the restriction immediately. Resolves when it has been persisted. */
  activate(evidence: string): Promise<void> {
    const replicas = [...this.replicas.all];
    this.wasDetectedLate ||= !this.isActive && replicas.some(({ leaderNodeId }) => leaderNodeId !== 0);
    this.isActive = true;
    for (const replica of replicas) replica.raft.guardVote();
    this.env.log.error(`this node ${this.warning}`, { evidence });
    return this.write(() => writeJson(this.files, ROLLED_BACK_FILE, { evidence }));
  }

  /**
   * Must be called for every replica that is opened or created, because even a new replica may belong to a
   * group that this node has forgotten.
   */
  onReplicaOpened(replica: Replica): void {
    if (this.isActive) replica.raft.guardVote();
  }

  /**
   * Lifts the restriction if all replicas have caught up. Call it only while the node has the current
   * topology.
   */
  async releaseIfCaughtUp(): Promise<void> {
    if (!this.isActive || [...this.replicas.all].some(({ raft }) => raft.isVoteGuarded)) return;
    this.isActive = false;
    this.env.log.info('all replicas have caught up after the rollback');
    await this.write(() => this.files.remove(ROLLED_BACK_FILE));
  }

  private write(work: () => Promise<void>): Promise<void> {
    this.writing = this.writing
      .then(work)
      .catch((reason) => this.env.log.warn(`failed to update ${ROLLED_BACK_FILE}`, { why: String(reason) }));
    return this.writing;
  }
}
