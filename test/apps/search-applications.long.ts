/**
 * Runs the documented flows of libraries that need search, on a table with one slot and on one with eight. Each
 * program makes its own assertions, and prints `done` at its end.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { run } from '../../testkit/child.js';
import type { FoundProgram } from '../../testkit/conda.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { waitUntil } from '../../testkit/processes.js';
import { pythonWithRedisOm } from '../clients/python-redis-om.js';
import { compiled, Program } from './program.js';

const RUN_MS_MAX = 240_000;

/** Neither Debian nor conda-forge packages the Redis integrations of LangChain and LangGraph. */
async function pythonWith(module: string, packages: string): Promise<FoundProgram> {
  const { code } = await run('python3', ['-c', `import ${module}`]);
  return code === 0 ? { program: 'python3' } : { reasonMissing: `needs pip install ${packages}` };
}

const [node, nodeProgram] = compiled('redis-om-search') as [string, string];
const APPLICATIONS: readonly (readonly [name: string, runtime: FoundProgram, file: string])[] = [
  ['redis-om for Node', { program: node }, nodeProgram],
  ['redis-om for Python', await pythonWithRedisOm(), 'redis_om_search.py'],
  [
    "LangChain's vector store",
    await pythonWith('langchain_redis', 'langchain-redis'),
    'langchain_vectors.py',
  ],
  [
    "LangGraph's checkpointers and store",
    await pythonWith('langgraph.checkpoint.redis', 'langgraph langgraph-checkpoint-redis'),
    'langgraph_memory.py',
  ],
];

async function runProgram(command: readonly string[], url: string): Promise<void> {
  const program = new Program(command, { REDIS_URL: url, REDIS_OM_URL: url });
  await waitUntil(() => program.code !== undefined, RUN_MS_MAX);
  await program.stop();
  assert.equal(program.code, 0, program.stderrTail);
  assert.equal(program.lines.at(-1), 'done');
}

async function checkPipeline(client: Redis): Promise<void> {
  const search = ['items', '@n:[0 9]', 'NOCONTENT', 'SORTBY', 'n'];
  const replies = await client
    .pipeline()
    .call('FT.CREATE', 'items', 'PREFIX', 1, 'item:', 'SCHEMA', 'n', 'NUMERIC')
    .hset('item:a', 'n', 1)
    .hset('item:b', 'n', 2)
    .call('FT.SEARCH', ...search)
    .del('item:a')
    .call('FT.SEARCH', ...search)
    .exec();
  assert.deepEqual(
    replies!.map(([error, reply]) => error ?? reply),
    ['OK', 1, 1, [2, 'item:a', 'item:b'], 1, [1, 'item:b']],
  );
}

async function checkTransaction(client: Redis): Promise<void> {
  await client.call('FT.CREATE', 'parts', 'PREFIX', 1, 'part:', 'SCHEMA', 'n', 'NUMERIC');
  const replies = await client
    .multi()
    .hset('part:a', 'n', 1)
    .hset('part:b', 'n', 2)
    .call('FT.SEARCH', 'parts', '@n:[1 1]', 'NOCONTENT')
    .call('FT.SEARCH', 'parts', '@n:[2 2]', 'NOCONTENT')
    .exec();
  assert.deepEqual(
    replies!.map(([error, reply]) => error ?? reply),
    [1, 1, [1, 'part:a'], [1, 'part:b']],
  );
}

for (const slots of [1, 8])
  test(`search with --slots ${slots}`, async (context) => {
    const cluster = await clusterForTest(context, { nodes: 2, args: ['--slots', `${slots}`] });
    const url = `redis://127.0.0.1:${cluster.port}`;
    for (const [name, runtime, file] of APPLICATIONS)
      await context.test(name, async (subtest) => {
        if ('reasonMissing' in runtime) return subtest.skip(runtime.reasonMissing);
        await runProgram([runtime.program, file], url);
      });
    const client = new Redis(url, { protocol: 2 });
    try {
      await context.test('a search in a pipeline sees exactly the earlier writes', () =>
        checkPipeline(client),
      );
      await context.test('a search in a transaction sees its writes', () => checkTransaction(client));
    } finally {
      client.disconnect();
    }
  });
