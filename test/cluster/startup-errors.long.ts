/**
 * Tests operator errors at startup. Each must produce one clear line on standard error and exit code 1, and
 * leave no process running.
 */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { runTalus, TALUS } from '../../testkit/admin.js';
import { type Outcome, run } from '../../testkit/child.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';

function assertFailsWithOneLine(outcome: Outcome, message: RegExp): void {
  assert.match(outcome.stderr, /^talus: [^\n]*\n$/, 'one line');
  assert.match(outcome.stderr, message);
  assert.equal(outcome.code, 1);
}

async function prepareCluster(context: TestContext): Promise<TalusCluster> {
  const cluster = await TalusCluster.prepare();
  context.after(() => cluster.stop());
  return cluster;
}

/** Runs `talus start` with the cluster's ports and directory, and checks that no cluster starts. */
async function start(cluster: TalusCluster, ...extraArgs: readonly string[]): Promise<Outcome> {
  const { port, pmPort, dataDir } = cluster;
  const locationArgs = ['--port', `${port}`, '--pm-port', `${pmPort}`, '--data-dir', dataDir];
  const outcome = await runTalus('start', ...locationArgs, ...extraArgs);
  assert.deepEqual(cluster.processes(), [], 'no process is left running');
  assert.doesNotMatch(outcome.stdout, /ready/);
  return outcome;
}

/** Binds the port so that Talus cannot use it. */
async function occupy(context: TestContext, port: number): Promise<void> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
  context.after(() => server.close());
}

const OCCUPIED = [
  { what: 'the RESP port of node 2', offset: 1, who: 'node-2' },
  { what: 'the cluster port of node 1', offset: 100, who: 'node-1' },
  { what: 'the peer port of node 3', offset: 202, who: 'node-3' },
  { what: 'the HTTP port of node 1', offset: 400, who: 'node-1' },
  { what: 'the gRPC port of PM', offset: 600, who: 'pm-1' },
  { what: 'the HTTP port of PM', offset: 601, who: 'pm-1' },
] as const;

for (const { what, offset, who } of OCCUPIED) {
  test(`startup fails if ${what} is in use`, async (context) => {
    const cluster = await prepareCluster(context);
    const port = cluster.port + offset;
    await occupy(context, port);
    assertFailsWithOneLine(
      await start(cluster),
      new RegExp(`^talus: ${who}: .*127\\.0\\.0\\.1:${port}\\b.* in use`),
    );
    assert.equal(existsSync(cluster.dataDir), false, 'nothing was written');
  });
}

test('a failed start can be retried once the port is free', async (context) => {
  const cluster = await prepareCluster(context);
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(cluster.port + 202, '127.0.0.1', resolve));
  assertFailsWithOneLine(await start(cluster), /in use/);
  await new Promise((resolve) => server.close(resolve));
  await cluster.launch();
});

test('startup fails if the data directory is not writable', async (context) => {
  const cluster = await prepareCluster(context);
  await mkdir(cluster.directory, { recursive: true });
  // Permissions do not stop root, but even root cannot create a directory below a regular file.
  await writeFile(cluster.dataDir, 'a file\n');
  assertFailsWithOneLine(
    await start(cluster),
    new RegExp(`cannot write to data-dir ${cluster.dataDir}: (ENOTDIR|EEXIST)`),
  );
});

test('startup fails if the directory of a node is not writable', async (context) => {
  const cluster = await prepareCluster(context);
  await mkdir(cluster.dataDir, { recursive: true });
  await writeFile(join(cluster.dataDir, 'node-2'), 'a file\n');
  assertFailsWithOneLine(await start(cluster), new RegExp(`cannot write to data-dir ${cluster.dataDir}.*: `));
});

