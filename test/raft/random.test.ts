/**
 * Randomized tests: hundreds of short runs with lost, duplicated and reordered messages, partitions, slow
 * disks, crashes, log compaction, membership changes and leadership transfers. The oracle checks every step.
 * After the faults end, all members must converge.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { type Member, Network } from './network.js';

interface Read {
  readonly atLeast: number;
}

class RandomRun {
  readonly network: Network;
  readonly rng: Random;
  private readonly reads = new Map<number, Read>();
  private readonly seen = new Map<number, number>();
  private proposals = 0;
  private readonly changesMembers: boolean;
  private quiescedCount = 0;
  private wasQuiesced = false;

  constructor(seed: number, options: { voters: number; lease: boolean; changesMembers: boolean }) {
    this.rng = seededRandom(seed, 77);
    this.changesMembers = options.changesMembers;
    this.network = new Network(options.voters, {
      seed,
      settings: {
        reads: options.lease ? 'lease' : 'index',
        commitNoticeMs: [0, 20][seed % 2]!,
        sendEveryMs: [0, 0, 20][seed % 3]!,
        quiesceAfterMs: [50, 1000, Number.POSITIVE_INFINITY][this.rng.below(3)]!,
        memoryBytesMax: this.rng.below(2) === 0 ? 300 : 1 << 20,
        appendBytesMax: 200,
        inflightBytesMax: 700,
      },
    });
    this.network.diskIsFast = false;
    this.network.oracle.checksDurability = !options.changesMembers;
  }

  run(steps: number): void {
    for (let step = 0; step < steps; step++) {
      this.act();
      this.network.processReady();
      this.checkReads();
      this.checkLeases();
      this.countQuiescence();
    }
    this.heal();
  }

  /** Adds this run's coverage counters to `sums`. */
  count(sums: Map<string, number>): void {
    const add = (what: string, count: number): void => void sums.set(what, (sums.get(what) ?? 0) + count);
    for (const [kind, count] of this.network.sent) add(kind, count);
    add('commit', this.network.oracle.highestCommitted);
    add('boot', this.network.boots);
    add('slept', this.quiescedCount);
    add(
      'configuration',
      this.network.oracle.committedLog.filter(({ kind }) => kind === 'configuration').length,
    );
    for (const { reads } of this.network.members.values()) {
      add('read', reads.filter(({ kind }) => kind === 'ready').length);
    }
  }

  private get running(): Member[] {
    return [...this.network.members.values()].filter(({ running }) => running);
  }

  private pick<T>(items: readonly T[]): T | undefined {
    return items[this.rng.below(Math.max(1, items.length))];
  }

  private act(): void {
    const roll = this.rng.below(1000);
    if (this.rng.below(500) === 0) this.idle();
    else if (roll < 420) this.deliverSome();
    else if (roll < 620) this.saveSome();
    else if (roll < 720) this.tick();
    else if (roll < 850) this.propose();
    else if (roll < 950) this.read();
    else if (roll < 956) this.crashOrRestart();
    else if (roll < 962) this.partition();
    else if (roll < 975) this.compact();
    else if (roll < 980) this.transfer();
    else if (roll < 985) this.breakStream();
    else if (this.changesMembers) this.changeMembers();
  }

  /** Leaves the group idle so that it may quiesce, and then performs one action. */
  private idle(): void {
    const { network } = this;
    network.diskIsFast = true;
    network.advance(500 + this.rng.below(2000), 20);
    this.countQuiescence();
    const actions = [
      this.propose,
      this.read,
      this.crashOrRestart,
      this.transfer,
      this.breakStream,
      this.partition,
    ];
    if (this.rng.below(3) > 0) this.pick(actions)!.call(this);
    else {
      network.restart(this.pick(this.running)?.id ?? 1);
      network.advance(2500, 20);
    }
    network.diskIsFast = false;
  }

  private deliverSome(): void {
    const { network, rng } = this;
    for (let count = rng.below(12); count >= 0 && network.wire.length > 0; count--) {
      const at = rng.below(10) === 0 ? rng.below(network.wire.length) : 0;
      const roll = rng.below(40);
      const packet = network.wire[at]!;
      if (roll !== 0 || network.wire.length > 400) network.wire.splice(at, 1);
      if (roll !== 1) network.deliver(packet);
      else network.lose(packet.message);
      network.processReady();
    }
  }

  private saveSome(): void {
    const member = this.pick(this.running);
    if (member === undefined) return;
    for (let count = this.rng.below(12); count >= 0; count--) this.network.saveOne(member);
  }

  private tick(): void {
    this.network.nowMs += this.rng.below(40) === 0 ? this.rng.below(2500) : this.rng.below(40);
    for (const { raft } of this.running) if (this.rng.below(4) > 0) raft.tick(this.network.nowMs);
  }

  private propose(): void {
    const member = this.rng.below(4) > 0 ? this.network.leader : this.pick(this.running);
    const size = this.rng.below(8) === 0 ? 300 : 10;
    for (let count = this.rng.below(5); count >= 0; count--) {
      const text = `${++this.proposals}`.padEnd(size, '.');
      member?.raft.propose(Buffer.from(text), this.network.nowMs);
    }
  }

  private read(): void {
    const member = this.pick(this.running);
    if (member === undefined) return;
    const context = this.reads.size + 1;
    this.reads.set(context, { atLeast: this.network.oracle.highestCommitted });
    member.raft.readIndex(context, this.network.nowMs);
  }

  /** Checks that no read index is below the commit index at the time of its request. */
  private checkReads(): void {
    for (const member of this.network.members.values()) {
      for (let at = this.seen.get(member.id) ?? 0; at < member.reads.length; at++) {
        const reply = member.reads[at]!;
        const read = this.reads.get(reply.context)!;
        if (reply.kind === 'ready') assert(reply.index >= read.atLeast, 'a stale read index');
      }
      this.seen.set(member.id, member.reads.length);
    }
  }

  /** Checks that a lease holder knows every committed entry. */
  private checkLeases(): void {
    for (const { raft, id } of this.running) {
      if (!raft.hasValidLease(this.network.nowMs)) continue;
      assert(
        raft.status.commitIndex >= this.network.oracle.highestCommitted,
        `member ${id} holds a stale lease`,
      );
    }
  }

  private countQuiescence(): void {
    const quiesced = this.network.leader?.raft.status.quiesced === true;
    if (quiesced && !this.wasQuiesced) this.quiescedCount++;
    this.wasQuiesced = quiesced;
  }

  private crashOrRestart(): void {
    const member = this.pick([...this.network.members.values()]);
    if (member === undefined) return;
    if (member.running) this.reportDown(member.id);
    if (member.running && this.rng.below(3) === 0) {
      member.crash();
      return;
    }
    this.network.restart(member.id);
    this.reportUp(member.id);
  }

  /** Notifies the other members that their connections to this member broke, as their nodes would. */
  private reportDown(id: number): void {
    for (const { raft } of this.running) {
      if (raft.status.configuration.voters.length > 0) raft.unreachable(id, this.network.nowMs);
      raft.suspectLeader(id, this.rng.below(500), this.network.nowMs);
    }
  }

  private reportUp(id: number): void {
    for (const { raft } of this.running) raft.reachable(id, this.network.nowMs);
  }

  private partition(): void {
    if (this.rng.below(3) > 0) {
      this.network.passes = () => true;
      return;
    }
    const mask = this.rng.below(1 << 9);
    const sides = this.rng.below(2) === 0;
    this.network.passes = ({ from, to }) => {
      const isBlocked = sides
        ? ((mask >> (from % 8)) & 1) !== ((mask >> (to % 8)) & 1)
        : (mask >> ((from * 3 + to) % 9)) % 2 === 1;
      return !isBlocked;
    };
  }

  private compact(): void {
    const member = this.pick(this.running);
    if (member === undefined) return;
    const { compacted } = member.disk;
    const compactable = member.machine.appliedIndex - compacted.index;
    if (compactable > 0) this.network.compact(member.id, compacted.index + 1 + this.rng.below(compactable));
  }

  private transfer(): void {
    const to = this.pick([...this.network.members.keys()])!;
    this.network.leader?.raft.transferLeadership(to, this.network.nowMs);
  }

  private breakStream(): void {
    const peer = this.pick([...this.network.members.keys()])!;
    if (this.rng.below(2) === 0) this.reportDown(peer);
    this.pick(this.running)?.raft.unreachable(peer, this.network.nowMs);
    if (this.rng.below(2) === 0) this.reportUp(peer);
  }

  private changeMembers(): void {
    const { network, rng } = this;
    const leader = network.leader;
    if (leader === undefined) return;
    const { voters } = leader.raft.status.configuration;
    const nonVoters = [1, 2, 3, 4, 5, 6].filter((id) => !voters.includes(id));
    const add = nonVoters.filter(() => rng.below(3) === 0);
    const remove = voters.filter(() => rng.below(4) === 0);
    for (const id of add) if (!network.members.has(id)) network.join(id);
    const transition = (['auto', 'joint', 'jointExplicit'] as const)[rng.below(3)]!;
    const change = { add, addLearners: [], remove, transition };
    leader.raft.proposeConfiguration(change, network.nowMs);
  }

  /** Ends all faults, and checks that the group elects a leader and converges. */
  private heal(): void {
    const { network } = this;
    network.passes = () => true;
    network.diskIsFast = true;
    for (const { id, running } of network.members.values()) if (!running) network.restart(id);
    for (const id of network.members.keys()) this.reportUp(id);
    network.settle();
    for (let span = 0; span < 20 && !this.hasConverged(); span++) network.advance(1000, 50);
    assert(this.hasConverged(), 'the group did not converge after the faults ended');
    network.oracle.checkLogMatching();
    this.checkReads();
  }

  private hasConverged(): boolean {
    const { network } = this;
    const leader = network.leader;
    if (leader === undefined) return false;
    const { configuration, lastIndex, commitIndex } = leader.raft.status;
    if (configuration.votersOutgoing.length > 0 && configuration.autoLeave) return false;
    const members = [...configuration.voters, ...configuration.votersOutgoing].map((id) =>
      network.member(id),
    );
    return commitIndex === lastIndex && members.every(({ machine }) => machine.appliedIndex === lastIndex);
  }
}

