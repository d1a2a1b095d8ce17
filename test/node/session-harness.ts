/**
 * Test harness for one node's client sessions without sockets. Real connections and sessions are fed with
 * bytes, and the data is held in fake slots.
 */

import assert from 'node:assert/strict';
import { setImmediate as turn } from 'node:timers/promises';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { NodeInfo, TableInfo, UserChange, UserInfo } from '../../src/cluster/topology.js';
import type { Args } from '../../src/commands/core/command-spec.js';
import { createNodeServices } from '../../src/node/admin/node-services.js';
import { PasswordVerifier } from '../../src/node/clients/auth/password-verifier.js';
import { Users } from '../../src/node/clients/auth/users.js';
import { computeActiveChecks } from '../../src/node/clients/request-checks.js';
import { ScriptManager } from '../../src/node/clients/script-manager.js';
import { MasterLocator } from '../../src/node/clients/sentinel/master-locator.js';
import { ClientSession, type Port, type SessionDeps } from '../../src/node/clients/session.js';
import { PubSub } from '../../src/node/pubsub/pubsub.js';
import type { TableCommand } from '../../src/node/routing/dist-txn.js';
import { SessionQueue } from '../../src/node/routing/session-queue.js';
import type { ProcessStats } from '../../src/node/stats/process-stats.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { ClientMemory } from '../../src/resp/client-memory.js';
import { Connection } from '../../src/resp/connection.js';
import { FairScheduler } from '../../src/resp/fair-scheduler.js';
import type { ReplyCallback } from '../../src/resp/handler.js';
import { DEFAULT_CONNECTION_LIMITS } from '../../src/resp/limits.js';
import { concatLists } from '../../src/resp/packer.js';
import type { Reply } from '../../src/resp/reply.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { hash14, slotOfHash } from '../../src/slot/model/hash-slot.js';
import { fromKeyName } from '../../src/slot/model/key-encoding.js';
import { groupIdOfKey } from '../../src/slot/model/table-layout.js';
import { realEnv } from '../../testkit/real-env.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { FakeStream } from '../resp/fake-stream.js';
import { type LocalCall, RouterHarness, SELF } from './router-harness.js';

const NODES: readonly NodeInfo[] = [1, 2, 3].map((nodeId) => ({
  nodeId,
  name: `node-${nodeId}`,
  host: `10.0.0.${nodeId}`,
  peerPort: 9400 + nodeId,
  respPort: 9220 + nodeId,
  clusterPort: 9320 + nodeId,
  httpPort: 9500 + nodeId,
  zone: '',
}));

const NO_STATS: ProcessStats = {
  pid: 1,
  wallMs: () => 0,
  ports: { plain: 9221, cluster: 9321 },
  connections: () => 0,
  counters: () => ({
    ...{ connectionsAccepted: 0, connectionsRejected: 0, requests: 0, bytesReceived: 0, bytesSent: 0 },
  }),
  memoryBytes: () => 0,
  memoryLimits: () => ({ systemBytes: 0, peakBytes: 0, startBytes: 0 }),
  heap: () => ({ allocatedBytes: 0, activeBytes: 0 }),
  loop: () => ({ iterations: 0, busyMs: 0 }),
  system: 'none',
  cpu: () => ({ user: 0, system: 0 }),
  machineIdleMs: () => 0,
  sent: () => ({ messages: 0, frames: 0, bytes: 0 }),
  uptimeSeconds: () => 0,
};

const GROUPS_OF_TABLE = 100_000;

export function table(tableId: number, name: string, slots: number, passwordHash?: string): TableInfo {
  const groups = Array.from({ length: slots }, (_, slot) => ({
    groupId: tableId * GROUPS_OF_TABLE + slot + 1,
    birthNodeIds: [1, 2, 3],
  }));
  return {
    tableId,
    name,
    slots,
    replicas: 3,
    mode: 'quorum',
    groups,
    ...(passwordHash === undefined ? {} : { passwordHash }),
  };
}

/** One node that leads every group by default, with its data in fake slots. */
export class SessionHarness {
  readonly routing = new RouterHarness();
  readonly access = new PasswordVerifier();
  readonly view = createNodeServices(
    () => undefined,
    { enableDebugCommand: 'local' },
    NO_STATS,
    this.routing.env,
  );
  readonly commandStats = this.view.commandStats;
  readonly users = new Users({
    router: this.routing.router,
    topology: () => this.topology,
    placement: { changeUser: (change) => this.changeUser(change) },
    view: this.view,
  });
  readonly slots = new Map<number, FakeSlot>();
  topology = TopologyView.empty;
  /** The state of the nodes, including this one, as Sentinel sees it. Nodes that are not listed are healthy. */
  readonly nodeStates = new Map<number, 'down' | 'silent' | 'stopping'>();
  readonly sentinel = this.createSentinel();
  readonly deps: SessionDeps;
  private nextId = 0;

