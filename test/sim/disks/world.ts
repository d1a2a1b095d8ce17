/**
 * A cluster whose machines lose their disks: PM is the program's own, nodes are copies on disks (copy.ts) that do what its topologies say.
 *
 * The simulator's whole nodes can't tell this story: their oracles take a majority that is lost for a fault of the program.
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
import { Copy, step } from './copy.js';

/** What a node has on its disk. */
export class Disk {
  nodeId = 0;
  clusterId = '';
  view = TopologyView.empty;
  readonly copies = new Map<number, Copy>();
  /** Groups that it was an initial voter of: it is so once. */
  readonly born = new Set<number>();

  constructor(readonly key: string) {}
}

export class Machine implements NodeSession {
  isUp = false;
  /** Undefined: lost. */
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
const STEPS_A_SECOND = 4;
const SETTLE_US = 30 * SECOND_US;

export class DiskWorld {
  readonly machines: Machine[] = [];
  readonly rng: Random;
  /** Answered writes, by group. */
  readonly acknowledged = new Map<number, Set<string>>();
  /** Those that were left when the last disk was lost: they must be served in the end. */
  owed: ReadonlyMap<number, ReadonlySet<string>> = new Map();
  private readonly scheduler: Scheduler;
  private readonly placement: SimPlacement;
  private writes = 0;

  constructor(seed: number) {
    this.rng = seededRandom(seed, 0xd15c5);
    this.scheduler = new Scheduler(seededRandom(seed, 1));
    const settings = { nodes: 3, by: undefined, slots: 1 + this.rng.below(3), balanceLeaders: false };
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
    await this.pass(5);
  }

  /** A fresh machine: an empty disk. */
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
    for (const copy of machine.disk?.copies.values() ?? []) copy.isLeader = false;
    if (!losesDisk) return;
    machine.disk = undefined;
    this.owed = new Map(this.groupIds().map((groupId) => [groupId, this.held(groupId)]));
  }

  settle<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.settle(promise, SETTLE_US, 'PM answers');
  }

  async pass(seconds: number): Promise<void> {
    for (let left = seconds * STEPS_A_SECOND; left > 0; left--) {
      for (const groupId of this.groupIds()) this.stepGroup(groupId);
      if (left % STEPS_A_SECOND === 1) for (const machine of this.machines) this.report(machine);
      await this.scheduler.runUntil(this.scheduler.nowUs + SECOND_US / STEPS_A_SECOND);
    }
  }

  groupIds(): readonly number[] {
    return this.manager.state().tables.flatMap(({ groups }) => groups.map(({ groupId }) => groupId));
  }

  leaderOf(groupId: number): Copy | undefined {
    return this.copies(groupId, true).find(({ isLeader }) => isLeader);
  }

  /** Answered writes that some disk has, whether its machine runs or not. */
  held(groupId: number): ReadonlySet<string> {
    const known = this.acknowledged.get(groupId) ?? new Set();
    return new Set(this.copies(groupId, false).flatMap(({ keys }) => keys.filter((key) => known.has(key))));
  }

  private copies(groupId: number, areUp: boolean): readonly Copy[] {
    return this.machines.flatMap(({ disk, isUp }) =>
      isUp || !areUp ? (disk?.copies.get(groupId) ?? []) : [],
    );
  }

  private stepGroup(groupId: number): void {
    const up = this.machines.flatMap(({ isUp, disk }) => (isUp && disk !== undefined ? [disk] : []));
    for (const disk of up) this.follow(disk, groupId);
    const copies = up.flatMap(({ copies: all }) => all.get(groupId) ?? []);
    const group = up[0]?.view.locate(groupId)?.group;
    const acknowledged = this.acknowledged.get(groupId) ?? new Set();
    this.acknowledged.set(groupId, acknowledged);
    step(copies, {
      rng: this.rng,
      key: `${groupId}/${++this.writes}`,
      desired: group && desiredMemberIds(group),
      acknowledged: (key) => void acknowledged.add(key),
    });
    const leader = copies.find(({ isLeader }) => isLeader);
    if (leader !== undefined) for (const disk of up) this.obey(disk, groupId, leader);
  }

  /** What the topology says to the node. */
  private follow(disk: Disk, groupId: number): void {
    const { view, nodeId, copies, born } = disk;
    const group = view.locate(groupId)?.group;
    if (group === undefined) return;
    if (group.birthNodeIds.includes(nodeId) && !born.has(groupId)) {
      born.add(groupId);
      const voters = group.birthNodeIds.map((id) => toMemberId(id, 0));
      copies.set(groupId, new Copy(toMemberId(nodeId, 0), { ...emptyConfiguration, voters }));
    }
    const copy = copies.get(groupId);
    if (copy === undefined) return;
    if (view.isAbandoned(groupId, copy.member)) return void copies.delete(groupId);
    const survivor = new Map(view.survivors()).get(groupId);
    const counted = membersOf(copy.configuration);
    if (survivor === copy.member && counted.some((member) => view.isAbandoned(groupId, member)))
      copy.goOnAlone();
  }

  /** What the group's leader says to it. */
  private obey({ view, nodeId, copies }: Disk, groupId: number, leader: Copy): void {
    const members = membersOf(leader.configuration);
    const desired = view.desired(groupId) ?? [];
    const own = copies.get(groupId);
    const called = members.find((member) => nodeIdOf(member) === nodeId);
    if (own === undefined && called !== undefined && desired.includes(called))
      copies.set(groupId, new Copy(called));
    const isOver = own !== undefined && !members.includes(own.member) && !desired.includes(own.member);
    if (isOver && leader.configuration.votersOutgoing.length === 0) copies.delete(groupId);
  }

  private report(machine: Machine): void {
    const { disk, isUp } = machine;
    if (disk === undefined || !isUp) return;
    const replicas = [...disk.copies].map(([groupId, copy]) =>
      reportOf(groupId, copy, this.leaderOf(groupId)),
    );
    const { epoch } = disk.view.topology;
    const report: NodeReport = { nodeId: disk.nodeId, epoch, pid: 1, replicas };
    this.manager.report(report);
  }
}

function reportOf(groupId: number, copy: Copy, leader: Copy | undefined): ReplicaReport {
  const follows: ReplicaReport['role'] = isVoter(copy.configuration, copy.member) ? 'follower' : 'learner';
  return {
    groupId,
    role: copy.isLeader ? 'leader' : follows,
    leaderNodeId: leader === undefined ? 0 : nodeIdOf(leader.member),
    term: copy.term,
    lastIndex: copy.log.length,
    lastTerm: copy.lastTerm,
    commitIndex: copy.commit,
    appliedIndex: copy.commit,
    keys: copy.keys.length,
    configuration: toReportedConfiguration(copy.configuration),
  };
}

export type { MemberId };
