/**
 * Runs the README's quick start as written, with its ports. Also runs `npm start` on a data directory of a
 * released version.
 */
import test from 'node:test';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { buildReleased, NO_RELEASES } from '../../testkit/released-build.js';
import { runIsolated } from './machines.js';

const PROGRAM = new URL('first-screen-main.js', import.meta.url);
const skip = reasonNoNamespaces(false);

test(
  "the README's quick start works, and commands need no options after the first node is killed",
  { skip },
  () => void runIsolated(PROGRAM),
);

test('npm start opens the data directory of a released version and keeps its PM process', {
  skip,
}, (context) => {
  const released = buildReleased();
  if (released === undefined) return context.skip(NO_RELEASES);
  context.after(released.remove);
  runIsolated(PROGRAM, released.program);
});
