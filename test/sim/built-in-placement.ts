/**
 * The built-in PM in the simulator. Each running machine runs the real manager on the node's metadata slot
 * (`src/pm/stores/slot.ts`). A manager dies with its machine. Nodes find the leading manager as real nodes
 * do: by trying the last known leader, then the others.
 *
 * `decisions.ts` checks two invariants: all managers agree on the state of each epoch, and no change that was
 * acknowledged to an operator is lost.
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
import { pick } from './scenario.js';
import type { Scheduler } from './scheduler.js';
import type { SimProcess } from './sim-env.js';
import type { SimMachine } from './sim-machine.js';
import { addressOf, type PlacementSettings, type PmProcess, SimPlacement } from './sim-placement.js';

export interface MachineControl {
  kill(machine: SimMachine): void;
  boot(machine: SimMachine): void;
  isPartitioned(fromNodeId: number, toNodeId: number): boolean;
}

interface BuiltInPm extends PmProcess {
  readonly machine: SimMachine;
  readonly store: SlotStore;
}

/** The machine that initializes the cluster. */
const BOOTSTRAP_MACHINE = 1;
/** One in this many attempts goes to a random manager instead of the presumed leader. */
const RANDOM_TARGET_EVERY = 4;
const OPERATOR_US_MAX = 400_000;

export class BuiltInPlacement extends SimPlacement {
  private readonly decisions = new Decisions((reason) => this.scheduler.fail(new Error(reason)));
  private managers: readonly BuiltInPm[] = [];
  private crashedMachine: SimMachine | undefined;
  private isRetired = false;

  constructor(
    scheduler: Scheduler,
    seed: number,
    settings: PlacementSettings,
    log: Log,
    private readonly control: MachineControl,
  ) {
    // One node is enough to bootstrap. Replicas are added as machines join.
    super(scheduler, seed, { ...settings, nodes: 1, isCarried: true }, log);
  }

  override get pm(): BuiltInPm | undefined {
    return this.liveManagers().find(({ leadership }) => leadership.isLeading);
  }

  /** The newest topology that any live manager has. */
  override get topology(): Topology | undefined {
    return this.liveManagers()
      .flatMap(({ manager }) => manager.topology ?? [])
      .reduce<Topology | undefined>(
        (newest, one) => (one.epoch > (newest?.epoch ?? 0) ? one : newest),
        undefined,
      );
  }

  observe(): void {
    this.decisions.observe(this.liveManagers().map(({ manager }) => manager));
  }

  /** Sends operator requests to random managers at random times, until `isOver` returns true. */
  startOperator(random: Random, isOver: () => boolean): void {
    this.scheduler.after(random.below(OPERATOR_US_MAX), 'operator', undefined, () => {
      if (isOver()) return;
      const target = pick<BuiltInPm | undefined>(random, this.liveManagers());
      if (target !== undefined) this.decisions.requestChange(target.manager);
      this.startOperator(random, isOver);
    });
  }

  /** Checks the replies to operators against the final state. Returns the number of acknowledged changes. */
  checkDecisions(): number {
    return this.decisions.check(this.pm!.manager.state());
  }

  /** Restarts the machine that `crash` killed. */
  override start(): void {
    const { crashedMachine } = this;
    this.crashedMachine = undefined;
    if (crashedMachine !== undefined) this.control.boot(crashedMachine);
  }

  /** Kills the leading manager's process, which includes its node. */
  override crash(): void {
    this.crashedMachine = this.pm?.machine;
    if (this.crashedMachine !== undefined) this.control.kill(this.crashedMachine);
  }

  override reachablePm(proc: SimProcess): BuiltInPm | undefined {
    const liveManagers = this.liveManagers();
    const own = liveManagers.find((one) => one.proc === proc);
    const leading = own?.machine.node?.manager.leaderAddress;
    const known = liveManagers.find(({ address }) => address === leading);
    if (known !== undefined && proc.random.below(RANDOM_TARGET_EVERY) > 0) return known;
    return liveManagers[proc.random.below(Math.max(1, liveManagers.length))];
  }

  override isPartitioned(nodeId: number, pm: PmProcess): boolean {
    if (!pm.proc.alive) return true;
    const { nodeId: pmNodeId } = (pm as BuiltInPm).machine;
    return (
      nodeId !== 0 &&
      (this.control.isPartitioned(nodeId, pmNodeId) || this.control.isPartitioned(pmNodeId, nodeId))
    );
  }

  /** Called before the node opens its data directory. */
  async prepare({ number, nodeId }: SimMachine, files: Files, proc: SimProcess): Promise<void> {
    if (number !== BOOTSTRAP_MACHINE || nodeId !== 0 || (await files.readFile('identity.json')) !== undefined)
      return;
    await writeInitialFiles(files, proc.random, addressOf(`node-${number}`, true));
  }

  /** Starts the manager of a node that has just opened. */
  async startManager(machine: SimMachine, files: Files, proc: SimProcess): Promise<void> {
    const node = machine.node!;
    const { key } = JSON.parse((await files.readFile('registration.json'))!.toString());
    if (!proc.alive || this.isRetired) return;
    const store = new SlotStore(node.manager, proc);
    const address = `node-${machine.number}:9300`;
    const initialState = () =>
      buildInitialState(node.topology().topology, {
        registrationKey: key,
        commitId: newId(proc),
        nowMs: proc.wallMs(),
      });
    const isReachable = (nodeId: number) => nodeId === node.nodeId || node.isReachable(nodeId);
    const own = this.createPm(proc, store, address, { initialState, isReachable });
    this.managers = [...this.liveManagers(), { ...own, machine, store }];
  }

  /** Stops all managers, and leaves the nodes running. */
  async retire(): Promise<void> {
    const managers = this.liveManagers();
    this.managers = [];
    this.isRetired = true;
    for (const { leadership, manager, store } of managers) {
      await leadership.resign();
      manager.close();
      await store.close();
    }
  }

  liveManagers(): readonly BuiltInPm[] {
    return this.managers.filter(({ proc }) => proc.alive);
  }
}
