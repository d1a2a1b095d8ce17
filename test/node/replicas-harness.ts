/** A node's `Replicas` on a virtual clock, an in-memory engine and a binlog that the test controls. */
import assert from 'node:assert/strict';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { GroupInfo } from '../../src/cluster/topology.js';
import type { CorruptionLog } from '../../src/node/replicas/corrupt-replicas.js';
import { Replicas } from '../../src/node/replicas/replicas.js';
import { RetiredLogs } from '../../src/node/replicas/retired-logs.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import type { MemberId } from '../../src/raft/message.js';
import type { Reply } from '../../src/resp/reply.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { Checkpointer } from '../../src/slot/checkpoint/checkpointer.js';
import { RangeMappedEngine } from '../../src/slot/engine/range-mapped-engine.js';
import { RaftScheduler } from '../../src/slot/raft-scheduler.js';
import { SharedPool } from '../../src/slot/state/pool/shared-pool.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { SimFiles } from '../sim/sim-files.js';
import { ManualBinlog, noSnapshots, SETTINGS } from '../slot/group-harness.js';
import { CHECKPOINT } from '../slot/state-harness.js';

export class ReplicasHarness {
  readonly clock = new VirtualClock();
  readonly env = this.clock.env(1).env;
  /** Binlog operations and sent Raft messages, in order. */
  readonly events: string[] = [];
  /** Leaders that sent a message to a member that is not on this node. */
  readonly heard: string[] = [];
  readonly binlog = new ManualBinlog((what) => void this.events.push(what));
  readonly engine = new RangeMappedEngine(new MemoryEngine());
  readonly checkpointer = new Checkpointer(this.env, this.engine, CHECKPOINT, 0, fail);
  readonly scheduler = new RaftScheduler<Reply>(this.env, this.binlog, 10, fail, () => {});
  readonly replicas: Replicas;
  private epoch = 0;

  constructor(corruptionLog?: CorruptionLog) {
    this.replicas = new Replicas({
      env: this.env,
      engine: this.engine,
      binlog: this.binlog,
      retiredLogs: new RetiredLogs({ env: this.env, files: new SimFiles() }, this.binlog),
      scheduler: this.scheduler,
      checkpointer: this.checkpointer,
      stateMachineFor: () => stateMachine,
      settings: SETTINGS,
      pool: new SharedPool(SETTINGS),
      snapshots: noSnapshots(),
      sendRaftMessage: (to, groupId, message) =>
        void this.events.push(`${this.destination(to, groupId)}: ${message.kind}`),
      onLeaderDiscovered: (_groupId, { nodeId, term }) => void this.heard.push(`${nodeId} leads in ${term}`),
      statusChanged: () => {},
      isDown: () => false,
      announceBusy: () => {},
      initialIntervalOf: () => undefined,
      featureLevel: () => FEATURE_LEVEL,
      wakeClient: () => true,
      digestDue: () => {},
      distTxns: () => {
        throw new Error('unexpected cross-slot transaction');
      },
      entryApplied: () => {},
      channels: () => ({ publishNotices: () => {}, invalidateKeys: () => {}, needsKeyEvents: false }),
      ...(corruptionLog && { corruptionLog }),
      fatal: fail,
    });
    this.scheduler.start();
  }

  /** The member ids of the node's replicas. */
  get here(): MemberId[] {
    return [...this.replicas.all].map(({ descriptor }) => descriptor.memberId);
  }

  /** Returns the next topology, which has one table with these groups. */
  view(...groups: readonly GroupInfo[]): TopologyView {
    const table = {
      tableId: 4,
      name: 't',
      slots: groups.length,
      replicas: 3,
      mode: 'quorum' as const,
      groups,
    };
    return new TopologyView({ clusterId: 'c', epoch: ++this.epoch, nodes: [], tables: [table] });
  }

  /** Describes the destination of a message in `events`. */
  protected destination(to: number, _groupId: number): string {
    return `to ${to}`;
  }
}

export function fail(reason: unknown): void {
  assert.fail(String(reason));
}
