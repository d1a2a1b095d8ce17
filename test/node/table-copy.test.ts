/** A table sent as an RDB: what it needs beside memory. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { temporaryDirectory } from '../../testkit/directories.js';
import { SessionWorld, table } from './session-world.js';

test('a large value passes through the data folder: there may be no other that can be written to', async (context) => {
  const world = new SessionWorld(table(0, 'default', 1));
  const directory = temporaryDirectory(context);
  Object.defineProperty(world.view, 'dataDir', { value: directory });
  const { TMPDIR } = process.env;
  process.env.TMPDIR = '/nonexistent';
  context.after(() => {
    if (TMPDIR === undefined) delete process.env.TMPDIR;
    else process.env.TMPDIR = TMPDIR;
  });
  const client = world.connect();
  assert.equal(await client.send('SETRANGE large 2000000 x'), ':2000001');
  client.stream.writes.length = 0;
  client.connection.received(Buffer.from('SYNC\r\n'));
  for (let round = 0; round < 2000 && !client.stream.ended && !client.stream.destroyed; round++) {
    await turn();
    await world.fleet.clock.pass(5);
  }
  const copy = client.stream.text;
  const [, mark] = /^\$EOF:(\w{40})\r\nREDIS/.exec(copy) ?? [];
  assert.ok(mark !== undefined && copy.endsWith(mark), copy.slice(-200));
  assert.ok(copy.length > 2_000_000);
});
