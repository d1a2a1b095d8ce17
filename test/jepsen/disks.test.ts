/** Tests the disks on which the harness simulates power failures. The test needs root. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Disks, disksUnavailableReason } from '../../jepsen-style/disks.js';
import { Child } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';

const skip = disksUnavailableReason() ?? false;

test('a disk powers up although another mount namespace still has it mounted', { skip }, async (context) => {
  const root = temporaryDirectory();
  const directory = join(root, 'mount');
  const disks = Disks.create(root, [directory], 16);
  context.after(() => disks.remove());
  const bystander = new Child(['unshare', '--mount', 'sh', '-c', 'echo ready; exec sleep 600']);
  context.after(() => bystander.stop());
  await bystander.waitFor(/ready/);

  writeFileSync(join(directory, 'synced'), 'kept');
  disks.sync();
  const unsynced = join(directory, 'unsynced');
  writeFileSync(unsynced, 'lost');
  disks.cutPower([1]);
  await disks.remount([1]);

  assert.equal(readFileSync(join(directory, 'synced'), 'utf8'), 'kept');
  assert.equal(existsSync(unsynced) ? readFileSync(unsynced, 'utf8') : '', '');
});
