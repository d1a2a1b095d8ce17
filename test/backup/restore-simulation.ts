/** Test fixture: restores tables within a simulated cluster, from copies of its own slots. */
import assert from 'node:assert/strict';
import { type LoadedTable, loadTable } from '../../src/backup/restore/load-table.js';
import type { RestoredSlot, RestoredTable } from '../../src/backup/restore/restored-table.js';
import { type TargetCluster, Unavailable } from '../../src/backup/restore/target-slots.js';
import type { TableInfo } from '../../src/cluster/topology.js';
import { createLoadHandler } from '../../src/node/replicas/load-handler.js';
import type { Manager } from '../../src/pm/manager.js';
import type { Reply } from '../../src/resp/reply.js';
import type { LoadHandler, LoadSlotRequest } from '../../src/rpc/services/restore-service.js';
import { pause } from '../../src/runtime/env.js';
import { metaKey, stateRange } from '../../src/slot/model/key-encoding.js';
import { comparePositions } from '../../src/slot/model/position.js';
import { intervalOf } from '../../src/slot/model/table-layout.js';
import { decodeMeta } from '../../src/slot/state/record-codec.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { readAllRows } from '../../src/storage/engine/rows.js';
import { areOperationsDone } from '../sim/admin-operations.js';
import { compareReplicas } from '../sim/checks/dumps.js';
import { FAULT_FREE_SCENARIO } from '../sim/crash-script.js';
import type { Scenario } from '../sim/scenario.js';
import type { SimCluster } from '../sim/sim-cluster.js';
import { runSimulation } from '../sim/simulate.js';
import { encodeCommand } from '../sim/workload.js';

const WAIT_MS_MAX = 120_000;
/** Reported to the loader in place of the real limit, so that values of a few pages take several batches. */
const PROPOSAL_BYTES_MAX = 64 * 1024;

function plain(reply: Reply): unknown {
  if (reply.kind === 'error') return `-${reply.text}`;
  if ('items' in reply) return reply.items.map(plain);
  if ('bytes' in reply) return reply.bytes.toString('latin1');
  return 'text' in reply ? reply.text : 'value' in reply ? Number(reply.value) : null;
}

export function withRestoreSimulation(
  scenario: Partial<Scenario>,
  body: (fixture: RestoreSimulation) => Promise<void>,
  seed = 1,
): Promise<unknown> {
  const { node } = FAULT_FREE_SCENARIO;
  const roomy = { ...node, binlog: { ...node.binlog, segmentBytes: 1 << 20, binlogBytesMax: 1 << 26 } };
  return runSimulation(
    { seed, scenario: { ...FAULT_FREE_SCENARIO, node: roomy, ...scenario } },
    async (sim) => {
      await sim.start();
      const fixture = new RestoreSimulation(sim);
      await body(fixture);
      await fixture.converge();
      await compareReplicas(sim);
      return 0;
    },
  );
}

export class RestoreSimulation {
  /** Runs before each load command is sent. The command is dropped and reported as done if this returns `drop`. */
  intercept: (request: LoadSlotRequest) => Promise<'drop' | undefined> = async () => undefined;
  readonly requests: LoadSlotRequest[] = [];
  readonly handlers: ReadonlyMap<number, LoadHandler>;
  readonly cluster: TargetCluster;

  constructor(readonly sim: SimCluster) {
    this.handlers = new Map(
      sim.machines.map((machine) => [machine.nodeId, createLoadHandler(() => machine.node)]),
    );
    const { tableRestores } = this.manager;
    const env = sim.placement.pm!.proc;
    const api: TargetCluster['api'] = {
      topology: async () => this.manager.topology!,
      begin: (table, existing) => tableRestores.begin(table, existing),
      spread: (table) => tableRestores.spread(table),
      finish: (tableId, restoreId) => tableRestores.finish(tableId, restoreId),
      load: async ({ nodeId }, request) => {
        if (await this.intercept(request))
          return { outcome: 'done', result: '{}', proposalBytesMax: PROPOSAL_BYTES_MAX };
        await pause(env, env.random.below(20));
        const response = await Promise.race([this.handlers.get(nodeId)!(request), pause(env, 2000)]);
        if (response === undefined) throw new Unavailable('timed out');
        if (response.outcome === 'done') this.requests.push(request);
        return { ...response, proposalBytesMax: PROPOSAL_BYTES_MAX };
      },
    };
    this.cluster = { env, api };
  }

  get manager(): Manager {
    return this.sim.placement.pm!.manager;
  }

  table(name: string): TableInfo {
    return this.manager.state().tables.find((table) => table.name === name)!;
  }

  /** Advances virtual time until the promise settles. */
  async run<Result>(promise: Promise<Result>): Promise<Result> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => {
      isSettled = true;
    });
    await this.sim.wait('a call', WAIT_MS_MAX, () => isSettled);
    return promise;
  }

  async converge(): Promise<void> {
    const { sim } = this;
    await this.run(this.manager.waitForTopologyPropagation());
    await sim.wait(
      'the cluster to converge',
      WAIT_MS_MAX,
      () => areOperationsDone(sim.placement) && sim.hasConverged(),
    );
  }

  /** Sends the commands one by one on a new connection. An error is returned as its text after a `-`. */
  send(table: string, commands: readonly (readonly string[])[]): Promise<unknown[]> {
    return new Promise((resolve) => {
      const replies: unknown[] = [];
      const reply = (received: Reply): void => {
        const next = commands[replies.push(plain(received)) - 1];
        if (next === undefined) resolve(replies.slice(1));
        else client.send(encodeCommand(next));
      };
      const client = this.sim.connect(1, { reply, closed: () => {} })!;
      client.send(encodeCommand(['SELECT', table]));
    });
  }

  async query(table: string, commands: readonly (readonly string[])[]): Promise<unknown[]> {
    const replies = await this.run(this.send(table, commands));
    assert.deepEqual(
      replies.filter((reply) => /^-[A-Z]/.test(String(reply))),
      [],
    );
    return replies;
  }

  async capture(name: string): Promise<RestoredTable> {
    await this.converge();
    const table = this.table(name);
    const slots: RestoredSlot[] = [];
    for (const [slot, { groupId }] of table.groups.entries()) {
      const node = this.sim.machines.find((machine) => machine.node?.replicas.get(groupId)?.isLeader)!.node!;
      await this.run(node.checkpointer.runRound());
      const { stateId } = node.replicas.get(groupId)!.state;
      const rows = await this.run(readAllRows(node.engine, stateRange(stateId)));
      const engine = new MemoryEngine();
      await engine.write(
        rows.map(([key, value]) => ({ kind: 'put', key, value })),
        { sync: true },
      );
      const meta = decodeMeta((await engine.get(metaKey(stateId)))!);
      slots.push({ groupId, interval: intervalOf(table, slot), engine, stateId, meta });
    }
    slots.sort((a, b) => comparePositions(a.interval.from, b.interval.from));
    return {
      table,
      timeMs: this.cluster.env.wallMs(),
      async *slots() {
        yield* slots;
      },
    };
  }

  startRestore(source: RestoredTable, name: string): Promise<LoadedTable> {
    return loadTable(this.cluster, source, { name, sharedPassword: undefined });
  }

  restore(source: RestoredTable, name: string): Promise<LoadedTable> {
    return this.run(this.startRestore(source, name)).finally(() => this.converge());
  }
}
