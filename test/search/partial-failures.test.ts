/** Fails each request of a search command in turn, and checks that the client's error tells the truth. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { UNCERTAIN } from '../../src/node/stats/uncertain-replies.js';
import { error, type Reply } from '../../src/resp/reply.js';
import type { SearchTable } from '../../src/search/coordinator.js';
import { SearchService } from '../../src/search/service.js';
import { withPipeline } from './client.js';

const REJECTED = error('CLUSTERDOWN the slot has no leader');
const SEARCH = 'FT.SEARCH i * LIMIT 0 0';
const RESET = ['FLUSHDB', 'FT.CREATE i SCHEMA t TEXT', 'HSET a t x', 'HSET b t x', 'HSET c t x'];
const STATE = ['FT._LIST', 'DBSIZE', 'FT.SEARCH alias * LIMIT 0 0', 'FT.SYNDUMP i', 'FT.TAGVALS i u'];

/** Requests for which `faults.replyTo` returns a reply do not reach their slot. */
function injectFaults(context: TestContext) {
  const faults = { replyTo: (_isWrite: boolean): Reply | undefined => undefined };
  const { open } = SearchService.prototype;
  context.mock.method(SearchService.prototype, 'open', function (this: SearchService, table: SearchTable) {
    return open.call(this, {
      ...table,
      execute: async (argv) => faults.replyTo(true) ?? table.execute(argv),
      exchange: (kind, to, talk) =>
        table.exchange(kind, to, (ask, ...position) =>
          talk(async (message) => faults.replyTo(kind === 'index') ?? ask(message), ...position),
        ),
    });
  });
  return faults;
}

for (const command of [
  'FT.CREATE j SCHEMA t TAG',
  'FT.ALTER i SCHEMA ADD u TAG',
  'FT.ALIASADD alias i',
  'FT.SYNUPDATE i group x y',
  'FT.DROPINDEX i',
  'FT.DROPINDEX i DD',
])
  test(`${command} is rejected only if it has changed nothing`, (context) =>
    withPipeline(3, async (send, sim) => {
      const faults = injectFaults(context);
      let uncertain = 0;
      for (let failing = 0, requests = 0; failing <= requests; failing++) {
        await send(...RESET);
        const before = await send(...STATE);
        requests = 0;
        faults.replyTo = () => (requests++ === failing ? REJECTED : undefined);
        const reply = String(await send(command));
        faults.replyTo = () => undefined;
        const after = await send(...STATE);
        if (reply.includes('UNCERTAIN')) uncertain++;
        if (/UNCERTAIN|OK/.test(reply)) assert.notDeepEqual(after, before, reply);
        else assert.deepEqual(after, before, reply);
      }
      assert.ok(uncertain > 0);
      assert.equal(sim.machines[0]!.node!.view.commandStats.uncertainWrites.get('partial'), uncertain);
    }));

test('a query that completes an interrupted change is not uncertain itself', (context) =>
  withPipeline(3, async (send, sim) => {
    const faults = injectFaults(context);
    await send(...RESET);
    let writes = 0;
    // The first write commits the change. Its three copies are lost, and then those that the query sends.
    faults.replyTo = (isWrite) => (isWrite && ++writes > 1 && writes <= 7 ? UNCERTAIN.unresolved : undefined);
    assert.match(String(await send('FT.ALIASADD alias i')), /UNCERTAIN/);
    assert.deepEqual(await send(SEARCH), [[3]]);
    assert.ok(writes > 7);
    assert.equal(sim.machines[0]!.node!.view.commandStats.uncertainWrites.get('unresolved'), 1);
  }));
