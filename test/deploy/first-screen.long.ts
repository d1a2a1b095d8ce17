/** The first screen of the README, run as it is written there, with its ports; and `npm start` on the folder of a released one. */
import test from 'node:test';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { buildReleased } from '../../testkit/released-build.js';
import { runApart } from './machines.js';

const PROGRAM = new URL('first-screen-main.js', import.meta.url);
const skip = reasonNoNamespaces(false);

test(
  "the README's first screen; then the first node dies, and commands need no options",
  { skip },
  () => void runApart(PROGRAM),
);

test('the folder of a released npm start opens as it is, with its PM', { skip }, (context) => {
  const released = buildReleased();
  if (released === undefined) return context.skip('the history does not reach the release');
  context.after(released.remove);
  runApart(PROGRAM, released.program);
});
