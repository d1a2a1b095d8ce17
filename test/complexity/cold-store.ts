/**
 * Large keys in a real storage engine, on which commands run with an empty buffer pool. Their changes are never
 * checkpointed, so each run finds the same keys. Leaders, followers and restores all apply entries this way.
 */

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ReplayedSlot } from '../../src/backup/restore/replayed-slot.js';
import { createDisk, Workspace } from '../../src/backup/restore/workspace.js';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { Execution } from '../../src/node/txn/execution.js';
import { FetchBudget } from '../../src/node/txn/fetched-rows.js';
import type { Participants } from '../../src/node/txn/participant.js';
import { collectKeys, noKeys } from '../../src/node/txn/pending-txn.js';
import { RemoteParticipant, RequestedKeys } from '../../src/node/txn/remote-participant.js';
import type { TableTxn } from '../../src/node/txn/table-txn.js';
import { array, bulk, integer, NULL, type Reply } from '../../src/resp/reply.js';
import { type Env, silentLog, yieldToEventLoop } from '../../src/runtime/env.js';
import { systemEnv } from '../../src/runtime/system-env.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { EntryExecution } from '../../src/slot/apply/entry-execution.js';
import type { InternalCommand } from '../../src/slot/model/internal-commands.js';
import { keyInState, rowName } from '../../src/slot/model/key-encoding.js';
import { decodeEntry, encodeEntry } from '../../src/slot/model/log-entry.js';
import { encodeRows } from '../../src/slot/state/buffer/layer.js';
import { Loader } from '../../src/slot/state/pool/loader.js';
import type { PageId } from '../../src/slot/state/pool/page-pool.js';
import { emptyPoolStats } from '../../src/slot/state/pool/pool-stats.js';
import { SharedPool } from '../../src/slot/state/pool/shared-pool.js';
import { SlotState } from '../../src/slot/state/slot-state.js';
import { BaseView } from '../../src/slot/state/view.js';
import type { Commands } from './cold-cases.js';

export const NOW_MS = 1_700_000_000_000;
const ALL_KEYS = { from: 0, to: 16_384 };
const TOPOLOGY = new TopologyView({
  clusterId: 'cold',
  epoch: 1,
  featureLevel: FEATURE_LEVEL,
  nodes: [],
  tables: [
    {
      tableId: 1,
      name: 'cold',
      slots: 1,
      replicas: 1,
      mode: 'quorum',
      groups: [{ groupId: 1, birthNodeIds: [1] }],
    },
  ],
});

/** Encodes commands as a log entry. They are a transaction if they start with MULTI. */
export function entryOf(commands: Commands, featureLevel = FEATURE_LEVEL): Buffer {
  const inner = withoutMulti(commands);
  const body = { kind: inner === commands ? 'pipelined' : 'atomic', commands: inner } as const;
  return encodeEntry({ featureLevel, timeMs: NOW_MS, seedHigh: 1, seedLow: 2, bodies: [body] });
}

function withoutMulti(commands: Commands): Commands {
  return String(commands[0]![0]) === 'multi' ? commands.slice(1, -1) : commands;
}

export class ColdStore {
  private constructor(
    private readonly directory: string,
    readonly workspace: Workspace,
    readonly stored: ReplayedSlot,
  ) {}

  static async create(fill: Commands): Promise<ColdStore> {
    const directory = mkdtempSync(join(tmpdir(), 'talus-cold-'));
    const workspace = await Workspace.open(systemEnv(silentLog), await createDisk(directory));
    const configuration = {
      voters: [1],
      learners: [],
      votersOutgoing: [],
      learnersNext: [],
      autoLeave: false,
    };
    const meta = { appliedIndex: 0, appliedTerm: 0, timeMs: 0, keys: 0, configuration };
    const stateId = workspace.checkpointer.newStateId();
    const stored = await ReplayedSlot.open(workspace, 1, ALL_KEYS, { stateId, meta });
    await stored.apply({ index: 1, term: 1, kind: 'command', data: entryOf(fill) });
    await stored.checkpoint();
    stored.state.evict(0);
    return new ColdStore(directory, workspace, stored);
  }

  async open(settings: PoolSettings, env = this.workspace.env): Promise<ColdSlot> {
    const { engine, checkpointer } = this.workspace;
    const state = new SlotState(
      engine,
      checkpointer.newStateId,
      this.stored.state.stateId,
      this.stored.meta,
      {},
    );
    await state.open();
    return new ColdSlot(env, this.workspace, state, settings);
  }

  async close(): Promise<void> {
    await this.workspace.close();
    rmSync(this.directory, { recursive: true });
  }
}

export type PoolSettings = ConstructorParameters<typeof SharedPool>[0];

export class ColdSlot {
  readonly shared;
  /** The arguments of all attempts so far. */
  argumentsProcessed = 0;
  announceStall = (_forMs: number): void => {};
  readonly fatal = assert.ifError;
  private readonly loader: Loader;
  private index = 1;
  private readonly machine: typeof stateMachine = {
    ...stateMachine,
    apply: (txn, argv, context) => {
      this.argumentsProcessed += argv.length;
      return stateMachine.apply(txn, argv, context);
    },
    applySuspendable: (txn, argv, context, suspension) => {
      this.argumentsProcessed += argv.length;
      return stateMachine.applySuspendable!(txn, argv, context, suspension);
    },
  };

  constructor(
    readonly env: Env,
    readonly disks: Workspace,
    readonly state: SlotState,
    settings: PoolSettings,
  ) {
    this.shared = { stats: emptyPoolStats(), pool: new SharedPool(settings) };
    this.loader = new Loader(this, state);
  }

