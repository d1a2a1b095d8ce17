/**
 * A simulated operator who follows the program's advice. It extracts commands from the output of `talus
 * status` and `talus doctor` and from error messages, and runs them in random order. Unlike the program, the
 * operator knows which machines are lost and which are only down.
 */
import { nodeFindings, nodeSelector } from '../../../src/cli/diagnostics/doctor-findings.js';
import { PmError } from '../../../src/pm/errors.js';
import { HealthView } from '../../../src/pm/health/health-view.js';
import type { RecoveryPlan } from '../../../src/pm/replicas/unsafe-recovery.js';
import { nodeViews, slotViews } from '../../../src/pm/services/views.js';
import type { Machine, ModelCluster } from './model-cluster.js';

/** A `talus doctor` probe result without problems. */
const HEALTHY_PROBE = { ports: {}, http: { reasons: [], clockAheadMs: 0, isDiskLow: false } };
const MACHINES_MAX = 12;
const COMMAND = /talus (slot recover|node replace|node remove) ([\w:-]+)/g;

export class Operator {
  /** The steps taken so far, for failure reports. */
  readonly transcript: string[] = [];
  private rejections: string[] = [];

  constructor(private readonly sim: ModelCluster) {}

  /** Follows one piece of advice. Returns false if there is none. */
  async act(): Promise<boolean> {
    const { sim } = this;
    const advice = this.advice();
    const commands = [...new Set([...advice.join('\n').matchAll(COMMAND)].map(([text]) => text))];
    const down = sim.machines.filter((machine) => !machine.isUp && machine.disk !== undefined);
    const actions = [
      ...commands.map((command) => () => this.followCommand(command)),
      ...down.map((machine) => () => this.start(machine)),
      ...(/add nodes on more machines|start another node|add a node/.test(advice.join('\n'))
        ? [() => this.add()]
        : []),
    ];
    this.rejections = [];
    if (actions.length === 0) return false;
    await actions[sim.rng.below(actions.length)]!();
    return true;
  }

  /** Returns the program's current advice, including the errors from the last command. */
  advice(): readonly string[] {
    const { manager } = this.sim;
    const state = manager.state();
    const slots = state.tables.flatMap((table) => slotViews(table, new HealthView(manager.nodeRegistry)));
    const isStuck = slots.some(({ isRecoverable }) => isRecoverable);
    const nodes = nodeViews(state, manager.nodeRegistry);
    const findings = nodes.flatMap((node) =>
      nodeFindings(node, HEALTHY_PROBE, isStuck, nodeSelector(node, nodes)),
    );
    const risks = manager.risks().map(({ text }) => text);
    return [
      ...risks,
      ...findings.filter(({ kind }) => kind !== 'ok').map(({ text }) => text),
      ...this.rejections,
    ];
  }

  private async followCommand(command: string): Promise<void> {
    const [, what, of] = command.match(/talus (\w+ \w+) ([\w:-]+)/)!;
    if (what === 'slot recover') return this.recover(of!);
    const named = this.sim.machines.filter(({ name, nodeId }) => name === of || `id:${nodeId}` === of);
    // The advice only applies to a lost node. A node that is merely down is restarted instead.
    const down = named.find(({ isUp, disk }) => !isUp && disk !== undefined);
    if (down !== undefined) return this.start(down);
    const { nodeChanges } = this.sim.manager;
    const act = (selector: string): Promise<unknown> =>
      what === 'node replace' ? nodeChanges.replace(selector, '') : nodeChanges.remove(selector);
    await this.runAdminCommand(command, () => act(of!));
    const [id] = this.rejections.join().match(/id:\d+/) ?? [];
    if (id !== undefined) await this.runAdminCommand(`talus ${what} ${id}`, () => act(id));
  }

  /**
   * Restarts a node that is merely down. If there is none, runs unsafe recovery on every slot of the table
   * that needs it.
   */
  private async recover(table: string): Promise<void> {
    const down = this.sim.machines.find((machine) => !machine.isUp && machine.disk !== undefined);
    if (down !== undefined) return this.start(down);
    const { manager } = this.sim;
    const info = manager.state().tables.find(({ name }) => name === table)!;
    for (const { slot, leaderNodeId, isRecoverable } of slotViews(info, new HealthView(manager.nodeRegistry)))
      if (leaderNodeId === 0 || isRecoverable)
        await this.runAdminCommand(
          `slot recover ${table} ${slot}`,
          () => manager.slotRecovery.recover(table, slot, false),
          (done) => this.maybeLoseSurvivor(done),
        );
  }

  private async start(machine: Machine): Promise<void> {
    this.transcript.push(`start ${machine.name} again`);
    await this.sim.boot(machine);
  }

  /** Adds a machine, with either a new name or the name of a lost machine. */
  private async add(): Promise<void> {
    const { machines, rng } = this.sim;
    if (machines.filter(({ isUp }) => isUp).length >= MACHINES_MAX) return;
    const lost = machines.find(({ disk }) => disk === undefined);
    const name = lost !== undefined && rng.below(2) === 0 ? lost.name : `node-${machines.length + 1}`;
    this.transcript.push(`add a new machine ${name}`);
    await this.sim.join(name);
  }

  /** Sometimes loses the machine that was chosen for unsafe recovery, before it learns of that decision. */
  private maybeLoseSurvivor({ survivorNodeId }: RecoveryPlan): void {
    const { machines, rng } = this.sim;
    const survivor = machines.find(({ nodeId }) => nodeId === survivorNodeId)!;
    if (rng.below(6) > 0) return;
    this.transcript.push(`${survivor.name} (${survivorNodeId}) is lost, too`);
    this.sim.kill(survivor, true);
  }

  /**
   * Runs a command, and treats its error as further advice. Checks that the command does not destroy the last
   * replica of any write.
   */
  private async runAdminCommand<T>(
    command: string,
    run: () => Promise<T>,
    then = (_done: T): void => {},
  ): Promise<void> {
    const { sim } = this;
    const outcome = await sim.settle(run()).then(
      (done) => {
        this.transcript.push(command);
        then(done);
        return '';
      },
      (reason: unknown) => {
        if (!(reason instanceof PmError)) throw reason;
        this.rejections.push(reason.message);
        return reason.message;
      },
    );
    if (outcome !== '') this.transcript.push(`${command}: ${outcome}`);
    // No node has acted on the command yet.
    const before = sim.groupIds().map((groupId) => [groupId, sim.writesOnDisk(groupId)] as const);
    await sim.advance(sim.rng.below(8));
    for (const [groupId, keys] of before) {
      const after = sim.writesOnDisk(groupId);
      const lost = [...keys].filter((key) => !after.has(key));
      if (lost.length > 0) throw new Error(`${command} has lost ${lost.length} writes of group ${groupId}`);
    }
  }
}
