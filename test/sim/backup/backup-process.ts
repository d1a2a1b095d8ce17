/**
 * Runs `talus backup` in the simulator, against the nodes' own backup readers and an object store in memory. A
 * request that is in flight when the process is killed may still take effect.
 */
import { type BackupRequest, type BackupResult, runBackups } from '../../../src/backup/follow/backup.js';
import { type BackupNode, ClusterSource, peerAddress } from '../../../src/backup/follow/cluster-source.js';
import { FOLLOW_LIMITS } from '../../../src/backup/follow/limits.js';
import type { BackupStore } from '../../../src/backup/store.js';
import type { BackupStatus } from '../../../src/cluster/backup-status.js';
import { createBackupReader } from '../../../src/node/backup/log-server.js';
import type { Node } from '../../../src/node/node.js';
import { NotReadable } from '../../../src/rpc/services/backup-service.js';
import { every, pause, silentLog } from '../../../src/runtime/env.js';
import type { SimCluster } from '../sim-cluster.js';
import { SimProcess } from '../sim-env.js';
import type { SimMachine } from '../sim-machine.js';

/** Small enough that a few kilobytes take several packs, index blocks and snapshots. */
export const SMALL_LIMITS = {
  ...FOLLOW_LIMITS,
  logPackBytes: 4096,
  snapshotPackBytes: 4096,
  recentRangesMax: 3,
  logBytesMin: 300_000,
  pollMs: 200,
};
export const RESUMABLE_MS = 3000;
const LATENCY_MS_MAX = 4;
const FIRST_OWNER_ID = 100_000;

export class MemoryStore implements BackupStore {
  constructor(readonly objects = new Map<string, Buffer>()) {}

  async put(name: string, bytes: Buffer) {
    this.objects.set(name, Buffer.from(bytes));
  }

  async get(name: string, range?: { at: number; bytes: number }) {
    return this.objects.get(name)?.subarray(range?.at, range && range.at + range.bytes);
  }

  async list(prefix: string, after = '') {
    return [...this.objects.keys()].filter((name) => name.startsWith(prefix) && name > after).sort();
  }

  async remove(name: string) {
    this.objects.delete(name);
  }
}

export class SimBackups {
  readonly store = new MemoryStore();
  readonly results: BackupResult[] = [];
  readonly notes: string[] = [];
  status: BackupStatus | undefined;
  /** Called before each request to the store. It may delay or fail the request. */
  onRequest = (_method: string, _name: string): unknown => undefined;
  /** How far the clock of each new process is ahead. */
  wallOffsetMs = 0;
  /** Called before a node is asked to confirm its logs. It may delay the request. */
  onConfirm = (_node: number): unknown => undefined;
  onCall: (machine: SimMachine) => Promise<void> = async () => {};
  private processes = 0;

  constructor(readonly sim: SimCluster) {}

  /** A process on a machine of its own. */
  newProcess(): SimProcess {
    const ownerId = FIRST_OWNER_ID + ++this.processes;
    const clock = { rate: 1, wallOffsetMs: this.wallOffsetMs, suspensions: [] };
    return new SimProcess(this.sim.scheduler, ownerId, clock, this.sim.rng(ownerId), silentLog);
  }

  /** The promise never settles if the process is killed. */
  start(options: Partial<BackupRequest> = {}): { readonly proc: SimProcess; readonly done: Promise<void> } {
    const proc = this.newProcess();
    const done = runBackups({
      store: this.storeOf(proc),
      env: proc,
      limits: SMALL_LIMITS,
      tables: [],
      intervalMs: 0,
      keepMs: undefined,
      isFull: false,
      note: (text) => this.notes.push(text),
      onProgress: () => {},
      onBackup: (result) => this.results.push(result),
      withSource: (use) => {
        const { nodes } = this.sim.placement.topology!;
        const machineAt = (address: string): SimMachine =>
          this.sim.machines.find(
            ({ nodeId }) => nodeId === nodes.find((node) => peerAddress(node) === address)!.nodeId,
          )!;
        return use(
          new ClusterSource(nodes.map(peerAddress), (address) => this.connect(proc, machineAt(address))),
        );
      },
      ...options,
    });
    return { proc, done };
  }

