/**
 * The cluster of the disk loss simulation. PM is the production code. Nodes are sets of model replicas
 * (`model-replica.ts`) that follow PM's topologies.
 *
 * The main simulator cannot run this scenario, because its checkers treat the loss of a majority as a bug.
 */
import { FEATURE_LEVEL } from '../../../src/cluster/features.js';
import type { NodeReport, ReplicaReport, Topology } from '../../../src/cluster/topology.js';
import { desiredMemberIds, toReportedConfiguration } from '../../../src/node/topology/members.js';
import { TopologyView } from '../../../src/node/topology/topology-view.js';
import type { Manager } from '../../../src/pm/manager.js';
import type { NodeSession } from '../../../src/pm/nodes/registry.js';
import { emptyConfiguration, isVoter, membersOf } from '../../../src/raft/membership.js';
import type { MemberId } from '../../../src/raft/message.js';
import { silentLog } from '../../../src/runtime/env.js';
import { type Random, seededRandom } from '../../../src/runtime/random.js';
import { nodeIdOf, toMemberId } from '../../../src/slot/model/replica-descriptor.js';
import { Scheduler } from '../scheduler.js';
import { SimPlacement } from '../sim-placement.js';
import { ModelReplica, step } from './model-replica.js';

/** The contents of a node's disk. */
export class Disk {
  nodeId = 0;
  clusterId = '';
  view = TopologyView.empty;
  readonly replicas = new Map<number, ModelReplica>();
  /** Groups for which this node has created its initial replica. That happens only once per group. */
  readonly bootstrapped = new Set<number>();

  constructor(readonly key: string) {}
}

export class Machine implements NodeSession {
  isUp = false;
  /** Undefined if the disk is lost. */
  disk: Disk | undefined;

  constructor(
    readonly name: string,
    readonly port: number,
    key: string,
  ) {
    this.disk = new Disk(key);
  }

  get nodeId(): number {
    return this.disk?.nodeId ?? this.lastNodeId;
  }

  lastNodeId = 0;

  sendTopology(topology: Topology): void {
    if (this.disk !== undefined) this.disk.view = new TopologyView(topology);
  }

  sendTransfers(): void {}
  sendNotice(): void {}
  end(): void {}
}

const SECOND_US = 1_000_000;
const STEPS_PER_SECOND = 4;
const SETTLE_US = 30 * SECOND_US;

export class ModelCluster {
  readonly machines: Machine[] = [];
  readonly rng: Random;
  /** Acknowledged writes, by group. */
  readonly acknowledged = new Map<number, Set<string>>();
  /** The acknowledged writes that survived the last disk loss. They must be served at the end. */
  survivingWrites: ReadonlyMap<number, ReadonlySet<string>> = new Map();
  private readonly scheduler: Scheduler;
  private readonly placement: SimPlacement;
  private writes = 0;

  constructor(seed: number) {
    this.rng = seededRandom(seed, 0xd15c5);
    this.scheduler = new Scheduler(seededRandom(seed, 1));
    const settings = {
      nodes: 3,
      by: undefined,
      slots: 1 + this.rng.below(3),
      balanceLeaders: false,
      spreadLeaders: true,
    };
    const replicas = this.rng.below(4) === 0 ? 5 : 3;
    this.placement = new SimPlacement(this.scheduler, seed, { ...settings, replicas }, silentLog);
  }

  get manager(): Manager {
    return this.placement.pm!.manager;
  }

  async start(machines: number): Promise<void> {
    this.placement.start();
    await this.scheduler.runUntil(SECOND_US);
    for (let at = 1; at <= machines; at++) await this.join(`node-${at}`);
    await this.advance(5);
  }

  /** Adds a machine with an empty disk. */
  async join(name: string): Promise<void> {
    const number = this.machines.length + 1;
    const machine = new Machine(name, 7000 + 10 * number, `key-of-machine-${number}`);
    this.machines.push(machine);
    await this.boot(machine);
  }

  async boot(machine: Machine): Promise<void> {
    const { disk, name, port } = machine;
    if (disk === undefined || machine.isUp) return;
    const ports = { peerPort: port, respPort: port + 1, clusterPort: port + 2, httpPort: port + 3 };
    const { nodeId, clusterId } = await this.settle(
      this.manager.register({
        registrationKey: disk.key,
        ...(disk.nodeId > 0 && { nodeId: disk.nodeId, clusterId: disk.clusterId }),
        address: { name, host: 'h', zone: '', ...ports },
        featureLevel: FEATURE_LEVEL,
      }),
    );
    Object.assign(disk, { nodeId, clusterId });
    machine.lastNodeId = nodeId;
    machine.isUp = true;
    this.manager.openSession(machine, clusterId, disk.key);
  }

  kill(machine: Machine, losesDisk: boolean): void {
    if (machine.isUp) this.manager.closeSession(machine);
    machine.isUp = false;
    for (const replica of machine.disk?.replicas.values() ?? []) replica.isLeader = false;
    if (!losesDisk) return;
    machine.disk = undefined;
    this.survivingWrites = new Map(this.groupIds().map((groupId) => [groupId, this.writesOnDisk(groupId)]));
  }

