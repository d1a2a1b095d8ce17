/**
 * `--service` on a machine where Node.js and Talus are installed in a user's private home directory. Needs
 * root.
 */

import test from 'node:test';
import { findProgram } from '../../testkit/child.js';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runIsolated } from './machines.js';

test('a unit installed by --service starts, or the command explains why it could not', {
  skip: reasonNoNamespaces(false) ?? false,
}, () => {
  runIsolated('service-main.js');
});

test('a scheduled backup is checked, installed, restarted after a CA rotation, listed and removed', {
  skip: reasonNoNamespaces(false) ?? (findProgram('systemctl') ? false : 'systemctl is not installed'),
}, () => {
  runIsolated('backup-service-main.js');
});
