/**
 * Installs the package as users do, in empty directories and without root. Tests the README's quick start and
 * the package's exports.
 */
import assert from 'node:assert/strict';
import { appendFileSync, existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { freePorts } from '../../testkit/ports.js';
import { bareClone, Installation, packInto, writeInto } from './installation.js';

const installation = new Installation();
after(() => installation.end());
const repository = bareClone(installation);

const PROGRAM = `
import { type AdminClient, connectAdmin, type LocalCluster, startCluster } from 'talus';

const cluster: LocalCluster = await startCluster({ nodes: 1, slots: 2 });
const admin: AdminClient = connectAdmin({ pm: [cluster.pm] });
const { tables } = await admin.getCluster();
const names: readonly string[] = tables.map(({ name }) => name);
admin.close();
await cluster.stop();
console.log(JSON.stringify(names));
`;

/** Starts a single node with this `talus` command, and writes to it. */
async function assertServes(directory: string, program: string, ...args: readonly string[]): Promise<void> {
  const port = await freePorts([0, 100, 200, 400, 500, 501]);
  const options = ['--nodes', '1', '--port', `${port}`, '--pm-port', `${port + 500}`];
  await installation.start(directory, 'ready', program, ...args, 'start', ...options);
  assert.equal(installation.run(directory, 'redis-cli', '-p', `${port}`, 'incr', 'visits').trim(), '1');
}

test("the README's quick start works after installing from a tarball", async () => {
  const directory = installation.ownDirectory('tarball');
  installation.npmWithoutWarning(directory, 'install', '--ignore-scripts', packInto(directory));

  // The RESP, cluster, peer and HTTP ports of three nodes, followed by PM's ports.
  const port = await freePorts(
    [0, 100, 200, 400].flatMap((offset) => [offset, offset + 1, offset + 2]).concat(500, 501),
  );
  const pm = `${port + 500}`;
  await installation.start(directory, 'ready', 'npx', 'talus', 'start', '--port', `${port}`, '--pm-port', pm);
  const redis = (node: number, ...args: readonly string[]): string =>
    installation.run(directory, 'redis-cli', '-p', `${port + node - 1}`, ...args).trim();
  assert.equal(redis(1, 'set', 'greeting', 'hello'), 'OK');
  assert.equal(redis(3, 'get', 'greeting'), 'hello');
  process.kill(Number(readFileSync(join(directory, 'data', 'node-2', 'pid'), 'utf8')), 'SIGKILL');
  // A request sent just as a node dies would be `UNCERTAIN`. A person does not type that fast.
  await sleep(1000);
  assert.equal(redis(1, 'incr', 'visits'), '1');
  assert.match(
    installation.run(directory, 'npx', 'talus', 'status', '--pm', `127.0.0.1:${pm}`),
    /node-2 .* is down/,
  );
});

test('a TypeScript program can start a cluster and query it', () => {
  const directory = join(installation.directory, 'tarball');
  writeInto(directory, 'package.json', '{ "type": "module", "dependencies": { "talus": "*" } }');
  writeInto(directory, 'program.ts', PROGRAM);
  const compiler = join(packageRoot(), 'node_modules', 'typescript', 'bin', 'tsc');
  const options = [
    '--strict',
    '--target',
    'esnext',
    '--module',
    'nodenext',
    '--types',
    'node',
    '--outDir',
    'out',
  ];
  installation.run(directory, process.execPath, compiler, ...options, 'program.ts');
  assert.equal(installation.run(directory, process.execPath, 'out/program.js').trim(), '["default"]');
});

test('installing from a Git URL builds the package', async () => {
  const directory = installation.ownDirectory('git');
  installation.run(directory, 'npm', 'install', `git+file://${repository}`);
  assert.match(installation.run(directory, 'npx', 'talus', '--version'), /^\d+\.\d+\.\d+$/m);
  await assertServes(directory, 'npx', 'talus');
});

test('a tarball that is built from a Git URL installs globally without a warning', async () => {
  const directory = installation.ownDirectory('global');
  installation.npmWithoutWarning(directory, 'pack', `git+file://${repository}`);
  const tarball = `./${readdirSync(directory)[0]}`;
  installation.npmWithoutWarning(directory, 'install', '--global', '--prefix=.', '--ignore-scripts', tarball);
  await assertServes(directory, join(directory, 'bin', 'talus'));
});

// Without --install-links, npm links its temporary clone into the prefix, and then deletes the clone.
test('a Git URL installs globally with --install-links', async () => {
  const directory = installation.ownDirectory('global-git');
  const options = ['--global', '--prefix', directory, '--install-links'];
  installation.run(directory, 'npm', 'install', ...options, `git+file://${repository}`);
  await assertServes(directory, join(directory, 'bin', 'talus'));
});

test('a checkout without development dependencies is built with a temporary compiler', () => {
  const directory = installation.ownDirectory('checkout');
  installation.run(directory, 'git', 'clone', '--quiet', repository, '.');
  installation.npmWithoutWarning(directory, 'ci', '--omit=dev');
  assert.match(
    installation.run(directory, process.execPath, 'bin/talus.js', '--version'),
    /^\d+\.\d+\.\d+$/m,
  );
  assert.equal(installation.run(directory, 'git', 'status', '--porcelain'), '');
});

test('npm pack works in a fresh clone, and a failed or interrupted build is never packed', () => {
  const directory = installation.ownDirectory('fresh');
  installation.run(directory, 'git', 'clone', '--quiet', repository, '.');
  const pack = (): void => {
    const tarball = installation.run(directory, 'npm', 'pack', '--silent').trim();
    const listing = installation.run(directory, 'tar', 'tzf', tarball);
    for (const file of ['dist/src/cli/main.js', 'dist/board/index.html'])
      assert.ok(listing.includes(file), file);
  };
  pack();
  appendFileSync(join(directory, 'src', 'index.ts'), 'export const broken: number = "text";\n');
  assert.throws(pack, /the build failed/);
  assert.equal(existsSync(join(directory, 'dist')), false);
  installation.run(directory, 'git', 'checkout', '--quiet', 'src');
  installation.run(directory, 'sh', '-c', 'mkdir -p dist/src/cli && touch dist/src/cli/main.js');
  pack();
});
