/**
 * Runs the linearizability checker on 72 histories with known verdicts: Jepsen's etcd runs and Porcupine's
 * key-value runs.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { checkKeys } from '../../jepsen-style/checkers/keys.js';
import { checkLinearizable } from '../../jepsen-style/checkers/linearizable.js';
import { registerModel, textModel } from '../../jepsen-style/checkers/models.js';
import { porcupineDirectory, readRegisterLog, readTextLog, verdictsOf } from './porcupine-data.js';

const directory = porcupineDirectory();
const skip = directory
  ? false
  : "Porcupine's test data is missing. See Optional test dependencies in CONTRIBUTING.md.";

test('matches the known verdict of every register history', { skip }, () => {
  const files = verdictsOf(directory!).filter(([file]) => file.startsWith('jepsen/'));
  assert.equal(files.length, 68);
  for (const [file, isLinearizable] of files) {
    const verdict = checkLinearizable(registerModel, readRegisterLog(join(directory!, file)));
    assert.equal(verdict.kind, isLinearizable ? 'legal' : 'illegal', file);
  }
});

test('matches the known verdict of every key-value history', { skip }, () => {
  const files = verdictsOf(directory!).filter(([file]) => file.startsWith('kv/'));
  assert.equal(files.length, 4);
  for (const [file, isLinearizable] of files) {
    const verdict = checkKeys(textModel, readTextLog(join(directory!, file)));
    assert.equal(verdict.kind, isLinearizable ? 'legal' : 'illegal', file);
    if (verdict.kind === 'legal') assert.deepEqual(verdict.undecided, [], file);
  }
});