  settle<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.settle(promise, SETTLE_US, 'a reply from PM');
  }

  async advance(seconds: number): Promise<void> {
    for (let left = seconds * STEPS_PER_SECOND; left > 0; left--) {
      for (const groupId of this.groupIds()) this.advanceGroup(groupId);
      if (left % STEPS_PER_SECOND === 1) for (const machine of this.machines) this.report(machine);
      await this.scheduler.runUntil(this.scheduler.nowUs + SECOND_US / STEPS_PER_SECOND);
    }
  }

  groupIds(): readonly number[] {
    return this.manager.state().tables.flatMap(({ groups }) => groups.map(({ groupId }) => groupId));
  }

  leaderOf(groupId: number): ModelReplica | undefined {
    return this.replicas(groupId, true).find(({ isLeader }) => isLeader);
  }

  /** Returns the acknowledged writes that are on some disk, whether or not its machine is running. */
  writesOnDisk(groupId: number): ReadonlySet<string> {
    const known = this.acknowledged.get(groupId) ?? new Set();
    return new Set(this.replicas(groupId, false).flatMap(({ keys }) => keys.filter((key) => known.has(key))));
  }

  private replicas(groupId: number, areUp: boolean): readonly ModelReplica[] {
    return this.machines.flatMap(({ disk, isUp }) =>
      isUp || !areUp ? (disk?.replicas.get(groupId) ?? []) : [],
    );
  }

  private advanceGroup(groupId: number): void {
    const up = this.machines.flatMap(({ isUp, disk }) => (isUp && disk !== undefined ? [disk] : []));
    for (const disk of up) this.applyTopology(disk, groupId);
    const replicas = up.flatMap(({ replicas: all }) => all.get(groupId) ?? []);
    const group = up[0]?.view.locate(groupId)?.group;
    const acknowledged = this.acknowledged.get(groupId) ?? new Set();
    this.acknowledged.set(groupId, acknowledged);
    step(replicas, {
      rng: this.rng,
      key: `${groupId}/${++this.writes}`,
      desired: group && desiredMemberIds(group),
      acknowledged: (key) => void acknowledged.add(key),
    });
    const leader = replicas.find(({ isLeader }) => isLeader);
    if (leader !== undefined) for (const disk of up) this.applyLeaderConfiguration(disk, groupId, leader);
  }

  /** Creates, removes or recovers the node's replica as its topology requires. */
  private applyTopology(disk: Disk, groupId: number): void {
    const { view, nodeId, replicas, bootstrapped } = disk;
    const group = view.locate(groupId)?.group;
    if (group === undefined) return;
    if (group.birthNodeIds.includes(nodeId) && !bootstrapped.has(groupId)) {
      bootstrapped.add(groupId);
      const voters = group.birthNodeIds.map((id) => toMemberId(id, 0));
      replicas.set(groupId, new ModelReplica(toMemberId(nodeId, 0), { ...emptyConfiguration, voters }));
    }
    const replica = replicas.get(groupId);
    if (replica === undefined) return;
    if (view.isAbandoned(groupId, replica.member)) return void replicas.delete(groupId);
    const survivor = new Map(view.survivors()).get(groupId);
    const counted = membersOf(replica.configuration);
    if (survivor === replica.member && counted.some((member) => view.isAbandoned(groupId, member)))
      replica.forceSingleVoter();
  }

  /** Creates or removes the node's replica as the leader's configuration requires. */
  private applyLeaderConfiguration(
    { view, nodeId, replicas }: Disk,
    groupId: number,
    leader: ModelReplica,
  ): void {
    const members = membersOf(leader.configuration);
    const desired = view.desired(groupId) ?? [];
    const own = replicas.get(groupId);
    const called = members.find((member) => nodeIdOf(member) === nodeId);
    if (own === undefined && called !== undefined && desired.includes(called))
      replicas.set(groupId, new ModelReplica(called));
    const isOver = own !== undefined && !members.includes(own.member) && !desired.includes(own.member);
    if (isOver && leader.configuration.votersOutgoing.length === 0) replicas.delete(groupId);
  }

  private report(machine: Machine): void {
    const { disk, isUp } = machine;
    if (disk === undefined || !isUp) return;
    const reports = [...disk.replicas].map(([groupId, replica]) =>
      reportOf(groupId, replica, this.leaderOf(groupId)),
    );
    const { epoch } = disk.view.topology;
    const report: NodeReport = { nodeId: disk.nodeId, epoch, pid: 1, replicas: reports };
    this.manager.report(report);
  }
}

function reportOf(groupId: number, replica: ModelReplica, leader: ModelReplica | undefined): ReplicaReport {
  const follows: ReplicaReport['role'] = isVoter(replica.configuration, replica.member)
    ? 'follower'
    : 'learner';
  return {
    groupId,
    role: replica.isLeader ? 'leader' : follows,
    leaderNodeId: leader === undefined ? 0 : nodeIdOf(leader.member),
    term: replica.term,
    lastIndex: replica.log.length,
    lastTerm: replica.lastTerm,
    commitIndex: replica.commit,
    appliedIndex: replica.commit,
    keys: replica.keys.length,
    configuration: toReportedConfiguration(replica.configuration),
  };
}

export type { MemberId };
