/**
 * Runs the interaction scripts of etcd raft, and compares the portable results: logs, roles, terms, and each
 * member's final commit index and configuration.
 *
 * The driver bridges three differences:
 * - Pre-vote cannot be disabled here, so scripts without it campaign as a leadership transfer does.
 * - A rejected configuration change appends nothing here, but an empty entry in etcd.
 * - A removed leader transfers leadership here, but stays leader in etcd, which that script itself calls
 *   wrong.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Entry, MemberId, Message } from '../../src/raft/message.js';
import type { ConfigurationChange } from '../../src/raft/ready.js';
import { argument, type Case, caseFiles, missingReason } from './datadriven.js';
import { formatConfiguration, Network, parseOperations, simpleConfiguration } from './network.js';

const roles = {
  follower: 'Follower',
  preCandidate: 'PreCandidate',
  candidate: 'Candidate',
  leader: 'Leader',
} as const;

class Script {
  readonly network = new Network(0);
  private preVote = false;
  private checkQuorum = false;
  private readonly commits = new Map<MemberId, number>();
  private readonly configurations = new Map<MemberId, string>();

  run(cases: readonly Case[]): void {
    for (const testCase of cases) {
      this.expect(testCase);
      this.command(testCase);
    }
    for (const [id, commit] of this.commits) {
      assert.equal(this.network.raft(id).status.commitIndex, commit, `commit of ${id}`);
    }
    for (const [id, configuration] of this.configurations) {
      assert.equal(
        formatConfiguration(this.network.raft(id).status.configuration),
        configuration,
        `configuration of ${id}`,
      );
    }
  }

  private command(testCase: Case): void {
    const { network } = this;
    const ids = testCase.args.filter(({ values }) => values.length === 0).map(({ key }) => Number(key));
    const id = ids[0] ?? 0;
    const commands: Record<string, () => void> = {
      'add-nodes': () => this.addNodes(testCase, id),
      campaign: () => this.campaign(id),
      stabilize: () => network.settle(ids.length > 0 ? ids : undefined),
      'process-ready': () => {
        for (const member of ids) network.processOneReady(network.member(member));
      },
      'deliver-msgs': () => this.deliver(testCase, ids),
      propose: () => network.propose(id, testCase.args[1]!.key),
      'propose-conf-change': () => this.proposeChange(testCase, id),
      'tick-heartbeat': () => this.tick(id, network.settings.heartbeatMs),
      'tick-election': () => this.tick(id, network.settings.electionTimeoutMs),
      compact: () => network.compact(id, ids[1]!),
      'transfer-leadership': () => this.transfer(testCase),
      'raft-log': () => this.compareLog(testCase, id),
      'raft-state': () => this.compareState(testCase),
      'log-level': () => {},
      status: () => {},
    };
    const run = commands[testCase.command];
    assert(run !== undefined, `${testCase.where}: unknown command ${testCase.command}`);
    run();
  }

  /**
   * Extracts each member's expected commit index and configuration from the script's output. The last mention
   * wins.
   */
  private expect({ command, args, output }: Case): void {
    let speaker = command === 'process-ready' ? Number(args[0]!.key) : 0;
    for (const line of output) {
      speaker = Number(/^> (\d+) handling Ready/.exec(line)?.[1] ?? speaker);
      const commit = /HardState Term:\d+.* Commit:(\d+)/.exec(line)?.[1];
      if (commit !== undefined) this.commits.set(speaker, Number(commit));
      const [, id, configuration] = /INFO (\d+) switched to configuration (.*)/.exec(line) ?? [];
      if (configuration !== undefined) this.configurations.set(Number(id), configuration);
    }
  }

  private addNodes(testCase: Case, count: number): void {
    const { network } = this;
    const numbers = (key: string): number[] => (argument(testCase, key) ?? []).map(Number);
    this.preVote ||= argument(testCase, 'prevote')?.[0] === 'true';
    this.checkQuorum ||= argument(testCase, 'checkquorum')?.[0] === 'true';
    const index = numbers('index')[0] ?? 0;
    // The scripts only expect vote promises if they enable check-quorum.
    if (!this.checkQuorum) Object.assign(network.settings, { leaseMs: 0 });
    for (let added = 0; added < count; added++) {
      const member = network.join(
        network.members.size + 1,
        simpleConfiguration(numbers('voters'), numbers('learners')),
      );
      member.disk.compacted = { index, term: 0 };
      member.disk.hardState = { term: 0, votedFor: 0, commit: index };
      member.machine.appliedIndex = index;
      member.boot(network, false);
    }
    const { committedLog } = network.oracle;
    for (let at = committedLog.length + 1; at <= index; at++) committedLog.push(emptyEntry(at));
  }

  private campaign(id: MemberId): void {
    const { network } = this;
    const { role, term } = network.raft(id).status;
    if (this.preVote || role === 'leader') network.raft(id).campaign(network.nowMs);
    else network.raft(id).step({ kind: 'timeoutNow', from: 0, to: id, term }, network.nowMs);
  }

  private deliver(testCase: Case, ids: readonly MemberId[]): void {
    const { network } = this;
    const dropped = (argument(testCase, 'drop') ?? []).map(Number);
    network.processReady([]);
    for (const { message } of network.wire) if (dropped.includes(message.to)) network.lose(message);
    network.wire = network.wire.filter(({ message }) => !dropped.includes(message.to));
    this.enforceVotePromises();
    if (ids.length > 0) network.deliverAll(ids);
  }

  private proposeChange(testCase: Case, id: MemberId): void {
    const { network } = this;
    const operations = parseOperations(testCase.input.join(' '));
    const pick = (kind: string): MemberId[] => operations.filter((o) => o.kind === kind).map((o) => o.id);
    const transition = argument(testCase, 'transition')?.[0] === 'explicit' ? 'jointExplicit' : 'auto';
    const change: ConfigurationChange = {
      add: pick('voter'),
      addLearners: pick('learner'),
      remove: pick('remove'),
      transition,
    };
    const raft = network.raft(id);
    let result = raft.proposeConfiguration(change, network.nowMs);
    if (
      result.kind === 'rejected' &&
      result.reason.startsWith('the leader has not committed an entry in its term yet')
    ) {
      network.settle([id]);
      result = raft.proposeConfiguration(change, network.nowMs);
    }
    if (result.kind === 'rejected') raft.propose(Buffer.alloc(0), network.nowMs);
  }

  private tick(id: MemberId, spanMs: number): void {
    this.network.nowMs += spanMs;
    this.network.raft(id).tick(this.network.nowMs);
  }

  private transfer(testCase: Case): void {
    const [from, to] = [Number(argument(testCase, 'from')![0]), Number(argument(testCase, 'to')![0])];
    assert(this.network.raft(from).transferLeadership(to, this.network.nowMs), testCase.where);
  }

  private compareLog(testCase: Case, id: MemberId): void {
    const lines = this.network
      .member(id)
      .log.map(({ term, index, data }: Entry) => `${term}/${index} "${data}"`);
    assert.deepEqual(
      lines,
      testCase.output.map((line) => line.replace('EntryNormal ', '')),
      testCase.where,
    );
  }

  private compareState(testCase: Case): void {
    const lines = [...this.network.members.values()].map(({ id, raft }) => {
      const { role, term, leader, configuration } = raft.status;
      const voter = [...configuration.voters, ...configuration.votersOutgoing].includes(id)
        ? 'Voter'
        : 'Non-Voter';
      return `${id}: State${roles[role]} (${voter}) Term:${term} Lead:${leader}`;
    });
    assert.deepEqual(lines, testCase.output, testCase.where);
  }

  /**
   * A transfer campaign bypasses vote promises, which must not happen in scripts that enable check-quorum.
   */
  enforceVotePromises(): void {
    if (!this.checkQuorum) return;
    const withoutTransfer = (message: Message): Message =>
      message.kind === 'vote' ? { ...message, transfer: false } : message;
    this.network.wire = this.network.wire.map(({ message, machine }) => ({
      message: withoutTransfer(message),
      machine,
    }));
  }
}

