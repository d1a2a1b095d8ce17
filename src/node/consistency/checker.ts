/**
 * The replica consistency check. It detects replicas whose data has silently diverged, for any reason, and
 * has them rebuilt.
 *
 * A *pass* checks one slot (a shard, replicated by one Raft group) in a series of *steps*. In each step, the
 * leader appends a log entry that specifies a small range of rows, which are the key-value pairs in the
 * storage engine. Every replica computes the digest of that range as of the entry
 * (`node/consistency/digest.ts`). The leader collects the digests in a *round* and compares them
 * (`node/consistency/verdict.ts`). It sends the record of a mismatch, called a *finding*, to all voters, and
 * an outvoted replica then quarantines itself. Passes run in the background (`node/consistency/schedule.ts`)
 * and on demand for `talus verify`.
 *
 * Limitations: if a majority holds the same wrong data, that data wins. Learners are not compared until they
 * become voters.
 */

import type { Mismatch, Pass, PassRequest } from '../../cluster/consistency.js';
import type { MemberId } from '../../raft/message.js';
import type { NodeId, StreamKind } from '../../rpc/transport/transport.js';
import { formatInterval } from '../../slot/model/position.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import type { NodeSlot } from '../node-slot.js';
import { AppliedProbe } from './applied-probe.js';
import type { CheckerDeps } from './deps.js';
import type { RangeDigest } from './digest.js';
import { Findings, toMismatch } from './findings.js';
import { CheckHistory } from './history.js';
import { LocalDigests } from './local-digests.js';
import { type CheckMessage, type DigestReply, decodeCheckMessage, encodeCheckMessage } from './messages.js';
import { Round } from './round.js';
import { Schedule } from './schedule.js';
import { compareDigests, type Finding } from './verdict.js';

/**
 * How many times a step is retried for a replica that skipped it. After that, the pass continues without the
 * replica.
 */
const RETRIES_MAX = 20;
/** How long one `talus verify` request keeps running steps before it reports its progress. */
const REQUEST_MS = 500;
const ABSENT: DigestReply = { kind: 'absent' };

export class ConsistencyChecker {
  readonly digests: LocalDigests;
  /** Counts the passes that this node has completed as a leader, and the mismatches that it has found. */
  readonly stats = { passes: 0, mismatches: 0 };
  private readonly findings: Findings;
  private readonly history: CheckHistory;
  private readonly schedule: Schedule;
  private readonly probe = new AppliedProbe((to, request) => this.send(nodeIdOf(to), 'request', request));
  /** The step in progress, by group id. */
  private readonly rounds = new Map<number, Round>();

  constructor(private readonly deps: CheckerDeps) {
    this.history = new CheckHistory(deps);
    this.digests = new LocalDigests(deps, this.history);
    this.findings = new Findings(deps);
    this.schedule = new Schedule(deps, this.history, (slot, pass, bytes) => this.step(slot, pass, bytes));
  }

  /** The mismatches in this node's slots that no later clean pass has cleared. */
  get mismatches(): readonly Mismatch[] {
    return this.findings.mismatches;
  }

  /** See `AppliedProbe.poll`. */
  haveFollowersApplied(slot: NodeSlot): boolean {
    return this.probe.poll(slot);
  }

  start(): void {
    void this.history.load().then(() => this.schedule.scheduleScan());
  }

  close(): Promise<void> {
    this.schedule.close();
    for (const round of this.rounds.values()) round.end();
    return this.history.close();
  }

  /**
   * Continues a pass without rate limiting, for `talus verify`. `keysOf` is the key range that the caller
   * expects the slot to have, so a split or merge ends the pass. Returns undefined if this node cannot check
   * the slot right now.
   */
  async continuePass({ groupId, keysOf, pass }: PassRequest): Promise<Pass | undefined> {
    const { env, replicas } = this.deps;
    const slot = replicas.get(groupId);
    if (slot === undefined) return undefined;
    const { ownership: ownRecords, order } = slot.state;
    const untilMs = env.monotonicMs() + REQUEST_MS;
    let latest: Pass | undefined;
    while (
      !latest?.isDone &&
      env.monotonicMs() < untilMs &&
      formatInterval(ownRecords.currentInterval ?? order.tableInterval) === keysOf
    ) {
      const next = await this.step(slot, latest ?? pass, this.schedule.stepBytes());
      if (next === undefined) break;
      latest = next;
    }
    return latest;
  }

