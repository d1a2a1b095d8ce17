/** The clients of a run's transactions over several slots (unit-workload.ts), and the last look at what they left. */
import { nextChanceUs } from './activity.js';
import { type ClientSettings, type Next, SimClient } from './sim-clients.js';
import { inSequence, UnitWorkload } from './unit-workload.js';
import type { World } from './world.js';

const CLIENT: ClientSettings = { pipeline: 12, thinkUsMax: 20_000 };
const READ_MS_MAX = 30_000;

/** They ask in the run's bursts, as long as it goes on. */
export function startUnits(world: World, bornUs: number, goesOn: () => boolean): UnitWorkload {
  const { scenario, scheduler, history } = world;
  const { units, bursts, lifeUs, machines, workload } = scenario;
  const settings = units ?? { clients: 0, accounts: 2, lists: 1, pauseUsMax: 1 };
  const words = new UnitWorkload(settings, world.rng(8), () => history.next(), !workload.flushes);
  for (let at = 0; at < settings.clients; at++) {
    const rng = world.rng(801 + at);
    const ask = words.newClient();
    const next = (session: string): Next => {
      if (!goesOn()) return undefined;
      const chanceUs = bornUs + (nextChanceUs(bursts, scheduler.nowUs - bornUs, 0) ?? lifeUs);
      if (chanceUs > scheduler.nowUs) return { againAtUs: chanceUs };
      return ask(session) ?? { againAtUs: scheduler.nowUs + rng.below(settings.pauseUsMax) };
    };
    world.clients.push(
      new SimClient(801 + at, 1 + (at % machines), world, rng, { ...CLIENT, readsHere: at === 1 }, next),
    );
  }
  return words;
}

/** All that they did is there whole, and was seen in one order. */
export async function judgeUnits(world: World, units: UnitWorkload): Promise<void> {
  if (world.scenario.units === undefined) return;
  let isRead = false;
  const read = (): void => {
    isRead = true;
  };
  const next = inSequence(() => (isRead ? [] : units.readAll(read)));
  const settings = { pipeline: 1, thinkUsMax: 1000 };
  const client = new SimClient(899, 1, world, world.rng(899), settings, next);
  client.start();
  await world.wait('all that units did to be read', READ_MS_MAX, () => client.ended && isRead);
  units.judge();
  world.counted('transactions over slots', units.done);
}
