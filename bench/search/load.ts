/** Fills an index, and waits for its background work. */

import { setTimeout as sleep } from 'node:timers/promises';
import { type Argument, command, PipelinedClient, summarizeErrors } from '../load/pipelined-client.js';
import { waitUntilIdle } from '../probes/cpu.js';

const PIPELINE_DEPTH = 256;
/** An index merges its last segments once it has not been written for this long. */
const IDLE_MERGE_DELAY_MS = 7000;
const SETTLE_MS_MAX = 1_800_000;

export async function sendWrites(
  port: number,
  from: number,
  to: number,
  write: (at: number) => readonly Argument[],
): Promise<void> {
  const client = await PipelinedClient.open(port);
  let at = from;
  await client.run(PIPELINE_DEPTH, () => (at < to ? command(...write(at++)) : undefined));
  client.close();
  const errors = summarizeErrors([client]);
  if (errors !== '') throw new Error(`the server rejected writes: ${errors}`);
}

export async function waitForMerges(pids: readonly number[]): Promise<void> {
  await sleep(IDLE_MERGE_DELAY_MS);
  await waitUntilIdle(pids, 2000, SETTLE_MS_MAX);
}
