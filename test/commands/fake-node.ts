/**
 * A fake session, node and table with fixed values, so that the replies of local commands are known exactly.
 */

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { CommandError } from '../../src/commands/core/command-spec.js';
import type { CallingClient, ClientContextView, ClientView } from '../../src/commands/server/node-admin.js';
import type { NodeView, Session, TableView } from '../../src/commands/server/session.js';
import { PubSubClient } from '../../src/node/clients/pubsub-client.js';
import { ReplyMode } from '../../src/node/clients/reply-mode.js';
import { LOADING_SENTINEL } from '../../src/node/clients/sentinel/master-locator.js';
import { Transaction } from '../../src/node/clients/transaction.js';
import { Saves } from '../../src/node/disk/saves.js';
import { tableLimitView } from '../../src/node/limits/table-limit-view.js';
import { PubSub } from '../../src/node/pubsub/pubsub.js';
import { AclLog } from '../../src/node/stats/acl-log.js';
import { HotKeys } from '../../src/node/stats/hot-keys.js';
import { LatencySpikes } from '../../src/node/stats/latency-spikes.js';
import { LiveSettings } from '../../src/node/stats/live-settings.js';
import { SlotCosts } from '../../src/node/stats/slot-costs.js';
import { SlowLog } from '../../src/node/stats/slow-log.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { EMPTY_ARRAY, error, NULL, OK, type Reply } from '../../src/resp/reply.js';
import { MemoryAccount } from '../../src/runtime/memory/account.js';
import { VirtualClock } from '../pm/virtual-env.js';

const NAMES = [1, 2, 3].map((nodeId) => String(nodeId).repeat(40));

const wallMs = (): number => 1_700_000_000_123.456;
export const settings = new LiveSettings({});
const CONFIG = [
  ['port', '9221'],
  ['data-dir', './data'],
  ['binlog-bytes-max', '1048576'],
] as const;

export const fakeNode: NodeView = {
  nodeId: 1,
  clusterNodeName: NAMES[0]!,
  wallMs,
  slowCalls: new SlowLog(settings, wallMs),
  spikes: new LatencySpikes(settings, wallMs),
  deniedAccesses: new AclLog(settings, wallMs),
  sha1: (bytes) => createHash('sha1').update(bytes).digest(),
  sha256: (bytes) => createHash('sha256').update(bytes).digest('hex'),
  randomHex: (digits) => 'a'.repeat(digits),
  clients: {
    visibleTo: (caller) => [callerView(caller)],
    pauseFor: () => {},
    unpause: () => {},
    monitor: () => {},
  },
  callTimes: () => [],
  slotCosts: new SlotCosts(settings),
  hotKeys: new HotKeys(new VirtualClock().env(1).env, { cpu: () => ({ user: 0, system: 0 }) }, () => {}),
  saves: new Saves({ ...new VirtualClock().env(1).env, wallMs }, () => undefined),
  resetStats: () => {},
  changeSettings: (changes) => settings.change(changes, new Map([...CONFIG, ...settings.entries()])),
  debugCommand: 'local',
  block: () => {},
  debug: { log: () => {}, reload: async () => {}, setActiveExpiry: () => {} },
  config: () => CONFIG,
  info: async () => [
    [
      'Server',
      [
        ['redis_version', '7.4.1'],
        ['tcp_port', '9221'],
      ],
    ],
    ['Keyspace', [['db0', 'keys=1']]],
  ],
};

/** Returns the caller's own connection, which is the only one. */
function callerView({ id, context: { user } }: CallingClient): ClientView {
  const address = '127.0.0.1:50000';
  const nothing = { describe: () => assert.fail('a session describes itself'), kill: () => {} };
  return { id, user, address, localAddress: '127.0.0.1:9221', type: 'normal', ageSeconds: 0, ...nothing };
}

export const fakeTable: TableView = {
  id: 0,
  name: 'default',
  slots: 3,
  nodes: () =>
    NAMES.map((clusterNodeName, at) => ({
      nodeId: at + 1,
      clusterNodeName,
      host: `10.0.0.${at + 1}`,
      clusterPort: 9321 + at,
      self: at === 0,
      reachable: at !== 2,
    })),
  ranges: async () => [
    { first: 0, last: 5461, leaderNodeId: 1, followerNodeIds: [2, 3], term: 4 },
    { first: 5462, last: 10922, leaderNodeId: 2, followerNodeIds: [1, 3], term: 9 },
    { first: 10923, last: 16383, leaderNodeId: undefined, followerNodeIds: [1, 2, 3], term: 2 },
  ],
  countKeys: async (first, last) => Array.from({ length: last - first + 1 }, (_, at) => first + at + 1),
  async *keysIn() {
    yield ['a', 'b', 'c'].map((key) => Buffer.from(key));
  },
  execute: async () => NULL,
};

