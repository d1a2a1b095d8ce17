/** The same for as many commands as TALUS_COMMANDS says, in seeds from TALUS_SEED on: some processes side by side, see everything-main.ts. */
import assert from 'node:assert/strict';
import { availableParallelism } from 'node:os';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Child } from '../../testkit/child.js';

const COMMANDS = Number(process.env.TALUS_COMMANDS ?? 200_000);
const FIRST_SEED = Number(process.env.TALUS_SEED ?? 100);
/** Far enough apart for whatever one of them may take. */
const SEEDS_A_PROCESS = 100_000;
const PROGRAM = fileURLToPath(new URL('everything-main.js', import.meta.url));

/** Fails with what it said. */
async function compare(seed: number, commands: number): Promise<void> {
  const words = ['--seed', String(seed), '--commands', String(commands)];
  const child = new Child([process.execPath, PROGRAM, ...words]);
  assert.equal((await child.done).code, 0, child.output);
}

test(`${COMMANDS} commands from seed ${FIRST_SEED} on`, async () => {
  const processes = availableParallelism();
  const each = Math.ceil(COMMANDS / processes);
  const seeds = Array.from({ length: processes }, (_, at) => FIRST_SEED + at * SEEDS_A_PROCESS);
  await Promise.all(seeds.map((seed) => compare(seed, each)));
});
