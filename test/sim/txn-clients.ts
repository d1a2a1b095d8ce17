/**
 * Starts the clients of the cross-slot transaction workload (`txn-workload.ts`), and runs its final check.
 */
import { nextSendTimeUs } from './activity.js';
import { type ClientSettings, type NextAction, SimClient } from './sim-client.js';
import type { SimCluster } from './sim-cluster.js';
import { inSequence, TxnWorkload } from './txn-workload.js';

const CLIENT: ClientSettings = { pipeline: 12, thinkUsMax: 20_000 };
const READ_MS_MAX = 30_000;

/** Adds the clients. They send during the run's bursts, as long as `shouldContinue` returns true. */
export function startTxnClients(
  sim: SimCluster,
  startUs: number,
  shouldContinue: () => boolean,
): TxnWorkload {
  const { scenario, scheduler, history } = sim;
  const { distTxns, bursts, runDurationUs, machines, workload } = scenario;
  const settings = distTxns ?? { clients: 0, accounts: 2, lists: 1, pauseUsMax: 1 };
  const txnWorkload = new TxnWorkload(settings, sim.rng(8), () => history.next(), workload.flushes);
  for (let at = 0; at < settings.clients; at++) {
    const rng = sim.rng(801 + at);
    const nextCommand = txnWorkload.newClient();
    const next = (session: string): NextAction => {
      if (!shouldContinue()) return undefined;
      const sendAtUs = startUs + (nextSendTimeUs(bursts, scheduler.nowUs - startUs, 0) ?? runDurationUs);
      if (sendAtUs > scheduler.nowUs) return { againAtUs: sendAtUs };
      return nextCommand(session) ?? { againAtUs: scheduler.nowUs + rng.below(settings.pauseUsMax) };
    };
    sim.clients.push(
      new SimClient(801 + at, 1 + (at % machines), sim, rng, { ...CLIENT, readsLocally: at === 1 }, next),
    );
  }
  return txnWorkload;
}

/** Reads all of the workload's keys, and checks that the transactions were atomic and serializable. */
export async function checkTxns(sim: SimCluster, txnWorkload: TxnWorkload): Promise<void> {
  if (sim.scenario.distTxns === undefined) return;
  let isRead = false;
  const read = (): void => {
    isRead = true;
  };
  const next = inSequence(() => (isRead ? [] : txnWorkload.readAll(read)));
  const settings = { pipeline: 1, thinkUsMax: 1000 };
  const client = new SimClient(899, 1, sim, sim.rng(899), settings, next);
  client.start();
  await sim.wait('the final read of the transaction workload', READ_MS_MAX, () => client.ended && isRead);
  txnWorkload.check();
  sim.counted('cross-slot transactions', txnWorkload.done);
}
