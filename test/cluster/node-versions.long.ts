/**
 * Verifies `engines` in package.json. `talus init`, `talus join` and the admin commands must work on the
 * oldest supported Node.js and on the newest release, and older ones must be rejected. The versions come
 * from conda-forge.
 */
import assert from 'node:assert/strict';
import { cpSync, readFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { test } from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { TALUS } from '../../testkit/admin.js';
import { run } from '../../testkit/child.js';
import { findCondaProgram } from '../../testkit/conda.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { NodeGroup } from '../../testkit/node-group.js';
import { freePorts } from '../../testkit/ports.js';
import { RespClient } from '../../testkit/resp-client.js';
import { eventually } from '../../testkit/wait.js';

const { engines } = JSON.parse(readFileSync(join(packageRoot(), 'package.json'), 'utf8'));
const OLDEST = engines.node.replace('>=', '');
const VERSIONS = { oldest: 'nodejs-oldest', newest: 'nodejs-newest' };
const WAIT_MS_MAX = 120_000;
/** On a busy test machine, the first script may stall a node for longer than the default timeouts. */
const LONG_TIMEOUTS = {
  TALUS_ELECTION_TIMEOUT_MS: '5000',
  TALUS_PEER_SILENCE_MS: '8000',
  TALUS_REQUEST_TIMEOUT_MS: '60000',
};

/**
 * Runs `talus init` or `talus join` until the test ends, and resolves when it has printed how clients
 * connect.
 */
async function startNode(group: NodeGroup, name: string, args: readonly string[]) {
  const port = await freePorts([0, 100, 200, 300, 301, 400]);
  const options = ['--name', name, '--machine', name, '--host', '127.0.0.1'];
  const ports = ['--port', `${port}`, '--manager-port', `${port + 300}`];
  await group
    .start(name, [...args, ...options, ...ports], { environment: LONG_TIMEOUTS })
    .waitFor(/redis-cli/);
  return { port, talus: (...command: string[]) => group.talus(name, ...command) };
}

for (const [name, environment] of Object.entries(VERSIONS))
  test(`three nodes form a cluster on the ${name} Node.js`, async (context) => {
    const found = findCondaProgram(environment, 'node');
    if ('reasonMissing' in found) return context.skip(found.reasonMissing);
    const node = found.program;
    context.diagnostic((await run(node, ['--version'])).stdout.trim());
    const group = new NodeGroup({ runtime: node });
    context.after(() => group.stop());
    const first = await startNode(group, 'db1', ['init']);
    const [joinToken] = /\bt1_[\w-]+/.exec((await first.talus('ticket')).stdout)!;
    const joining = ['join', `127.0.0.1:${first.port + 300}`, joinToken];
    await startNode(group, 'db2', joining);
    const third = await startNode(group, 'db3', joining);
    let doctor = { code: 1, stdout: '' };
    await eventually(
      () => doctor.stdout,
      async () => {
        doctor = await third.talus('doctor');
        return doctor.code === 0 && doctor.stdout.includes('all slots are fully replicated');
      },
      WAIT_MS_MAX,
      500,
    );
    const client = await RespClient.connect({ host: '127.0.0.1', port: third.port }, WAIT_MS_MAX);
    const commands = [
      ['SET', 'k', 'v'],
      ['EVAL', "return redis.call('GET', KEYS[1])", '1', 'k'],
      ['INFO', 'everything'],
    ];
    for (const command of commands) {
      const outcome = await client.call(...command);
      assert.equal(outcome.kind, 'ok', JSON.stringify(outcome));
    }
    client.close();
    const metrics = await fetch(`http://127.0.0.1:${third.port + 400}/metrics`);
    assert.match(await metrics.text(), /^talus_peers_unreachable 0$/m);
  });

for (const major of [18, 20, 24])
  test(`talus and npm start name the required version on Node.js ${major}`, async (context) => {
    const found = findCondaProgram(`nodejs-${major}`, 'node');
    if ('reasonMissing' in found) return context.skip(found.reasonMissing);
    const message = new RegExp(
      `^talus: Node.js ${OLDEST} or later is required, but this is Node.js ${major}\\.\\S+ \\(.*\\)\\n$`,
    );
    const cwd = temporaryDirectory(context);
    for (const name of ['bin', 'package.json'])
      cpSync(join(packageRoot(), name), join(cwd, name), { recursive: true });
    const environment = { PATH: dirname(found.program) + delimiter + process.env.PATH };
    // `npm ci` runs the script `prepare`.
    for (const command of [
      ['node', TALUS, 'status'],
      ['npm', 'start', '--silent'],
      ['npm', 'run', 'prepare', '--silent'],
    ]) {
      const { code, stdout, stderr } = await run(command[0]!, command.slice(1), { cwd, environment });
      assert.deepEqual([code, stdout], [1, '']);
      assert.match(stderr, message);
    }
  });
