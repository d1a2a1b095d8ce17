/**
 * Restores a backup as a cluster of one node, in a folder that `talus start` can run and `talus init` can adopt (adopt-restored-cluster.ts): the node's engine and binlog are written as the node
 * itself would have left them, and the metadata is founded anew from the topology of that time.
 *
 * The node finds its slots with states and logs, elects itself, applies what is behind the states, and finishes what units over several slots
 * had decided. So nothing here needs to know what commands do.
 */

import { join } from 'node:path';
import type { GroupInfo, Topology } from '../cluster/topology.js';
import { IDENTITY_FILE, identityRow, TOPOLOGY_FILE } from '../node/identity/data-directory.js';
import { writeJson } from '../node/identity/json-files.js';
import { descriptorOf } from '../node/replicas/new-members.js';
import { newId } from '../pm/catalog.js';
import { recovered } from '../pm/initial-metadata.js';
import { writeMetadata } from '../pm/recover-metadata.js';
import { wantedCopies, withCopies } from '../pm/replicas/replica-count.js';
import { EmbeddedStore } from '../pm/stores/embedded.js';
import type { Env } from '../runtime/env.js';
import { encodeMark } from '../slot/checkpoint/state-switch.js';
import { keyInState, metaKey, nodeKey } from '../slot/model/key-encoding.js';
import { timeOf } from '../slot/model/log-entry.js';
import {
  encodeDescriptor,
  initialConfiguration,
  memberOf,
  type ReplicaDescriptor,
} from '../slot/model/replica-descriptor.js';
import { RowAssembler } from '../slot/snapshot/row-stream.js';
import { encodeMeta } from '../slot/state/record-codec.js';
import type { Binlog, BinlogEntry, BinlogRecord } from '../storage/binlog/binlog.js';
import { openBinlog } from '../storage/binlog/recovery.js';
import { sealEngine } from '../storage/engine/checksum-engine.js';
import type { Engine, EngineWrite } from '../storage/engine/engine.js';
import { openEngineFolder } from '../storage/engine/engine-directory.js';
import { nodeFiles } from '../storage/node-files.js';
import { u32 } from '../util/bytes.js';
import { pushAll } from '../util/lists.js';
import { closedCut, type UnitStep, unitSteps } from './consistent-cut.js';
import { EntryFrames } from './entry-frames.js';
import { type KeptSlot, type KeptState, type Manifest, metaOf } from './manifest.js';
import { PackReader } from './packs.js';
import type { BackupStore } from './store.js';

export interface RestoreRequest {
  readonly store: BackupStore;
  readonly manifest: Manifest;
  /** Undefined: everything that the backup's last run had. */
  readonly toMs: number | undefined;
  /** Must be empty, or not exist. */
  readonly folder: string;
  readonly env: Env;
  readonly progress: (slotsDone: number, slots: number) => void;
}

/** Most by which slots' clocks differ. */
const CLOCKS_MS = 5 * 60_000;
const NODE_ID = 1;
const NODE_NAME = 'node-1';
const MEMBER = memberOf(NODE_ID, 0);
const BINLOG = {
  segmentBytes: 64 * 1024 * 1024,
  binlogBytesMax: Number.MAX_SAFE_INTEGER,
  freeBytesMin: 0,
  onPinned: () => {},
};

interface Planned {
  readonly slot: KeptSlot;
  readonly state: KeptState;
  readonly after: number;
}

export async function restore(request: RestoreRequest): Promise<Topology> {
  const { env, folder, manifest, toMs } = request;
  const packs = new PackReader(request.store);
  const plans = manifest.slots.map((slot) => planOf(slot, toMs));
  const cut = await cutOf(packs, plans, manifest, toMs);
  const topology = alone(manifest.topology, newId(env));
  const files = nodeFiles(join(folder, NODE_NAME));
  await files.makeFolder('.');
  const { engine: raw } = await openEngineFolder(join(folder, NODE_NAME, 'engine'));
  const engine = await sealEngine(raw);
  const { binlog } = await openBinlog(files, BINLOG, () => 0);
  const descriptors = new Map(descriptorsOf(topology).map((one) => [one.groupId, one]));
  for (const [at, plan] of plans.entries()) {
    const descriptor = descriptors.get(plan.slot.groupId)!;
    await new SlotWriter(packs, engine, binlog, descriptor, at + 1).write(plan, cut.get(descriptor.groupId)!);
    request.progress(at + 1, plans.length);
  }
  await binlog.close();
  await engine.close();
  await writeJson(files, TOPOLOGY_FILE, topology);
  await foundMetadata(join(folder, 'pm-1'), topology, env);
  // Written last: without this file the folder belongs to no node.
  await writeJson(
    files,
    IDENTITY_FILE,
    identityRow({ clusterId: topology.clusterId, nodeId: NODE_ID }, NODE_NAME),
  );
  return topology;
}

function planOf(slot: KeptSlot, toMs = Number.POSITIVE_INFINITY): Planned {
  const state = slot.states.findLast(({ usableFromMs }) => usableFromMs <= toMs);
  if (state === undefined)
    throw new Error(`the backup begins later, at ${new Date(slot.states[0]!.usableFromMs).toISOString()}`);
  return { slot, state, after: metaOf(state)?.appliedIndex ?? 0 };
}

