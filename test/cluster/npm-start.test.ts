/**
 * `npm start`: the nodes of a new cluster carry PM, and a folder keeps the way in which it was made. A cluster that npm runs ends with npm,
 * whichever signal that gets: the signal itself reaches no more than npm's shell. The README's own lines run in test/deploy/first-screen.long.ts.
 */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { usesBuiltInPm } from '../../src/cli/config/start-directory.js';
import { Child } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { freePorts } from '../../testkit/ports.js';
import { processesNaming } from '../../testkit/programs.js';
import { eventually } from '../../testkit/wait.js';
import { writePackage } from './npm-package.js';

/** Runs the command for one node, until it says `ready`. */
async function started(
  context: TestContext,
  command: string,
  wrap = (words: string[]) => words,
): Promise<{ npm: Child; directory: string }> {
  const directory = await writePackage(temporaryDirectory(context));
  const port = await freePorts([0, 100, 200, 400, 600, 601]);
  const options = `--nodes 1 --port ${port} --pm-port ${port + 600} --data-dir ${join(directory, 'data')}`;
  const npm = new Child(wrap(`${command} ${options}`.split(' ')), { cwd: directory, keepStdinOpen: true });
  context.after(() => {
    for (const pid of processesNaming(directory)) process.kill(pid, 'SIGKILL');
  });
  await npm.waitFor(/: ready$/m);
  return { npm, directory };
}

for (const [signal, command, hasPm] of [
  ['SIGINT', 'npm start --', false],
  ['SIGHUP', 'npm start -- --metadata embedded', true],
  ['SIGTERM', 'npx --no-install talus start', true],
] as const)
  test(`${command} runs ${hasPm ? 'a' : 'no'} PM process, and ${signal} stops the cluster`, async (context) => {
    const { npm, directory } = await started(context, command);
    const data = join(directory, 'data');
    assert.equal(existsSync(join(data, 'pm-1', 'pid')), hasPm);
    assert.equal(processesNaming(join(data, 'pm-1')).length, hasPm ? 1 : 0);
    assert.equal(processesNaming(join(data, 'node-1')).length, 1);
    npm.signal(signal);
    await eventually('all processes have ended', () => processesNaming(directory).length === 0);
    for (const manager of [true, false])
      assert.equal(usesBuiltInPm(data, { manager }), !hasPm, 'the next start keeps the way');
    if (!hasPm)
      assert.throws(() => usesBuiltInPm(data, { manager: true, metadata: 'embedded' }), /with built-in PM/);
  });

test('npm start ends its nodes when its terminal closes', async (context) => {
  // `script` owns the terminal, so killing it hangs the terminal up.
  const inTerminal = (words: string[]) => ['script', '--quiet', '--command', words.join(' '), '/dev/null'];
  const { npm: terminal, directory } = await started(context, 'npm start --', inTerminal);
  terminal.signal('SIGKILL');
  await eventually('all processes have ended', () => processesNaming(directory).length === 0);
});

test('a folder keeps its way after a start that was cut short, and when its PM has lost its own', async (context) => {
  const directoryWith = async (file: string, text: string): Promise<string> => {
    const directory = temporaryDirectory(context);
    await mkdir(join(directory, 'node-2'));
    await writeFile(join(directory, 'node-2', file), text);
    return directory;
  };
  const cutShort = await directoryWith('node.yaml', 'bootstrap: true\npm: [127.0.0.1:9300]\n');
  assert.equal(usesBuiltInPm(cutShort, { manager: false }), true);
  assert.equal(usesBuiltInPm(await directoryWith('identity.json', '{}'), { manager: true }), false);
});