test('startup fails if a running cluster uses the data directory', async (context) => {
  const running = await clusterForTest(context, { nodes: 1 });
  const before = running.pids();
  const other = await prepareCluster(context);
  const locationArgs = ['--port', `${other.port}`, '--pm-port', `${other.pmPort}`, '--nodes', '1'];
  const outcome = await runTalus('start', ...locationArgs, '--data-dir', running.dataDir);
  assertFailsWithOneLine(outcome, /data-dir .* is in use by process \d+/);
  assert.deepEqual(running.pids(), before);
  const client = await running.connect();
  assert.deepEqual(await client.call('SET', 'a', '1'), { kind: 'ok', reply: { kind: 'simple', text: 'OK' } });
  client.close();
  assert.match((await runTalus('status', '--pm', running.pmAddress)).stdout, /every slot has a leader/);
});

test('invalid command-line options are rejected', async (context) => {
  const cluster = await prepareCluster(context);
  assertFailsWithOneLine(
    await start(cluster, '--nodes', 'many'),
    /nodes.*--nodes.*"many".*integer from 1 to 64/,
  );
  assertFailsWithOneLine(await start(cluster, '--slots', '0'), /slots.*"0".*from 1 to 16384/);
  assertFailsWithOneLine(await start(cluster, '--nods', '3'), /unknown option '--nods'.*--nodes/);
  assertFailsWithOneLine(
    await start(cluster, '--metadata', 'redis://x'),
    /metadata.*"redis:\/\/x".*etcd:\/\//,
  );
  assertFailsWithOneLine(
    await start(cluster, '--pm-port', `${cluster.port + 1}`),
    /use a different --port or --pm-port/,
  );
  assertFailsWithOneLine(await start(cluster, '--port', '65500'), /is greater than 65535/);
  assertFailsWithOneLine(await start(cluster, '--replicas', '4'), /replicas.*"4".*one of 1, 3, 5, 7/);
  assertFailsWithOneLine(await start(cluster, '--leader', 'node-4'), /leader.*"node-4".*node-1 to node-3/);
  assertFailsWithOneLine(await start(cluster, '--hosts', '4'), /hosts: 4 exceeds the number of nodes \(3\)/);
  assertFailsWithOneLine(
    await start(cluster, '--nodes', '4', '--hosts', '2', '--replicas', '3'),
    /replicas: 3 replicas require 3 hosts, but --hosts is 2/,
  );
  assertFailsWithOneLine(await runTalus('stat'), /unknown command 'stat'/);
  const externalPmOptions = { environment: { TALUS_PM: '127.0.0.1:1' } };
  const outcome = await run(
    process.execPath,
    [TALUS, 'start', '--data-dir', cluster.dataDir],
    externalPmOptions,
  );
  assertFailsWithOneLine(outcome, /unset TALUS_PM/);
});

test('an invalid configuration file is rejected', async (context) => {
  const cluster = await prepareCluster(context);
  await mkdir(cluster.dataDir, { recursive: true });
  const file = join(cluster.dataDir, 'node.yaml');
  const node = async (text: string): Promise<Outcome> => {
    await writeFile(file, text);
    return runTalus('node', '--config', file);
  };
  assertFailsWithOneLine(await node('prot: 1\n'), /node\.yaml: unknown key prot, did you mean port\?/);
  assertFailsWithOneLine(
    await node('port: many\n'),
    /port \(from .*node\.yaml, line \d+\): "many".*0 to 65535/,
  );
  assertFailsWithOneLine(await node('port: [\n'), /node\.yaml: invalid YAML/);
  assertFailsWithOneLine(await node('cluster-token: abc\n'), /cluster-token is a secret/);
  assertFailsWithOneLine(
    await node(`data-dir: ${cluster.dataDir}/n\nhost: 0.0.0.0\n`),
    /0\.0\.0\.0.*(token|TLS)/i,
  );
  assertFailsWithOneLine(await runTalus('node', '--config', `${file}.missing`), /cannot read .*missing/);
  assert.deepEqual(cluster.processes(), []);
});
