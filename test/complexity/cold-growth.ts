/** Finds the cases of `cold-cases.ts` whose work on an empty buffer pool grows faster than on a full one. */
import assert from 'node:assert/strict';
import { BODY_LIMITS } from '../../src/slot/model/value-body.js';
import { COLD_KINDS, type Commands, expand } from './cold-cases.js';
import { ColdStore, entryOf, PageTrace, recordLoads } from './cold-store.js';
import { SMALL_PAGES } from './complexity.js';

export interface Mode {
  readonly reads: 'inline' | 'thread pool' | 'remote';
  /** Returns the commands in a script or transaction, or undefined if they cannot run there. */
  readonly wrap?: (commands: Commands) => Commands | undefined;
}

/** Every key is larger than this pool. */
const POOL_BYTES = 4096;
/** The sizes differ by this factor, and so does the overhead of a quadratic command. */
const FACTOR = 8;
const OVERHEAD_GROWTH_MAX = 2.5;
/** Without inline reads, a command restarts for each level of each tree. */
const NEGLIGIBLE_OVERHEAD = { inline: 3, 'thread pool': 8, remote: 8 };
/** Work is counted in arguments and page accesses. Loading a page costs at least this much. */
const WORK_PER_LOAD = 8;
const SMALL_WORK = 256;

export async function findColdGrowth(n: number, mode: Mode): Promise<readonly string[]> {
  const usual = { ...BODY_LIMITS };
  Object.assign(BODY_LIMITS, SMALL_PAGES);
  const found: string[] = [];
  try {
    for (const { kind, fill, calls } of COLD_KINDS) {
      const small = await overheadsAt(n, fill, calls, mode, found);
      const large = await overheadsAt(n * FACTOR, fill, calls, mode, found);
      for (const [at, line] of calls.entries())
        if (large[at]! > Math.max(NEGLIGIBLE_OVERHEAD[mode.reads], OVERHEAD_GROWTH_MAX * small[at]!))
          found.push(
            `${kind}: ${line}: overhead grows from ${small[at]!.toFixed(1)} to ${large[at]!.toFixed(1)}`,
          );
    }
    return found;
  } finally {
    Object.assign(BODY_LIMITS, usual);
  }
}

async function overheadsAt(
  n: number,
  fill: string,
  calls: readonly string[],
  mode: Mode,
  failures: string[],
): Promise<number[]> {
  const store = await ColdStore.create(expand(fill, n));
  try {
    const overheads: number[] = [];
    for (const line of calls) {
      const plain = expand(line, n, n / 4);
      const commands = mode.wrap === undefined ? plain : mode.wrap(plain);
      const overhead =
        commands &&
        (await overheadOf(store, line, commands, mode).catch((error) => void failures.push(`${error}`)));
      overheads.push(overhead ?? 0);
    }
    return overheads;
  } finally {
    await store.close();
  }
}

/** Returns the cold work, relative to the warm work plus the loads. */
async function overheadOf(
  store: ColdStore,
  line: string,
  commands: Commands,
  { reads }: Mode,
): Promise<number> {
  // Time stands still, so that the counts do not depend on the machine.
  const env = { ...store.workspace.env, loopIterationMs: () => 0, monotonicMs: () => 0 };
  const entry = entryOf(commands);
  const [coldTrace, warmTrace] = [new PageTrace(), new PageTrace()];
  const cold = await store.open(
    { poolBytes: POOL_BYTES, inlineReadMicros: reads === 'inline' ? 60 : 0 },
    env,
  );
  const loaded = recordLoads(cold.state);
  const replies = await coldTrace.during(() =>
    reads === 'remote' ? cold.coordinate(commands) : cold.apply(entry),
  );
  const failure = replies.find(({ kind }) => kind === 'error');
  assert.equal(failure !== undefined, line.startsWith('!'), `${line}: ${JSON.stringify(failure)}`);
  const [coldWork, loads] = [coldTrace.accesses + cold.argumentsProcessed, cold.shared.stats.pagesLoaded];
  if (reads === 'remote') await cold.apply(entry);

  const warm = await store.open({ poolBytes: 2 ** 30 }, env);
  await warm.state.load(loaded.keys);
  await warm.state.loadPages(loaded.pages);
  const expected = await warmTrace.during(() => warm.apply(entry));
  // A coordinator draws other random numbers.
  if (reads !== 'remote') assert.deepEqual(replies, expected, line);
  assert.equal(cold.digestOfChanges(), warm.digestOfChanges(), `${line}: the stored rows depend on the pool`);
  const warmWork = warmTrace.accesses + warm.argumentsProcessed;
  const { pagesUsed } = warmTrace;
  if (reads === 'inline' || warmWork < SMALL_WORK)
    assert.ok(
      loads - loaded.keys.length <= 4 * pagesUsed + 8,
      `${line}: loads ${loads} pages, uses ${pagesUsed}`,
    );
  return coldWork / (warmWork + WORK_PER_LOAD * loads + SMALL_WORK);
}
