/**
 * Changes the slots of the table under load while the nemesis strikes: splits, merges, moves of copies and of leaders, one after the other.
 *
 * It asks as an operator does, by command line, and takes a refusal for an answer: a move may be planned where no copy is, and the
 * cluster may be broken just then. What was changed is counted, and a run in which too little was shows nothing.
 */
import type { Random } from '../src/runtime/random.js';
import { waitUntil } from '../testkit/processes.js';
import { type Cluster, nodeName } from './cluster.js';
import type { Recorder } from './recorder.js';
import { type CheckResult, fail, invalid, pass } from './report.js';

/** For one change; what takes longer goes on while the next one is asked for. */
const CHANGE_S_MAX = 40;
/** The table has between half as many slots as it began with and this multiple of them. */
const GROWTH_MAX = 3;
/** A change of slots takes some seconds, longer under faults. */
const CHANGE_MS_USUAL = 20_000;
const END_MS_MAX = 120_000;
const END_POLL_MS = 1000;

type Change = readonly [what: 'slots' | 'move' | 'lead', ...words: string[]];

export class Reshaper {
  private readonly done = new Map<Change[0], number>();

  constructor(
    private readonly cluster: Cluster,
    private readonly recorder: Recorder,
    private readonly random: Random,
    private readonly slots: number,
  ) {}

  /** Resolves when the last change that it asked for is answered. */
  async run(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      const [what, ...words] = this.draw();
      this.recorder.fault('change', words.join(' '));
      const isDone = await this.cluster.talus(...words);
      this.recorder.fault(isDone ? 'changed' : 'not changed', words.join(' '));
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
    if (await waitUntil(haveEnded, END_MS_MAX, END_POLL_MS)) return pass('operations', 'all have ended');
    return fail('operations', `still running ${END_MS_MAX} ms after the faults: ${JSON.stringify(running)}`);
  }

  judge(timeMs: number): CheckResult {
    const counts = [...this.done].map(([what, count]) => `${count} ${what}`);
    const summary = `changes done: ${counts.join(', ') || 'none'}`;
    const isEnough = (this.done.get('slots') ?? 0) >= Math.max(1, Math.floor(timeMs / CHANGE_MS_USUAL / 4));
    return isEnough ? pass('reshaped', summary) : invalid('reshaped', summary);
  }

  /** Half of them split or merge. */
  private draw(): Change {
    const { random, slots } = this;
    const wait = ['--wait', '--timeout', `${CHANGE_S_MAX}`];
    const rng = random.below(4);
    if (rng < 2) {
      const least = Math.ceil(slots / 2);
      const wanted = least + random.below(GROWTH_MAX * slots + 1 - least);
      return ['slots', 'table', 'slots', 'default', `${wanted}`, ...wait];
    }
    const slot = `${random.below(slots)}`;
    const [from, to] = [this.someNode(), this.someNode()];
    if (rng === 2) return ['move', 'slot', 'move', 'default', slot, from, to, ...wait];
    return ['lead', 'slot', 'transfer', 'default', slot, to];
  }

  private someNode(): string {
    return nodeName(1 + this.random.below(this.cluster.nodes.length));
  }
}
