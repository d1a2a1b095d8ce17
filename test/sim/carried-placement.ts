/**
 * The placement manager in the nodes of the simulated world: on each machine that is up, the real manager on the node's own slot
 * (src/pm/stores/slot.ts). It dies with its machine; nodes find the one that leads as real ones do, by what they know and by asking in turn.
 *
 * Two promises are watched after each event: of each epoch there is one state, whichever manager tells it, and what an operator was told is done is
 * there in the end (decisions.ts).
 */
import type { Topology } from '../../src/cluster/topology.js';
import { writeInitialFiles } from '../../src/node/disk/init-cluster.js';
import { newId } from '../../src/pm/catalog.js';
import { buildInitialState } from '../../src/pm/initial-metadata.js';
import { SlotStore } from '../../src/pm/stores/slot.js';
import type { Log } from '../../src/runtime/env.js';
import type { Random } from '../../src/runtime/random.js';
import type { Files } from '../../src/storage/files.js';
import { Decisions } from './decisions.js';
import type { Scheduler } from './scheduler.js';
import type { ProcessLife } from './sim-env.js';
import type { SimMachine } from './sim-machine.js';
import { addressOf, type PlacementSettings, type PmLife, SimPlacement } from './sim-placement.js';
import { pick } from './swarm.js';

export interface MachinePower {
  kill(machine: SimMachine): void;
  boot(machine: SimMachine): void;
  isCut(fromNodeId: number, toNodeId: number): boolean;
}

interface Carried extends PmLife {
  readonly machine: SimMachine;
  readonly store: SlotStore;
}

/** Founds the cluster. */
const FIRST = 1;
/** Once in so many times a node asks anybody, and not the manager that it takes for the leader. */
const ASKS_ANYBODY = 4;
const OPERATOR_US_MAX = 400_000;

export class CarriedPlacement extends SimPlacement {
  private readonly decisions = new Decisions((reason) => this.scheduler.fail(new Error(reason)));
  private managers: readonly Carried[] = [];
  private felled: SimMachine | undefined;
  private isRetired = false;

  constructor(
    scheduler: Scheduler,
    seed: number,
    settings: PlacementSettings,
    log: Log,
    private readonly power: MachinePower,
  ) {
    // Its first node is enough: copies follow the machines that come.
    super(scheduler, seed, { ...settings, nodes: 1, isCarried: true }, log);
  }

  override get pm(): Carried | undefined {
    return this.living().find(({ leadership }) => leadership.isLeading);
  }

  /** As the manager has it that knows most. */
  override get topology(): Topology | undefined {
    return this.living()
      .flatMap(({ manager }) => manager.topology ?? [])
      .reduce<Topology | undefined>(
        (newest, one) => (one.epoch > (newest?.epoch ?? 0) ? one : newest),
        undefined,
      );
  }

  look(): void {
    this.decisions.look(this.living().map(({ manager }) => manager));
  }

  /** Operators ask, now and then, until the world is healed. */
  operate(random: Random, isOver: () => boolean): void {
    this.scheduler.after(random.below(OPERATOR_US_MAX), 'operator', undefined, () => {
      if (isOver()) return;
      const asked = pick<Carried | undefined>(random, this.living());
      if (asked !== undefined) this.decisions.ask(asked.manager);
      this.operate(random, isOver);
    });
  }

  /** What operators were told holds. Answers how many of their wishes were done. */
  judge(): number {
    return this.decisions.judge(this.pm!.manager.state());
  }

  /** After `crash`: its machine comes up again. */
  override start(): void {
    const { felled } = this;
    this.felled = undefined;
    if (felled !== undefined) this.power.boot(felled);
  }

  /** The leading manager's process dies, and with it the node. */
  override crash(): void {
    this.felled = this.pm?.machine;
    if (this.felled !== undefined) this.power.kill(this.felled);
  }

  override offered(life: ProcessLife): Carried | undefined {
    const living = this.living();
    const own = living.find((one) => one.life === life);
    const leading = own?.machine.node?.manager.leaderAddress;
    const known = living.find(({ address }) => address === leading);
    if (known !== undefined && life.random.below(ASKS_ANYBODY) > 0) return known;
    return living[life.random.below(Math.max(1, living.length))];
  }

  override isCut(nodeId: number, pm: PmLife): boolean {
    if (!pm.life.alive) return true;
    const { nodeId: pmNodeId } = (pm as Carried).machine;
    return nodeId !== 0 && (this.power.isCut(nodeId, pmNodeId) || this.power.isCut(pmNodeId, nodeId));
  }

  /** Before the node's data is opened. */
  async prepare({ number, nodeId }: SimMachine, files: Files, life: ProcessLife): Promise<void> {
    if (number !== FIRST || nodeId !== 0 || (await files.readFile('identity.json')) !== undefined) return;
    await writeInitialFiles(files, life.random, addressOf(`node-${number}`, true));
  }

  /** The node is open: its manager begins. */
  async carry(machine: SimMachine, files: Files, life: ProcessLife): Promise<void> {
    const node = machine.node!;
    const { key } = JSON.parse((await files.readFile('registration.json'))!.toString());
    if (!life.alive || this.isRetired) return;
    const store = new SlotStore(node.manager, life);
    const address = `node-${machine.number}:9300`;
    const initialState = () =>
      buildInitialState(node.topology().topology, {
        registrationKey: key,
        commitId: newId(life),
        nowMs: life.wallMs(),
      });
    const isReachable = (nodeId: number) => nodeId === node.nodeId || node.isReachable(nodeId);
    const own = this.newLife(life, store, address, { initialState, isReachable });
    this.managers = [...this.living(), { ...own, machine, store }];
  }

  /** All managers end, and the nodes go on. */
  async retire(): Promise<void> {
    const managers = this.living();
    this.managers = [];
    this.isRetired = true;
    for (const { leadership, manager, store } of managers) {
      await leadership.resign();
      manager.close();
      await store.close();
    }
  }

  living(): readonly Carried[] {
    return this.managers.filter(({ life }) => life.alive);
  }
}
