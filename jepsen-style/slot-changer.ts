/**
 * Splits, merges and moves slots and transfers leaders, one change at a time, while the workload and the
 * nemesis run (`--reshape`).
 *
 * It uses the admin CLI, as an operator would. Rejections are expected, because a move may name a node
 * without a replica, or the cluster may be degraded. A run with too few completed changes is invalid.
 */
import type { Random } from '../src/runtime/random.js';
import { waitUntil } from '../testkit/processes.js';
import { type Cluster, nodeName } from './cluster.js';
import type { Recorder } from './recorder.js';
import { type CheckResult, fail, invalid, pass } from './report.js';

/** Time to wait for one change. A slower change continues while the next one is requested. */
const CHANGE_S_MAX = 40;
/** The slot count stays between half the initial count and this multiple of it. */
const SLOTS_FACTOR_MAX = 3;
/** Typical duration of a change of the slot count under faults. */
const CHANGE_MS_USUAL = 20_000;
const END_MS_MAX = 120_000;
const END_POLL_MS = 1000;

type Change = readonly [what: 'slots' | 'move' | 'lead', ...args: string[]];

export class SlotChanger {
  private readonly done = new Map<Change[0], number>();

  constructor(
    private readonly cluster: Cluster,
    private readonly recorder: Recorder,
    private readonly random: Random,
    private readonly slots: number,
  ) {}

  /** Requests changes until `isOver` returns true. Resolves when the last command has returned. */
  async run(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      const [what, ...args] = this.randomChange();
      this.recorder.fault('change', args.join(' '));
      const isDone = await this.cluster.talus(...args);
      this.recorder.fault(isDone ? 'changed' : 'not changed', args.join(' '));
      if (isDone) this.done.set(what, (this.done.get(what) ?? 0) + 1);
    }
  }

  /** Once the faults have ended, every split, merge and move that was started must end. */
  async checkOperationsEnd(): Promise<CheckResult> {
    let running: readonly object[] | undefined;
    const haveEnded = async (): Promise<boolean> => {
      const output = await this.cluster.talusOutput('operation', 'list', '--json');
      const operations: { readonly state: string }[] | undefined = output && JSON.parse(output);
      running = operations?.filter(({ state }) => state === 'running');
      return running?.length === 0;
    };
    if (await waitUntil(haveEnded, END_MS_MAX, END_POLL_MS))
      return pass('operations', 'all operations finished');
    return fail('operations', `still running ${END_MS_MAX} ms after the faults: ${JSON.stringify(running)}`);
  }

  checkProgress(timeMs: number): CheckResult {
    const counts = [...this.done].map(([what, count]) => `${count} ${what}`);
    const summary = `changes completed: ${counts.join(', ') || 'none'}`;
    const isEnough = (this.done.get('slots') ?? 0) >= Math.max(1, Math.floor(timeMs / CHANGE_MS_USUAL / 4));
    return isEnough ? pass('slot-changes', summary) : invalid('slot-changes', summary);
  }

  /** Picks a random change. Half of the changes split or merge slots. */
  private randomChange(): Change {
    const { random, slots } = this;
    const wait = ['--wait', '--timeout', `${CHANGE_S_MAX}`];
    const roll = random.below(4);
    if (roll < 2) {
      const min = Math.ceil(slots / 2);
      const wanted = min + random.below(SLOTS_FACTOR_MAX * slots + 1 - min);
      return ['slots', 'table', 'slots', 'default', `${wanted}`, ...wait];
    }
    const slot = `${random.below(slots)}`;
    const [from, to] = [this.randomNode(), this.randomNode()];
    if (roll === 2) return ['move', 'slot', 'move', 'default', slot, from, to, ...wait];
    return ['lead', 'slot', 'transfer', 'default', slot, to];
  }

  private randomNode(): string {
    return nodeName(1 + this.random.below(this.cluster.nodes.length));
  }
}
