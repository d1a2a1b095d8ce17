/**
 * Sends reports about this node's replicas to PM: at intervals, and soon after a leadership moved. A lost report does no harm, as each contains
 * everything.
 */
import type { Mismatch } from '../../cluster/consistency.js';
import type { NodeReport, ReplicaReport } from '../../cluster/topology.js';
import type { Env, Timer } from '../../runtime/env.js';
import { textOf } from '../../slot/model/position.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { NodeSlot } from '../node-slot.js';
import type { RestlessSlots } from '../replicas/active-replicas.js';
import type { Replicas } from '../replicas/replicas.js';
import { reportedConfiguration } from '../topology/members.js';
import type { HealthMonitor } from './health-monitor.js';
import { type SlotSize, SlotSizes } from './slot-sizes.js';

export interface ReporterHost {
  readonly replicas: Pick<Replicas, 'all' | 'slotCount' | 'newRestless' | 'lostMembers'>;
  readonly engine: Engine;
  mismatches?(): readonly Mismatch[];
  facts(): Omit<NodeReport, 'replicas' | 'damaged' | 'health'>;
  health(): Pick<HealthMonitor, 'sample' | 'report'>;
  send(report: NodeReport): void;
}

/** Time from a change of leadership to the report. Leaderships move in bursts, and one report covers them all. */
const SOON_MS = 20;

export class Reporter {
  private timer: Timer | undefined;
  private due = false;
  /** The replicas as last reported; undefined: one of them has changed in a way that PM waits for. */
  private reported: NodeReport['replicas'] | undefined;
  private readonly sizes: SlotSizes;
  private readonly restless: RestlessSlots;
  /** The last report of each replica: it holds while the replica sleeps. */
  private readonly reports = new WeakMap<NodeSlot, ReplicaReport>();
  private closed = false;

  constructor(
    private readonly env: Env,
    private readonly intervalMs: number,
    private readonly host: ReporterHost,
  ) {
    this.restless = host.replicas.newRestless();
    this.sizes = new SlotSizes(env, host.replicas, host.engine, (slot) => this.restless.keep(slot));
  }

  start(): void {
    this.sizes.start();
    this.reportLater();
  }

  private reportLater(): void {
    this.timer = this.env.after(this.intervalMs, () => {
      this.host.health().sample();
      this.report();
      this.reportLater();
    });
  }

  /** Called when a replica has changed. */
  soon(): void {
    this.reported = undefined;
    this.sendSoon();
  }

  /** Called with each new topology. Most topologies concern no replica here, so the last list of replicas is reused. */
  epochChanged(): void {
    this.sendSoon();
  }

  report(): void {
    this.reported = undefined;
    this.send();
  }

  private sendSoon(): void {
    if (this.due) return;
    this.due = true;
    this.env.after(SOON_MS, () => {
      this.due = false;
      this.send();
    });
  }

  private send(): void {
    if (this.closed) return;
    const { replicas } = this.host;
    if (this.reported?.length !== replicas.slotCount) this.reported = this.replicaReports();
    const mismatches = this.host.mismatches?.() ?? [];
    const facts = { ...this.host.facts(), ...(mismatches.length > 0 && { mismatches }) };
    const [damaged, health] = [replicas.lostMembers(), this.host.health().report()];
    this.host.send({ ...facts, damaged, health, replicas: this.reported });
  }

  private replicaReports(): readonly ReplicaReport[] {
    for (const slot of this.restless.take()) this.reports.delete(slot);
    return [...this.host.replicas.all].map((slot) => this.reports.get(slot) ?? this.newReport(slot));
  }

  private newReport(slot: NodeSlot): ReplicaReport {
    const report = reportOf(slot, this.sizes.of(slot));
    this.reports.set(slot, report);
    return report;
  }

  close(): void {
    this.closed = true;
    this.sizes.close();
    this.timer?.cancel();
  }
}

// A node's report to PM about one of its replicas.

function reportOf(slot: NodeSlot, { bytes, cutAt }: SlotSize): ReplicaReport {
  const { role, term, lastIndex, commitIndex, appliedIndex, configuration } = slot.status;
  const isVoter = [...configuration.voters, ...configuration.votersOutgoing].includes(
    slot.descriptor.memberId,
  );
  return {
    groupId: slot.descriptor.groupId,
    role: reportedRole(role, isVoter),
    leaderNodeId: slot.leaderNodeId,
    term,
    lastIndex,
    lastTerm: slot.raft.lastTerm,
    commitIndex,
    appliedIndex,
    keys: slot.state.keys,
    keysOf: keysOf(slot),
    ...(bytes !== undefined && { bytes }),
    ...(role === 'leader' && cutAt !== undefined && { cutAt }),
    configuration: reportedConfiguration(configuration),
  };
}

/** A leader that has lost its vote leads until it has handed over. Any other member without a vote is reported as a learner. */
function reportedRole(role: NodeSlot['status']['role'], isVoter: boolean): ReplicaReport['role'] {
  if (role === 'leader') return role;
  if (!isVoter) return 'learner';
  return role === 'preCandidate' ? 'candidate' : role;
}

/** The keys that the replica has, as an interval; empty while another slot is being merged into it. */
function keysOf({ state: { own, order } }: NodeSlot): string {
  if (own.mergeSource !== undefined) return '';
  return textOf(own.all ?? order.whole);
}
