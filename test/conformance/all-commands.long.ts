/**
 * The long form of all-commands.test.ts. It runs TALUS_COMMANDS commands, starting at seed TALUS_SEED, in
 * parallel processes (see everything-main.ts).
 */
import assert from 'node:assert/strict';
import { availableParallelism } from 'node:os';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Child } from '../../testkit/child.js';

const COMMANDS = Number(process.env.TALUS_COMMANDS ?? 200_000);
const FIRST_SEED = Number(process.env.TALUS_SEED ?? 100);
/** Large enough that the seed ranges of the processes never overlap. */
const SEEDS_PER_PROCESS = 100_000;
const PROGRAM = fileURLToPath(new URL('everything-main.js', import.meta.url));

/** Runs one process, and fails with its output if it finds a difference. */
async function compare(seed: number, commands: number): Promise<void> {
  const args = ['--seed', String(seed), '--commands', String(commands)];
  const child = new Child([process.execPath, PROGRAM, ...args]);
  assert.equal((await child.done).code, 0, child.output);
}

test(`${COMMANDS} generated commands match the reference, starting at seed ${FIRST_SEED}`, async () => {
  const processes = availableParallelism();
  const each = Math.ceil(COMMANDS / processes);
  const seeds = Array.from({ length: processes }, (_, at) => FIRST_SEED + at * SEEDS_PER_PROCESS);
  await Promise.all(seeds.map((seed) => compare(seed, each)));
});