  onMessage(from: NodeId, bytes: Buffer): void {
    const message = decodeCheckMessage(bytes);
    const { groupId, index, term } = message;
    const slot = this.deps.replicas.get(groupId);
    if (message.kind === 'digestRequest') {
      const { memberId } = message;
      const sendReply = (result: DigestReply): void =>
        void this.send(from, 'reply', { kind: 'digestReply', groupId, index, term, memberId, result });
      if (slot?.descriptor.memberId !== memberId || this.findings.isQuarantined(slot)) sendReply(ABSENT);
      else this.digests.request(slot, message, sendReply);
    } else if (message.kind === 'digestReply') {
      if (slot && message.result.kind !== 'absent') this.probe.onReply(slot, message.memberId, index);
      const round = this.rounds.get(groupId);
      if (round?.entry.index === index && round.entry.term === term)
        round.add(message.memberId, message.result);
    } else if (slot?.raft.term === term) {
      // A deposed leader must not quarantine this replica, which the new leader may need for its quorum.
      if (message.kind === 'finding') this.findings.add(slot, message.finding);
      else this.findings.clear(slot, index);
    } else if (slot && message.kind === 'finding') this.findings.update(slot, message.finding);
  }

  /**
   * Runs one step of a pass: proposes a digest entry that starts at the pass's cursor, collects the digests
   * of this replica and the other voters, and compares them. If a required replica skipped the digest, the
   * pass is returned without advancing, so that the step is repeated. Returns undefined if this node cannot
   * check the slot right now.
   */
  private async step(slot: NodeSlot, pass: Pass, bytes: number): Promise<Pass | undefined> {
    const { groupId, memberId } = slot.descriptor;
    while (this.rounds.has(groupId)) await this.rounds.get(groupId)!.ended;
    if (!this.canCheck(slot)) return undefined;
    const from = { row: pass.row, page: pass.page };
    if (!slot.serving.proposals.proposeInternal({ kind: 'digest', from, bytes })) return undefined;
    slot.raft.flushAppends();
    slot.wake();
    const round = this.startRound(slot, pass);
    let ownDigest: RangeDigest | undefined;
    this.digests.request(slot, round.entry, (result) => {
      if (result.kind === 'digest') ownDigest = result;
      round.add(memberId, result);
    });
    await round.ended;
    this.rounds.delete(groupId);
    if (!this.canCheck(slot) || slot.raft.term !== round.entry.term) return undefined;
    if (round.shouldRetry && pass.retries < RETRIES_MAX) return { ...pass, retries: pass.retries + 1 };
    return round.hashes.has(memberId) ? this.concludeStep(slot, pass, round, ownDigest) : undefined;
  }

  /**
   * Returns whether the slot can be checked now. A slot is not checked in a joint configuration, or during a
   * split or merge, which needs every replica.
   */
  private canCheck(slot: NodeSlot): boolean {
    if (this.deps.node.stopping) return false;
    if (slot.isClosed || !slot.isLeaderUpToDate || this.findings.isQuarantined(slot)) return false;
    const { voters, votersOutgoing } = slot.status.configuration;
    const isStable = votersOutgoing.length === 0 && !slot.splitMerge.isBusy && !slot.splitMerge.blocksWrites;
    return isStable && voters.includes(slot.descriptor.memberId);
  }

  /**
   * Requests the other voters' digests for the entry that was just proposed. The round waits for all voters
   * in the first step of a pass, and later only for those that have taken part in every step.
   */
  private startRound(slot: NodeSlot, { startIndex, checkedNodeIds }: Pass): Round {
    const { env, node } = this.deps;
    const { groupId, memberId: self } = slot.descriptor;
    const { lastIndex: index, term, configuration } = slot.status;
    const { voters } = configuration;
    const awaited = voters.filter(
      (member) => startIndex === 0 || member === self || checkedNodeIds.includes(nodeIdOf(member)),
    );
    const round = new Round(env, node.settings.router.requestTimeoutMs, { index, term }, voters, awaited);
    this.rounds.set(groupId, round);
    for (const memberId of voters.filter((member) => member !== self)) {
      const nodeId = nodeIdOf(memberId);
      const request = { kind: 'digestRequest', groupId, index, term, memberId } as const;
      if (!node.isReachable(nodeId) || !this.send(nodeId, 'request', request)) round.add(memberId, ABSENT);
    }
    return round;
  }

