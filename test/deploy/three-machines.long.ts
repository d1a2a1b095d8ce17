/**
 * Each of three machines that `talus init` and `talus join` have made is lost in turn, with its disk and without a last packet, while it leads and
 * clients write. Each time a new machine joins by one command and gets all copies. The time until an admin command works again is printed. Needs root.
 */
import assert from 'node:assert/strict';
import test from 'node:test';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runApart } from './machines.js';

test('each of three machines is lost in turn', { skip: reasonNoNamespaces(false) }, (context) => {
  const losses = runApart('three-machines-main.js', 'each').match(/^host-\d was lost: .*$/gm) ?? [];
  assert.equal(losses.length, 3);
  for (const loss of losses) context.diagnostic(loss);
});