const TOPOLOGY = { clusterId: 'c', epoch: 1, nodes: [], tables: [], featureLevel: FEATURE_LEVEL };

/** Returns the Pub/Sub state of a client on a node without peers. Messages are passed to `push`. */
export function standalonePubSubClient(push: (message: Reply) => void = () => {}): PubSubClient {
  const view = new TopologyView(TOPOLOGY);
  const node = { nodeId: 1, topology: () => view };
  const pubsub = new PubSub(new VirtualClock().env(1).env, { send: () => false }, node);
  return new PubSubClient(
    { ...node, pubsub, view: { clients: { find: () => undefined } } },
    { protocol: 2, requests: 0, requestsInFlight: 0, push, closeAfterReplies: () => {} },
    () => ({
      name: 'session',
      slots: { enableTracking: () => {} },
      afterPendingRequests: (run) => run(),
      whenCompleted: (run) => run(),
    }),
    { mayObserve: () => true },
  );
}

const WRONG = error('WRONGPASS invalid username-password pair or user is disabled.');

export class FakeSession implements Session {
  readonly search = () => Promise.reject(new CommandError('ERR this session has no slots to search'));
  readonly tableLimit = tableLimitView(undefined, undefined);
  readonly transaction = new Transaction(() => true, new MemoryAccount('transactions'));
  /** Runs an empty transaction, because this fake cannot queue commands. */
  readonly runTransaction = async (): Promise<Reply> => {
    const queued = this.transaction.takeForExec();
    return 'kind' in queued ? queued : EMPTY_ARRAY;
  };

  readonly context: ClientContextView = {
    user: 'default',
    isOperator: true,
    userExists: (name) => name === 'default',
    authenticate: (user, password) => this.authenticate(user, password),
    select: (table) => this.select(table),
    users: { all: new Map(), defaultUserHasPassword: false, change: async () => {} },
    mayGrant: () => true,
    listedDatabaseNumber: ({ tableId }) => tableId,
  };
  readonly replies = new ReplyMode();
  readonly pubsub = standalonePubSubClient();

  readonly id = 5;
  name = '';
  libName = '';
  libVersion = '';
  allowFollowerRead = false;
  noTouch = false;
  protocol: 2 | 3 = 2;
  port: 'plain' | 'cluster' = 'plain';
  authenticated = true;
  fromLoopback = true;
  readonly node = fakeNode;
  readonly table = fakeTable;
  readonly sentinel = LOADING_SENTINEL;
  /** The calls made to the session, in order. */
  readonly calls: string[] = [];

  quit(): void {
    this.calls.push('quit');
  }

  reset(): void {
    this.calls.push('reset');
    this.name = '';
    this.protocol = 2;
  }

  private authenticate(table: string | undefined, password: Buffer): Promise<Reply> {
    this.calls.push(`authenticate ${table} ${password}`);
    const right = password.toString() === 'secret';
    this.authenticated ||= right;
    return Promise.resolve(right ? OK : WRONG);
  }

  private select(table: string): Reply {
    this.calls.push(`select ${table}`);
    return table === '0' ? OK : error('ERR DB index is out of range');
  }

  isAsync = false;

  readonly sync = { isReplica: false, onlyFunctions: false, send: async (): Promise<Reply> => OK };

  async waitForEarlierCommands(): Promise<void> {
    this.calls.push('earlier commands');
  }

  async killScripts(): Promise<'none'> {
    return 'none';
  }

  waitForReplicas(needed: number, timeoutMs: number): Promise<{ count: number; isCommitted: boolean }> {
    this.calls.push(`replicas ${needed} ${timeoutMs}`);
    return Promise.resolve({ count: 2, isCommitted: true });
  }

  readonly blocked = {
    unblock: (clientId: number, by: string): Promise<boolean> => {
      this.calls.push(`unblock ${clientId} ${by}`);
      return Promise.resolve(clientId === this.id);
    },
  };

  describe(): string {
    return `id=${this.id} name=${this.name} lib-name=${this.libName} lib-ver=${this.libVersion}`;
  }
}