async function cutOf(
  packs: PackReader,
  plans: readonly Planned[],
  manifest: Manifest,
  toMs: number | undefined,
): Promise<ReadonlyMap<number, number>> {
  const cut = new Map<number, number>();
  const steps: UnitStep[] = [];
  const aroundMs = toMs ?? manifest.throughMs;
  for (const { slot, state, after } of plans) {
    const { groupId } = slot;
    let last = toMs === undefined ? slot.settledIndex : Math.max(after, state.settledIndex);
    for await (const { index, kind, data } of entriesAfter(packs, slot, after)) {
      if (kind !== 'command') continue;
      const timeMs = timeOf(data);
      if (toMs !== undefined && timeMs <= toMs) last = Math.max(last, index);
      if (Math.abs(timeMs - aroundMs) <= CLOCKS_MS || index > last)
        pushAll(steps, unitSteps(groupId, index, data));
      if (toMs !== undefined && timeMs > toMs + CLOCKS_MS) break;
    }
    cut.set(groupId, last);
  }
  return closedCut(cut, steps);
}

async function* entriesAfter(
  packs: PackReader,
  slot: KeptSlot,
  after: number,
): AsyncGenerator<BinlogEntry, void> {
  for (const log of slot.log) {
    if (log.last <= after) continue;
    const frames = new EntryFrames();
    for (const piece of log.entries)
      for (const entry of frames.add(await packs.read(piece))) if (entry.index > after) yield entry;
  }
}

/** Writes one slot's part of the node's data. */
class SlotWriter {
  constructor(
    private readonly packs: PackReader,
    private readonly engine: Engine,
    private readonly binlog: Binlog,
    private readonly descriptor: ReplicaDescriptor,
    /** Id of the replica and of its state: both are counted from 1 in a new folder. */
    private readonly id: number,
  ) {}

  async write({ slot, state, after }: Planned, last: number): Promise<void> {
    const { binlog, descriptor, id: replicaId } = this;
    const born = { kind: 'birth', replicaId, descriptor: encodeDescriptor(descriptor) } as const;
    const records: BinlogRecord[] = [born];
    let term = metaOf(state)?.appliedTerm ?? 0;
    if (after > 0) {
      await this.writeState(state);
      records.push({ kind: 'snapshot', replicaId, index: after, term, mark: encodeMark(this.id) });
    }
    await binlog.append(records);
    for await (const run of runsOf(entriesAfter(this.packs, slot, after), last)) {
      term = run.at(-1)!.term;
      await binlog.append([{ kind: 'entries', replicaId, entries: run }]);
    }
    await binlog.append([{ kind: 'hardState', replicaId, term, votedFor: 0, commit: Math.max(after, last) }]);
  }

  private async writeState(state: KeptState): Promise<void> {
    const rows = new RowAssembler();
    for (const piece of state.rows) {
      const batch = rows.add(await this.packs.read(piece)).map(({ key, value }): EngineWrite => {
        return { kind: 'put', key: keyInState(this.id, key), value };
      });
      await this.engine.write(batch, { sync: false });
    }
    const meta = encodeMeta({ ...metaOf(state)!, configuration: initialConfiguration(this.descriptor) });
    const id = u32(this.id);
    const named: EngineWrite[] = [
      { kind: 'put', key: metaKey(this.id), value: meta },
      { kind: 'put', key: nodeKey('state', this.id), value: id },
      { kind: 'put', key: nodeKey('counter', 0), value: id },
    ];
    await this.engine.write(named, { sync: true });
  }
}

const RUN_BYTES = 4 * 1024 * 1024;

/** The log up to `last`, some megabytes at a time. Entries that changed the group's members are emptied: the restored group has other ones. */
async function* runsOf(
  entries: AsyncIterable<BinlogEntry>,
  last: number,
): AsyncGenerator<readonly BinlogEntry[], void> {
  let run: BinlogEntry[] = [];
  let bytes = 0;
  for await (const entry of entries) {
    if (entry.index > last) break;
    run.push(entry.kind === 'configuration' ? { ...entry, kind: 'empty', data: Buffer.alloc(0) } : entry);
    bytes += entry.data.length;
    if (bytes < RUN_BYTES) continue;
    yield run;
    run = [];
    bytes = 0;
  }
  if (run.length > 0) yield run;
}

/** The topology with the same tables and slots, all of them on one node of another cluster. */
function alone(topology: Topology, clusterId: string): Topology {
  const { removedNodeIds: _, nodes, tables, ...rest } = topology;
  const [{ boot: _boot, registeredEpoch: _epoch, machine: _machine, ...node }] = nodes as [
    Topology['nodes'][number],
  ];
  const onNode = ({ groupId }: GroupInfo): GroupInfo => ({ groupId, birthNodeIds: [NODE_ID] });
  return {
    ...rest,
    clusterId,
    nodes: [{ ...node, nodeId: NODE_ID, name: NODE_NAME, host: '127.0.0.1', zone: '' }],
    tables: tables.map((table) => ({
      ...table,
      ...withCopies(wantedCopies(table), 1),
      groups: table.groups.map(onNode),
    })),
  };
}

function descriptorsOf({ tables }: Topology): readonly ReplicaDescriptor[] {
  return tables.flatMap((table) =>
    table.groups.map((group, slot) => descriptorOf({ table, slot, group }, MEMBER, [MEMBER])),
  );
}

async function foundMetadata(folder: string, topology: Topology, env: Env): Promise<void> {
  const store = await EmbeddedStore.open(join(folder, 'metadata'), env);
  try {
    await writeMetadata(store, recovered(topology, newId(env), env.wallMs()));
  } finally {
    await store.close();
  }
}
