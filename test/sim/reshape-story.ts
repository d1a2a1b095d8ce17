/**
 * The story of a slot that is split and merged again, to be crashed at each of its effects. Told on three machines, and on one: a single copy has
 * nobody to learn from what it has lost. And of a table by range.
 */
import { QUIET_WORLD, type Story, say } from './crash-script.js';
import { isOver } from './moves.js';
import { healed } from './simulate.js';
import type { Workload } from './workload.js';
import type { World } from './world.js';

const STEP_MS_MAX = 20_000;

export const [RESHAPED, RESHAPED_ALONE, RESHAPED_BY_RANGE] = (
  [
    [3, undefined],
    [1, undefined],
    [1, 'range'],
  ] as const
).map(
  ([machines, by]): Story => ({
    scenario: { ...QUIET_WORLD, machines, replicas: machines, by, slots: 1 },
    tell,
    check: (world) => {
      for (const kind of ['split', 'merge'])
        if (!world.counters.has(`slots ${kind}`)) throw new Error(`nothing was ${kind}`);
    },
  }),
) as [Story, Story, Story];

async function tell(world: World, workload: Workload, from: () => void): Promise<void> {
  await world.start();
  const write = (): Promise<void> =>
    say(
      world,
      1,
      (own, s) => [own.mset(s, ['a', 'b', 'c', 'd']), own.append('log0', s), own.increment('count0', s)],
      workload,
    );
  await write();
  from();
  for (const slots of [2, 1]) {
    await reshape(world, slots);
    await write();
  }
  await healed(world);
}

export async function reshape(world: World, slots: number): Promise<void> {
  const { manager } = world.placement.pm!;
  const { operations } = manager;
  // Where to split is known by itself only after longer than this lasts.
  const isCut = world.scenario.by === 'range' && slots > 1;
  const asked = isCut
    ? operations.splitSlot('default', 0, { key: 'c' })
    : operations.setSlots('default', slots);
  asked.catch((reason) => world.scheduler.fail(reason));
  const isDone = (): boolean => manager.state().tables[0]!.slots === slots && isOver(world.placement);
  await world.wait(`${slots} slots`, STEP_MS_MAX, isDone);
}