function emptyEntry(index: number): Entry {
  return { index, term: 0, kind: 'empty', data: Buffer.alloc(0) };
}

const files = caseFiles('interaction');
const endsEarly: Record<string, string> = { 'confchange_v1_remove_leader.txt': 'baz' };

if (files === undefined) test('the interaction scripts of etcd raft', { skip: missingReason }, () => {});

for (const { name, cases } of files ?? []) {
  test(`script: ${name.replace('.txt', '').replaceAll('_', ' ')}`, () => {
    const end = cases.findIndex(({ args }) => args[1]?.key === endsEarly[name]);
    const script = new Script();
    const { network } = script;
    const post = network.post.bind(network);
    network.post = (message, machine) => {
      post(message, machine);
      script.enforceVotePromises();
    };
    script.run(end < 0 || !(name in endsEarly) ? cases : cases.slice(0, end));
  });
}

test('a removed leader transfers leadership to a remaining member', {
  skip: files === undefined && missingReason,
}, () => {
  const script = new Script();
  const { cases } = files!.find(({ name }) => name === 'confchange_v1_remove_leader.txt')!;
  script.run(
    cases.slice(
      0,
      cases.findIndex(({ args }) => args[1]?.key === 'baz'),
    ),
  );
  script.network.advance(200);
  const { leader } = script.network;
  assert(leader !== undefined && leader.id !== 1);
  assert.equal(leader.raft.status.term, 2);
});
