/** The numbered databases share their function libraries, so an import into some of them must leave the others' alone. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Argv, encodeCommands } from '../../src/import-export/client/command-encoding.js';
import { replyBytes } from '../../src/import-export/client/reply-accessors.js';
import type { ImportTarget, Write } from '../../src/import-export/target/import-target.js';
import { TargetTables } from '../../src/import-export/target/target-tables.js';
import type { Reply } from '../../src/resp/reply.js';
import { realEnv } from '../../testkit/real-env.js';
import { plain } from './failover-workload.js';
import { type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

const load = (name: string, functionName = name): Argv => [
  'FUNCTION',
  'LOAD',
  `#!lua name=${name}\nredis.register_function('${functionName}', function() return '${name}' end)`,
];

function importInto(cluster: ScriptedFailover) {
  const received: Reply[] = [];
  const connection = cluster.sim.connect(1, { reply: (reply) => void received.push(reply), closed() {} })!;
  const sendAll = async (commands: readonly Argv[]): Promise<readonly Reply[]> => {
    connection.send(Buffer.concat([...encodeCommands(commands)]));
    await cluster.sim.wait('the replies', 20_000, () => received.length === commands.length);
    return received.splice(0);
  };
  const add = async ({ database, argv }: Write): Promise<void> => {
    const [, reply] = await sendAll([['SELECT', database], argv]);
    assert.doesNotMatch(String(plain(reply!)), /^ERR (?!Library not found)/);
  };
  const target = { add } as ImportTarget;
  return { sendAll, tables: new TargetTables({ sendAll, connections: 1 }, realEnv, target, false, () => {}) };
}

test("a flush of the source's functions removes only the imported ones", () =>
  withScriptedFailover({}, async (cluster) => {
    const { sendAll, tables } = importInto(cluster);
    const [, dump] = await sendAll([
      load('restored'),
      ['FUNCTION', 'DUMP'],
      ['FUNCTION', 'FLUSH'],
      load('own'),
    ]);
    const existing = async (): Promise<readonly unknown[]> =>
      (await sendAll(['own', 'loaded', 'restored'].map((name) => ['FCALL', name, 0])))
        .filter(({ kind }) => kind !== 'error')
        .map(plain);
    await tables.prepare('1');
    await tables.changeFunctions(load('loaded'));
    await tables.changeFunctions(['FUNCTION', 'RESTORE', replyBytes(dump)!, 'FLUSH']);
    assert.deepEqual(await existing(), ['own', 'restored']);
    await tables.changeFunctions(['FUNCTION', 'FLUSH']);
    assert.deepEqual(await existing(), ['own']);
  }));

test('a database that is first written late does not bring back earlier libraries', () =>
  withScriptedFailover({}, async (cluster) => {
    const { sendAll, tables } = importInto(cluster);
    await tables.prepare('0');
    for (const change of [load('old', 'f'), ['FUNCTION', 'DELETE', 'old'], load('new', 'f')])
      await tables.changeFunctions(change);
    await tables.prepare('1');
    assert.deepEqual((await sendAll([['FCALL', 'f', 0]])).map(plain), ['new']);
  }));
