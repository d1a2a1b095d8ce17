/**
 * Tests `npm start`. A new cluster uses the built-in PM, and an existing data directory keeps the PM mode it
 * was created with. The cluster must stop when npm gets any terminating signal, although the signal only
 * reaches npm's shell. The README's commands are tested in test/deploy/readme-quick-start.long.ts.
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

/** Starts a single-node cluster with the command and waits until it prints `ready`. */
async function startWithNpm(
  context: TestContext,
  command: string,
  wrap = (args: string[]) => args,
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
    const { npm, directory } = await startWithNpm(context, command);
    const data = join(directory, 'data');
    assert.equal(existsSync(join(data, 'pm-1', 'pid')), hasPm);
    assert.equal(processesNaming(join(data, 'pm-1')).length, hasPm ? 1 : 0);
    assert.equal(processesNaming(join(data, 'node-1')).length, 1);
    npm.signal(signal);
    await eventually('all processes have exited', () => processesNaming(directory).length === 0);
    for (const manager of [true, false])
      assert.equal(usesBuiltInPm(data, { manager }), !hasPm, 'the next start keeps the PM mode');
    if (!hasPm)
      assert.throws(
        () => usesBuiltInPm(data, { manager: true, metadata: 'embedded' }),
        /run the built-in PM/,
      );
  });

test('npm start stops its nodes when its terminal closes', async (context) => {
  // `script` owns the terminal, so killing it hangs the terminal up.
  const inTerminal = (args: string[]) => ['script', '--quiet', '--command', args.join(' '), '/dev/null'];
  const { npm: terminal, directory } = await startWithNpm(context, 'npm start --', inTerminal);
  terminal.signal('SIGKILL');
  await eventually('all processes have exited', () => processesNaming(directory).length === 0);
});

test('a data directory keeps its PM mode after an interrupted start, and when the PM directory is missing', async (context) => {
  const directoryWith = async (file: string, text: string): Promise<string> => {
    const directory = temporaryDirectory(context);
    await mkdir(join(directory, 'node-2'));
    await writeFile(join(directory, 'node-2', file), text);
    return directory;
  };
  const interrupted = await directoryWith('node.yaml', 'bootstrap: true\npm: [127.0.0.1:9300]\n');
  assert.equal(usesBuiltInPm(interrupted, { manager: false }), true);
  assert.equal(usesBuiltInPm(await directoryWith('identity.json', '{}'), { manager: true }), false);
});