  /**
   * Acts on the digests of a round and advances the pass. `ownDigest` is undefined if the leader could not
   * read its own rows.
   */
  private concludeStep(
    slot: NodeSlot,
    previous: Pass,
    round: Round,
    ownDigest: RangeDigest | undefined,
  ): Pass {
    const { voters } = slot.status.configuration;
    const { entry, hashes } = round;
    const verdict = compareDigests({ index: entry.index, voters, hashes }, this.findings.get(slot));
    let { mismatch } = previous;
    // A diverged slot may differ in every range, so a repeated mismatch without a majority is logged and
    // counted only once per pass.
    if (verdict.kind === 'mismatch' && (verdict.finding.hasMajority || mismatch?.hasMajority !== false)) {
      this.logMismatch(slot, verdict.finding, previous, round);
      if (mismatch?.hasMajority !== false) mismatch = toMismatch(slot, verdict.finding);
    }
    if (verdict.kind !== 'equal') {
      this.broadcast(slot, verdict.finding.index, { kind: 'finding', finding: verdict.finding });
      this.findings.add(slot, verdict.finding);
    }
    // If the leader was outvoted, its range may have ended at the wrong row. Do not advance, so that the next
    // leader repeats the step.
    if (this.findings.isQuarantined(slot)) return { ...previous, mismatch };
    const repliedNodeIds = [...hashes.keys()].map(nodeIdOf);
    const pass: Pass = {
      ...{ ...previous, ...ownDigest?.next, mismatch, retries: 0, isDone: ownDigest?.next === undefined },
      ...{ rows: previous.rows + (ownDigest?.rows ?? 0), bytes: previous.bytes + (ownDigest?.bytes ?? 0) },
      startIndex: previous.startIndex || entry.index,
      checkedNodeIds: repliedNodeIds.filter(
        (id) => previous.startIndex === 0 || previous.checkedNodeIds.includes(id),
      ),
    };
    if (pass.isDone) this.finishPass(slot, pass);
    return pass;
  }

  private finishPass(slot: NodeSlot, pass: Pass): void {
    this.stats.passes++;
    const { voters } = slot.status.configuration;
    const isComplete = voters.every((member) => pass.checkedNodeIds.includes(nodeIdOf(member)));
    const isClean = isComplete && pass.mismatch === null;
    this.schedule.passFinished(slot, pass, isClean);
    if (!isClean) return;
    this.broadcast(slot, pass.startIndex, { kind: 'clean' });
    this.findings.clear(slot, pass.startIndex);
  }

  private logMismatch(slot: NodeSlot, finding: Finding, { row, page }: Pass, { results }: Round): void {
    this.stats.mismatches++;
    const { groupId, tableId } = slot.descriptor;
    const digests = [...results].map(([member, result]: readonly [MemberId, DigestReply]) => ({
      nodeId: nodeIdOf(member),
      digest:
        result.kind === 'digest' ? result.hash : result.kind === 'unreadable' ? result.reason : result.kind,
    }));
    const { index, nodeIds } = finding;
    // The first bytes locate the range in a hash-partitioned table. The rest of the row key is user data,
    // which must not be logged.
    const from = { row: row.toString('hex', 0, 6), page };
    const message = finding.hasMajority
      ? 'replicas have diverged; the minority is quarantined and will be rebuilt'
      : 'replicas have diverged and no majority agrees; no replica will be rebuilt';
    this.deps.env.log.error(message, { groupId, tableId, index, nodeIds, from, digests });
  }

  private broadcast(
    slot: NodeSlot,
    index: number,
    body: { readonly kind: 'clean' } | { readonly kind: 'finding'; readonly finding: Finding },
  ): void {
    const { groupId, memberId: self } = slot.descriptor;
    const { term, configuration } = slot.status;
    for (const member of configuration.voters)
      if (member !== self) this.send(nodeIdOf(member), 'request', { ...body, groupId, term, index });
  }

  private send(to: NodeId, stream: StreamKind, message: CheckMessage): boolean {
    return this.deps.transport.send(to, stream, encodeCheckMessage(message));
  }
}