  constructor(...tables: TableInfo[]) {
    const { routing, access: passwordVerifier } = this;
    Object.defineProperty(this.view, 'nodeId', { value: SELF });
    routing.onLocal = (call) => this.serve(call);
    routing.tableById = (tableId) => this.topology.tableById(tableId);
    routing.featureLevel = () => this.topology.featureLevel;
    this.deps = {
      router: routing.router,
      leaders: routing.leaders,
      passwordVerifier,
      scripts: new ScriptManager(
        routing.env.memory,
        () => new SessionQueue(routing.router, 'life:scripts'),
        () => this.topology.featureLevel,
      ),
      pubsub: new PubSub(routing.env, { send: () => false }, { nodeId: SELF, topology: () => this.topology }),
      databases: {
        count: 16,
        open: (number) => this.openDatabase(number),
      },
      distTxns: {
        listKeys: (groupIds, pattern, done) => {
          const command = { tableId: 0, argv: [Buffer.from('KEYS'), pattern] };
          const lists = groupIds.map((groupId) => this.run(this.slotOf(groupId), 'read', command));
          queueMicrotask(() => done({ kind: 'done', replies: [concatLists('array', lists)] }));
        },
      },
      sentinel: this.sentinel,
      users: this.users,
      view: this.view,
      nodeId: SELF,
      incarnation: 'life',
      topology: () => this.topology,
      members: () => [1, 2, 3],
      isReachable: () => true,
      wallMs: () => 0,
      monotonicMs: () => routing.env.monotonicMs(),
    };
    if (tables.length > 0) this.publish(1, tables);
  }

  private createSentinel(): MasterLocator {
    const { nodeStates, routing } = this;
    const node = {
      ...{ nodeId: SELF, leaders: routing.leaders, router: routing.router },
      get stopping() {
        return nodeStates.has(SELF);
      },
      replicas: { get: (groupId: number) => this.slots.get(groupId) },
      topology: () => this.topology,
      members: () => [1, 2, 3],
    };
    const isPeer = (nodeId: number): boolean => this.topology.node(nodeId) !== undefined;
    return new MasterLocator(routing.env, node, {
      isConnected: (peer) => isPeer(peer) && nodeStates.get(peer) !== 'down',
      isReachable: (peer) => isPeer(peer) && [undefined, 'stopping'].includes(nodeStates.get(peer)),
      isAvailable: (peer) => isPeer(peer) && !nodeStates.has(peer),
    });
  }

  /** Changes a user as PM does. */
  private async changeUser({ name, before, after }: UserChange): Promise<{ epoch: number; isDone: boolean }> {
    const { epoch, tables, users = [], featureLevel } = this.topology.topology;
    const isDone = users.find((user) => user.name === name)?.rules === before?.rules;
    if (isDone) {
      const others = users.filter((user) => user.name !== name);
      this.publish(epoch + 1, tables, featureLevel, after === undefined ? others : [...others, after]);
    }
    return { epoch: this.topology.epoch, isDone };
  }

  publish(
    epoch: number,
    tables: readonly TableInfo[],
    featureLevel = FEATURE_LEVEL,
    users: readonly UserInfo[] = [],
  ): void {
    this.topology = new TopologyView({
      clusterId: 'c',
      epoch,
      nodes: NODES,
      tables,
      featureLevel,
      users,
    });
    this.users.topologyChanged();
    for (const { group } of this.topology.groups()) this.routing.setLeader(SELF, 1, group.groupId);
  }

  /** Creates a numbered database as PM does. A test can replace it to simulate a failure. */
  openDatabase: (number: number) => Promise<void> = async (number) => {
    const { epoch, tables } = this.topology.topology;
    const hash = tables[0]!.passwordHash;
    if (this.topology.table(`${number}`) === undefined)
      this.publish(epoch + 1, [...tables, table(number, `${number}`, 1, hash)]);
  };

