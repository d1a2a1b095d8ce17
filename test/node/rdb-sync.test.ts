/** Tests the temporary files that SYNC uses to send a table as an RDB stream. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { temporaryDirectory } from '../../testkit/directories.js';
import { waitUntil } from '../../testkit/processes.js';
import { SessionHarness, table } from './session-harness.js';

test('a large value is spooled in the data directory, which may be the only writable one', async (context) => {
  const harness = new SessionHarness(table(0, 'default', 1));
  const directory = temporaryDirectory(context);
  Object.defineProperty(harness.view, 'dataDir', { value: directory });
  const { TMPDIR } = process.env;
  process.env.TMPDIR = '/nonexistent';
  context.after(() => {
    if (TMPDIR === undefined) delete process.env.TMPDIR;
    else process.env.TMPDIR = TMPDIR;
  });
  const client = harness.connect();
  assert.equal(await client.send('SETRANGE large 2000000 x'), ':2000001');
  client.stream.writes.length = 0;
  client.connection.received(Buffer.from('SYNC\r\n'));
  const hasEnded = async (): Promise<boolean> => {
    await harness.routing.clock.pass(5);
    return client.stream.ended || client.stream.destroyed;
  };
  assert.ok(await waitUntil(hasEnded, 60_000, 1), 'the stream did not end');
  const output = client.stream.text;
  const [, eofMarker] = /^\$EOF:(\w{40})\r\nREDIS/.exec(output) ?? [];
  assert.ok(eofMarker !== undefined && output.endsWith(eofMarker), output.slice(-200));
  assert.ok(output.length > 2_000_000);
});
