/**
 * An operator who does what the program says: texts of `talus status`, of `talus doctor` and of refusals are read for commands, and these are
 * typed, in any order. The operator knows one thing that the program can't: which machines are lost, and which are only down.
 */
import { nodeFindings, nodeSelector } from '../../../src/cli/diagnostics/doctor-findings.js';
import { PmError } from '../../../src/pm/errors.js';
import { HealthView } from '../../../src/pm/health/health-view.js';
import type { RecoveryPlan } from '../../../src/pm/replicas/unsafe-recovery.js';
import { nodeViews, slotViews } from '../../../src/pm/services/views.js';
import type { DiskWorld, Machine } from './world.js';

/** What `talus doctor` sees from its own machine: nothing wrong. */
const WELL = { ports: {}, http: { reasons: [], clockAheadMs: 0, isDiskLow: false } };
const MACHINES_MAX = 12;
const COMMAND = /talus (slot recover|node replace|node remove) ([\w:-]+)/g;

export class Operator {
  /** What was done, for a failure's report. */
  readonly scenario: string[] = [];
  private rejections: string[] = [];

  constructor(private readonly world: DiskWorld) {}

  /** One thing that is advised; false: nothing is. */
  async act(): Promise<boolean> {
    const { world } = this;
    const advice = this.advice();
    const commands = [...new Set([...advice.join('\n').matchAll(COMMAND)].map(([text]) => text))];
    const down = world.machines.filter((machine) => !machine.isUp && machine.disk !== undefined);
    const acts = [
      ...commands.map((command) => () => this.type(command)),
      ...down.map((machine) => () => this.start(machine)),
      ...(/add nodes on more machines|start another node|add a node/.test(advice.join('\n'))
        ? [() => this.add()]
        : []),
    ];
    this.rejections = [];
    if (acts.length === 0) return false;
    await acts[world.rng.below(acts.length)]!();
    return true;
  }

  /** What the program says, now and to the last command. */
  advice(): readonly string[] {
    const { manager } = this.world;
    const state = manager.state();
    const slots = state.tables.flatMap((table) => slotViews(table, new HealthView(manager.nodeRegistry)));
    const isStuck = slots.some(({ isRecoverable }) => isRecoverable);
    const nodes = nodeViews(state, manager.nodeRegistry);
    const findings = nodes.flatMap((node) => nodeFindings(node, WELL, isStuck, nodeSelector(node, nodes)));
    const risks = manager.risks().map(({ text }) => text);
    return [
      ...risks,
      ...findings.filter(({ kind }) => kind !== 'ok').map(({ text }) => text),
      ...this.rejections,
    ];
  }

  private async type(command: string): Promise<void> {
    const [, what, of] = command.match(/talus (\w+ \w+) ([\w:-]+)/)!;
    if (what === 'slot recover') return this.recover(of!);
    const named = this.world.machines.filter(({ name, nodeId }) => name === of || `id:${nodeId}` === of);
    // "If it is lost": else it is started.
    const away = named.find(({ isUp, disk }) => !isUp && disk !== undefined);
    if (away !== undefined) return this.start(away);
    const { nodeChanges } = this.world.manager;
    const act = (word: string): Promise<unknown> =>
      what === 'node replace' ? nodeChanges.replace(word, '') : nodeChanges.remove(word);
    await this.say(command, () => act(of!));
    const [id] = this.rejections.join().match(/id:\d+/) ?? [];
    if (id !== undefined) await this.say(`talus ${what} ${id}`, () => act(id));
  }

  /** "Start them again, or if they are lost for good": of all slots of the table that need it. */
  private async recover(table: string): Promise<void> {
    const away = this.world.machines.find((machine) => !machine.isUp && machine.disk !== undefined);
    if (away !== undefined) return this.start(away);
    const { manager } = this.world;
    const info = manager.state().tables.find(({ name }) => name === table)!;
    for (const { slot, leaderNodeId, isRecoverable } of slotViews(info, new HealthView(manager.nodeRegistry)))
      if (leaderNodeId === 0 || isRecoverable)
        await this.say(
          `slot recover ${table} ${slot}`,
          () => manager.slotRecovery.recover(table, slot, false),
          (done) => this.survivorDies(done),
        );
  }

  private async start(machine: Machine): Promise<void> {
    this.scenario.push(`start ${machine.name} again`);
    await this.world.boot(machine);
  }

  /** Under the name of one that is lost, or another. */
  private async add(): Promise<void> {
    const { machines, rng } = this.world;
    if (machines.filter(({ isUp }) => isUp).length >= MACHINES_MAX) return;
    const lost = machines.find(({ disk }) => disk === undefined);
    const name = lost !== undefined && rng.below(2) === 0 ? lost.name : `node-${machines.length + 1}`;
    this.scenario.push(`a fresh ${name}`);
    await this.world.join(name);
  }

  /** The machine whose copy is to go on may be lost before it has heard of it. */
  private survivorDies({ survivorNodeId }: RecoveryPlan): void {
    const { machines, rng } = this.world;
    const survivor = machines.find(({ nodeId }) => nodeId === survivorNodeId)!;
    if (rng.below(6) > 0) return;
    this.scenario.push(`${survivor.name} (${survivorNodeId}) is lost, too`);
    this.world.kill(survivor, true);
  }

  /** A refusal is advice, too. No command may take the last copy of anything. */
  private async say<T>(command: string, run: () => Promise<T>, then = (_done: T): void => {}): Promise<void> {
    const { world } = this;
    const outcome = await world.settle(run()).then(
      (done) => {
        this.scenario.push(command);
        then(done);
        return '';
      },
      (reason: unknown) => {
        if (!(reason instanceof PmError)) throw reason;
        this.rejections.push(reason.message);
        return reason.message;
      },
    );
    if (outcome !== '') this.scenario.push(`${command}: ${outcome}`);
    // Nobody has obeyed yet.
    const before = world.groupIds().map((groupId) => [groupId, world.held(groupId)] as const);
    await world.pass(world.rng.below(8));
    for (const [groupId, keys] of before) {
      const after = world.held(groupId);
      const lost = [...keys].filter((key) => !after.has(key));
      if (lost.length > 0) throw new Error(`${command} has lost ${lost.length} writes of group ${groupId}`);
    }
  }
}