  /** Connects a client. Pass the same `scheduler` to clients that share a server. */
  connect(
    port: Port = 'plain',
    deps = this.deps,
    scheduler = new FairScheduler((run) => void setImmediate(run)),
  ): Client {
    const stream = new FakeStream();
    const id = ++this.nextId;
    const options = {
      id,
      remoteAddress: `127.0.0.1:${50_000 + id}`,
      localAddress: '127.0.0.1:9221',
      limits: DEFAULT_CONNECTION_LIMITS,
      scheduler,
      memory: new ClientMemory(realEnv),
    };
    let session!: ClientSession;
    const connection = new Connection(stream, options, (one) => {
      session = new CheckedSession(deps, one, port);
      return session;
    });
    return new Client(connection, stream, session);
  }

  /** Makes another node the leader of a key's slot. */
  setRemoteLeader(of: TableInfo, key: string, nodeId: number): void {
    this.routing.setLeader(nodeId, 2, of.groups[slotOf(of, key)]!.groupId);
  }

  /** The number of requests that slots have executed. */
  served = 0;

  private serve({ groupId, request }: LocalCall): void {
    this.served++;
    const { body, kind } = request;
    assert.ok(body.kind !== 'step');
    const tableId = Math.floor((groupId - 1) / GROUPS_OF_TABLE);
    const replies =
      body.kind === 'distTxn'
        ? body.commands.map((command) => this.runAcrossSlots(groupId, kind, command))
        : body.commands.map((argv, at) =>
            this.run(this.slotOf(groupId), kind, { tableId, argv, user: body.users?.[at] }),
          );
    queueMicrotask(() => request.done({ kind: 'done', replies }));
  }

  /** Runs a command of a transaction on the keys of all slots. The simulator's tests cover the real protocol. */
  private runAcrossSlots(anchor: number, kind: 'read' | 'write', command: TableCommand): Reply {
    const info = this.topology.tableById(command.tableId)!;
    const groupIds = info.groups.map(({ groupId }) => groupId);
    const slot = this.slotOf(groupIds.includes(anchor) ? anchor : groupIds[0]!);
    slot.records = new Map(groupIds.flatMap((groupId) => [...this.slotOf(groupId).records]));
    const reply = this.run(slot, kind, command);
    const byGroup = Map.groupBy(slot.records, ([name]) => groupIdOfKey(info, fromKeyName(name)));
    for (const groupId of groupIds) this.slotOf(groupId).records = new Map(byGroup.get(groupId));
    return reply;
  }

  private run(slot: FakeSlot, kind: 'read' | 'write', { tableId, argv, user }: TableCommand): Reply {
    const machine = this.view.costs.instrument(stateMachine, { tableId, isLeader: () => true });
    const context = { ...slot.context(), user };
    if (kind === 'read') return machine.read(slot.begin(), argv, context);
    const txn = slot.begin();
    const { reply, failed } = machine.apply(txn, argv, context);
    if (!failed) slot.commit(txn);
    return reply;
  }

  private slotOf(groupId: number): FakeSlot {
    return this.slots.getOrInsertComputed(groupId, () => new FakeSlot(1000));
  }
}

/** A session that asserts before each request that no required pre-dispatch check is inactive. */
class CheckedSession extends ClientSession {
  override execute(argv: Args, reply: ReplyCallback): 'resume' | 'hold' {
    assert.equal(
      computeActiveChecks(this) & ~this.activeChecks,
      0,
      `a request check is inactive before ${argv.join(' ')}`,
    );
    return super.execute(argv, reply);
  }
}

export class Client<Handler = ClientSession> {
  constructor(
    readonly connection: Connection,
    readonly stream: FakeStream,
    readonly session: Handler,
  ) {}

  /** Sends the lines as pipelined inline commands, and returns the replies with each CRLF replaced by `|`. */
  async send(...lines: string[]): Promise<string> {
    const from = this.stream.text.length;
    this.connection.received(Buffer.from(lines.map((line) => `${line}\r\n`).join('')));
    let quiet = 0;
    for (let seen = from; quiet < 20;) {
      await turn();
      // A password check runs off the event loop, so keep waiting while requests are in flight.
      quiet = this.stream.text.length > seen || this.connection.requestsInFlight > 0 ? 0 : quiet + 1;
      seen = this.stream.text.length;
    }
    return this.stream.text.slice(from).trimEnd().replaceAll('\r\n', '|');
  }
}

export function slotOf(of: TableInfo, key: string): number {
  return slotOfHash(hash14(Buffer.from(key)), of.slots);
}
