/** `--service` on a machine where Node.js and Talus are installed in a user's private home directory. Needs root. */
import test from 'node:test';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runApart } from './machines.js';

test('a unit from --service starts, or the command says why it could not', {
  skip: reasonNoNamespaces(false) ?? false,
}, () => {
  runApart('service-main.js');
});