const kinds = [
  { name: 'three voters', voters: 3, lease: false, changesMembers: false, meets: [] },
  { name: 'three voters with leases', voters: 3, lease: true, changesMembers: false, meets: [] },
  { name: 'five voters', voters: 5, lease: true, changesMembers: false, meets: [] },
  { name: 'changing members', voters: 3, lease: true, changesMembers: true, meets: ['configuration'] },
] as const;

const expected = [
  'commit',
  'read',
  'boot',
  'preVote',
  'vote',
  'append',
  'heartbeat',
  'readIndex',
  'snapshot',
  'timeoutNow',
  'slept',
  'wake',
];

const runCount = Number(process.env.TALUS_RAFT_LIVES ?? 60);
const firstSeed = Number(process.env.TALUS_RAFT_SEED ?? 1);

for (const kind of kinds) {
  test(`safe under faults, live after them: ${kind.name}`, () => {
    const sent = new Map<string, number>();
    for (let seed = firstSeed; seed < firstSeed + runCount; seed++) {
      try {
        const run = new RandomRun(seed, kind);
        run.run(1500);
        run.count(sent);
      } catch (error) {
        throw new Error(`seed ${seed}: ${(error as Error).message}`, { cause: error });
      }
    }
    // Check that the runs covered each kind of event.
    for (const what of [...expected, ...kind.meets]) {
      assert((sent.get(what) ?? 0) * 10 >= runCount, `too few of ${what}: ${sent.get(what)}`);
    }
    if (process.env.TALUS_RAFT_STATS) console.log(kind.name, Object.fromEntries(sent));
  });
}