  async once(options: Partial<BackupRequest> = {}): Promise<BackupResult> {
    await this.start(options).done;
    return this.results.at(-1)!;
  }

  private storeOf(proc: SimProcess): BackupStore {
    const { store, sim } = this;
    const send = async <T>(method: string, name: string, run: () => Promise<T>): Promise<T> => {
      await this.onRequest(method, name);
      await new Promise<void>((arrive) =>
        sim.scheduler.after(proc.random.below(1000 * LATENCY_MS_MAX), 'store', undefined, arrive),
      );
      return run().finally(() => latency(proc));
    };
    return {
      put: (name, bytes) => send('put', name, () => store.put(name, bytes)),
      get: (name, range) => send('get', name, () => store.get(name, range)),
      list: (prefix, after) => send('list', prefix, () => store.list(prefix, after)),
      remove: (name) => send('remove', name, () => store.remove(name)),
    };
  }

  private connect(proc: SimProcess, machine: SimMachine): BackupNode {
    const call = <T>(run: (node: Node) => T | Promise<T>) =>
      this.onCall(machine).then(() => callNode(proc, machine, machine.node, run));
    async function* stream<T>(open: (node: Node) => AsyncIterable<T>) {
      const { node, proc: server } = machine;
      const parts = await call(() => open(node!)[Symbol.asyncIterator]());
      const cancel = (): void => {
        watchdog.cancel();
        if (machine.node === node) parts.return?.().catch(() => {});
      };
      const watchdog = every(server!, 100, () => proc.alive || cancel());
      try {
        for (;;) {
          const next = await callNode(proc, machine, node, () => parts.next());
          if (next.done) return;
          yield next.value;
        }
      } finally {
        cancel();
      }
    }
    return {
      topology: () => call((node) => node.publishedTopology().topology),
      describe: () => call(() => ({ restoredFrom: '', security: undefined })),
      listLogs: async (tableIds) => {
        if (tableIds.length > 0) await this.onConfirm(machine.number);
        return call((node) => {
          machine.isBackedUp = true;
          return readerOf(node).listLogs(tableIds);
        });
      },
      readLogs: (reads) => stream((node) => readerOf(node).readLogs(reads)),
      readSnapshot: (read) => stream((node) => readerOf(node).readSnapshot(read)),
      reportStatus: (status) =>
        call(() => {
          this.status = status;
        }),
      close: () => {},
    };
  }
}

const readers = new WeakMap<Node, ReturnType<typeof createBackupReader>>();

function readerOf(node: Node) {
  if (!readers.has(node))
    readers.set(
      node,
      createBackupReader(() => node, RESUMABLE_MS),
    );
  return readers.get(node)!;
}

function latency(proc: SimProcess): Promise<void> {
  return pause(proc, proc.random.float() * LATENCY_MS_MAX);
}

/** Rejects if the node stops before it has answered. Any other unexpected error fails the backup. */
async function callNode<T>(
  proc: SimProcess,
  machine: SimMachine,
  node: Node | undefined,
  run: (node: Node) => T | Promise<T>,
): Promise<T> {
  const isDown = (): boolean => node === undefined || machine.node !== node || node.stopping;
  const down = () => new NotReadable('elsewhere', `node ${machine.number} is down`);
  await latency(proc);
  if (isDown()) throw down();
  return new Promise<T>((resolve, reject) => {
    const fail = (error: unknown): void => {
      watchdog.cancel();
      reject(isDown() ? down() : error);
    };
    const watchdog = every(proc, 50, () => isDown() && fail(undefined));
    Promise.resolve(run(node!)).then(resolve, fail).finally(watchdog.cancel);
  }).finally(() => latency(proc));
}
