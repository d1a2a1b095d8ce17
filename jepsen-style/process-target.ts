/** Presents a cluster of real processes to the randomized test of all features (`test/everything/`). */
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { ReplyDecoder } from '../src/resp/decoder.js';
import { type AdminClient, AdminError } from '../src/rpc/admin/admin-client.js';
import type { AdminSlot } from '../src/rpc/admin/admin-wire.js';
import type { Link, SlotPlacement, TableSpec, Target } from '../test/everything/target.js';
import type { ClientEvents } from '../test/sim/client-connection.js';
import { adminClient } from '../testkit/admin.js';
import { waitUntil } from '../testkit/processes.js';
import { REQUEST_TIMEOUT_MS } from './checkers/uncertain.js';
import { type Cluster, nodeName } from './cluster.js';
import type { Recorder } from './recorder.js';

const SETTLE_MS_MAX = 120_000;
const POLL_MS = 100;

export class ProcessTarget implements Target {
  readonly isPunctual = false;
  readonly nodes: number;
  readonly counters = new Map<string, number>();
  readonly admin: AdminClient;
  readonly sleep = (ms: number): Promise<void> => sleep(ms);
  readonly wallMs = Date.now;
  private readonly events: Promise<unknown>[] = [];
  /** The nodes that have been stopped since the cluster last settled. */
  private readonly stopped = new Set<number>();

  constructor(
    private readonly cluster: Cluster,
    private readonly recorder: Recorder,
  ) {
    this.nodes = cluster.nodes.length;
    this.admin = adminClient(cluster.pmAddress);
  }

  async connect(node: number, events: ClientEvents): Promise<Link | undefined> {
    const socket = connect({ ...this.cluster.nodes[node - 1]!, noDelay: true });
    if (!(await once(socket, 'connect').then(Boolean, () => false))) return undefined;
    const decoder = new ReplyDecoder();
    socket.on('error', () => {}).on('close', events.closed);
    socket.on('data', (chunk: Buffer) => {
      decoder.feed(chunk);
      for (let reply = decoder.next(); reply !== undefined; reply = decoder.next()) events.reply(reply);
    });
    return {
      send: (bytes) => void socket.write(bytes),
      abort: () => void socket.off('close', events.closed).destroy(),
    };
  }

  log(line: string): void {
    this.recorder.fault('log', line);
  }

  count(what: string): void {
    this.counters.set(what, (this.counters.get(what) ?? 0) + 1);
  }

  createTable({ name, slots, isAsync, isByRange }: TableSpec): Promise<unknown> {
    const mode = isAsync ? 'TABLE_MODE_ASYNC' : 'TABLE_MODE_QUORUM';
    return this.admin.createTable({ name, slots, mode, byRange: isByRange });
  }

  /** PM may refuse a drop while a slot's leader is down, and then asks for a retry. */
  async dropTable(table: string): Promise<unknown> {
    const deadlineMs = Date.now() + SETTLE_MS_MAX;
    for (;;)
      try {
        return await this.admin.dropTable(table);
      } catch (error) {
        const isRefused = error instanceof AdminError && error.message.includes('unfinished transactions');
        if (!isRefused || this.stopped.size === 0 || Date.now() > deadlineMs) throw error;
        this.count('drop refused');
      }
  }

  setLimit(name: string, sizeLimitBytes: number, evictionPolicy: string): Promise<unknown> {
    return this.admin.setTableLimit({ name, sizeLimitBytes, evictionPolicy });
  }

  async slotsOf(table: string): Promise<readonly SlotPlacement[]> {
    const nodes = await this.admin.listNodes();
    const numbers = new Map(nodes.map(({ nodeId, name }) => [nodeId, Number(name.replace(/\D/g, ''))]));
    return (await this.admin.listSlots(table)).map(({ leaderNodeId, wishedNodeIds }) => ({
      leader: numbers.get(leaderNodeId),
      replicas: wishedNodeIds.map((nodeId) => numbers.get(nodeId)!),
    }));
  }

  split(table: string, slot: number, key = ''): Promise<boolean> {
    return isAccepted(this.admin.splitSlot({ table, slot, at: 0, atKey: Buffer.from(key) }));
  }

  merge(table: string, slot: number): Promise<boolean> {
    return isAccepted(this.admin.mergeSlot({ table, slot }));
  }

  move(table: string, slot: number, from: number, to: number): Promise<boolean> {
    return isAccepted(this.admin.moveSlot({ table, slot, fromNode: nodeName(from), toNode: nodeName(to) }));
  }

  transfer(table: string, slot: number, to: number): Promise<boolean> {
    return isAccepted(this.admin.transferLeader({ table, slot, toNodeId: 0, toNode: nodeName(to) }));
  }

  kill(node: number): void {
    this.stopAndStart(node, (name) => this.cluster.kill(name));
  }

  restart(node: number): void {
    this.stopAndStart(node, (name) => this.cluster.terminate(name));
  }

  compact(node: number): void {
    const follow = async (): Promise<void> => {
      for await (const _ of this.admin.compact(nodeName(node)));
    };
    this.inBackground(isAccepted(follow()));
  }

  async settle(): Promise<void> {
    await Promise.all(this.events.splice(0));
    const down = this.stopped.size > 0 ? await this.cluster.unresponsiveNodes() : [];
    this.stopped.clear();
    if (down.length > 0) throw new Error(`nodes ${down.join(', ')} did not recover`);
    if (!(await waitUntil(() => this.isSettled(), SETTLE_MS_MAX, POLL_MS)))
      throw new Error(`the cluster did not settle: ${JSON.stringify(await this.admin.getCluster())}`);
  }

  private async isSettled(): Promise<boolean> {
    const [{ tables }, operations] = await Promise.all([
      this.admin.getCluster(),
      this.admin.listOperations(),
    ]);
    const isServing = (slot: AdminSlot): boolean => slot.leaderNodeId !== 0 && slot.asWished;
    const isRunning = operations.some(({ state }) => /running/i.test(state));
    return !isRunning && tables.every(({ slotList }) => slotList.every(isServing));
  }

  private stopAndStart(node: number, stop: (name: string) => Promise<void>): void {
    if (this.stopped.has(node)) return;
    this.stopped.add(node);
    this.inBackground(stop(nodeName(node)).then(() => this.cluster.restart(nodeName(node))));
    // The requests that the node has forwarded can take effect until they time out.
    this.inBackground(sleep(REQUEST_TIMEOUT_MS));
  }

  /** `settle` reports a failure. */
  private inBackground(event: Promise<unknown>): void {
    event.catch(() => {});
    this.events.push(event);
  }
}

async function isAccepted(request: Promise<unknown>): Promise<boolean> {
  try {
    await request;
    return true;
  } catch (error) {
    if (error instanceof AdminError && error.code !== 'INTERNAL') return false;
    throw error;
  }
}
