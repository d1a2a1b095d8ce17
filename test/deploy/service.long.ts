/**
 * `--service` on a machine where Node.js and Talus are installed in a user's private home directory. Needs
 * root.
 */
import test from 'node:test';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runIsolated } from './machines.js';

test('a unit installed by --service starts, or the command explains why it could not', {
  skip: reasonNoNamespaces(false) ?? false,
}, () => {
  runIsolated('service-main.js');
});