  async apply(entry: Buffer): Promise<readonly Reply[]> {
    const { loader } = this;
    const execution = new EntryExecution(this.state, this.machine, decodeEntry(entry), ++this.index);
    for (let needs = execution.resume(loader); needs !== undefined; needs = execution.resume(loader)) {
      if (needs.length > 0) assert.ifError(await loader.load(needs, execution.progress, execution));
      await yieldToEventLoop(this.env);
    }
    loader.release(execution);
    return execution.replies[0]!;
  }

  /** Returns a hash of the rows that a checkpoint would write. */
  digestOfChanges(): string {
    const { tables, stateId } = this.state.buffer.active;
    const writes = tables.flatMap((table) => [...encodeRows(stateId, table.kind, table)]);
    const rows = new Map(writes.map((row) => [row.key.toString('latin1'), row]));
    const hash = createHash('sha1');
    for (const key of [...rows.keys()].sort()) {
      const row = rows.get(key)!;
      hash.update(row.key).update(row.kind === 'put' ? row.value : row.kind);
    }
    return hash.digest('hex');
  }

  /** Runs the commands as a transaction on another node does, which fetches the stored rows. Nothing is applied. */
  async coordinate(commands: Commands): Promise<readonly Reply[]> {
    return (await this.runTxn(commands)).replies;
  }

  /** Like `coordinate`, but also returns the buffered changes. */
  async runTxn(commands: Commands): Promise<{ readonly replies: Reply[]; readonly txn: TableTxn }> {
    const { env, machine: stateMachine } = this;
    const participant = new RemoteParticipant(
      'txn',
      async (_kind, command) => ({ kind: 'done', replies: [await this.fetch(command)] }),
      false,
      new FetchBudget(Number.POSITIVE_INFINITY),
      new RequestedKeys(),
      () => undefined,
    );
    const participants: Participants = {
      logsEffects: true,
      stampMs: 0,
      find: () => participant,
      join: async () => {},
      require: async () => {},
      check: () => {},
      confirm: () => undefined,
      commit: () => assert.fail('nothing is committed'),
      release: () => {},
    };
    const empty = new SlotState(this.disks.engine, () => 0, 0, { keys: 1 }, {});
    const deps = {
      env,
      topology: TOPOLOGY,
      stateMachine,
      keyspaceEventsEnabled: false,
      stateOf: () => empty,
    };
    const execution = new Execution(deps, participants, NOW_MS, false);
    const { shared, announceStall } = this;
    const anchor = { descriptor: { groupId: 1 }, env, shared, announceStall } as NodeSlot;
    const source = { anchor, session: 'cold', trackingNodeId: undefined, readBytesMax: 2 ** 30 };
    const unit = withoutMulti(commands).map((argv) => ({ tableId: 1, argv }));
    const declared = new Map([[1, noKeys()]]);
    collectKeys(declared, unit, TOPOLOGY, stateMachine);
    await participant.confirm();
    await participant.preload(declared.get(1)!);
    const replies: Reply[] = [];
    await execution.run(unit, source, replies);
    return { replies, txn: execution.txns.get(1)! };
  }

  private async fetch(command: InternalCommand): Promise<Reply> {
    // Commands that read whole slots are not measured here, and find no keys.
    if (command.kind === 'fetchNames') return array([NULL]);
    assert.equal(command.kind, 'fetch');
    const names = [...command.heads, ...command.keys].map((key) => rowName(key, false)).concat(command.pages);
    this.shared.stats.pagesLoaded += names.length;
    const rows = await this.disks.engine.getMany(names.map((name) => keyInState(this.state.stateId, name)));
    const header = [integer(NOW_MS), integer(this.state.keys), integer(0), bulk('grant'), NULL];
    return array([...header, ...rows.map((row) => (row === undefined ? NULL : bulk(row)))]);
  }
}

/** Counts page accesses, and records which pages were used. */
export class PageTrace {
  accesses = 0;
  private readonly used = new Map<string, Set<number>>();

  async during<Result>(run: () => Promise<Result>): Promise<Result> {
    const { readPage } = BaseView.prototype;
    const record = ({ generation: { name }, page }: PageId): void => {
      this.accesses++;
      if (this.used.get(name)?.add(page) === undefined) this.used.set(name, new Set([page]));
    };
    BaseView.prototype.readPage = function (pageId) {
      record(pageId);
      return readPage.call(this, pageId);
    };
    try {
      return await run();
    } finally {
      BaseView.prototype.readPage = readPage;
    }
  }

  get pagesUsed(): number {
    return [...this.used.values()].reduce((sum, { size }) => sum + size, 0);
  }

  has({ generation, page }: PageId): boolean {
    return this.used.get(generation.name)?.has(page) === true;
  }
}

/** Returns lists that collect the keys and pages that the state loads. */
export function recordLoads(state: SlotState): { readonly keys: Buffer[]; readonly pages: PageId[] } {
  const loaded = { keys: [] as Buffer[], pages: [] as PageId[] };
  const { loadPages, loadPageNow, loadNow, loadUncached } = state;
  state.loadPages = (pages, ...rest) => {
    loaded.pages.push(...pages);
    return loadPages.call(state, pages, ...rest);
  };
  state.loadPageNow = (page, ...rest) =>
    loadPageNow.call(state, page, ...rest) && loaded.pages.push(page) > 0;
  state.loadUncached = (names, ...rest) => {
    loaded.keys.push(...names.map((name) => Buffer.from(name, 'latin1')));
    return loadUncached.call(state, names, ...rest);
  };
  state.loadNow = (names, ...rest) => {
    const count = loadNow.call(state, names, ...rest);
    loaded.keys.push(...names.slice(0, count).map((name) => Buffer.from(name, 'latin1')));
    return count;
  };
  return loaded;
}
