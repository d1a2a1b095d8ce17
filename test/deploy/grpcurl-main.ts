/** The scenarios of `grpcurl.long.ts`. This program must be started in a new network namespace. */
import assert from 'node:assert/strict';
import { cpSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { TALUS } from '../../testkit/admin.js';
import { run } from '../../testkit/child.js';
import { Namespaces } from '../../testkit/namespaces.js';
import { NodeGroup } from '../../testkit/node-group.js';

const WORKSTATION = 3;
const network = Namespaces.create(WORKSTATION, '10.0.0');
const group = new NodeGroup({ prefix: (node) => network.prefix(node) });
const read = (path: string): string => readFileSync(join(packageRoot(), path), 'utf8');
const home = (machine: number): string => join(group.directory, `home-${machine}`);

/** Returns the code blocks in a section of the guide. */
function codeBlocks(heading: string): readonly string[] {
  const section = read('docs/guides/admin-api.md')
    .split(/^## /m)
    .find((text) => text.startsWith(`${heading}\n`));
  return [...section!.matchAll(/^```\n([\s\S]*?)^```/gm)].map(([, block]) => block!);
}

/** Runs a script on a machine, with `npx talus` standing for this checkout. */
function shell(machine: number, script: string) {
  mkdirSync(home(machine), { recursive: true });
  const [program, ...prefix] = network.prefix(machine);
  const prelude = `npx() { shift; "${process.execPath}" "${TALUS}" "$@"; }\n`;
  const options = { cwd: home(machine), environment: { TALUS_DATA_DIR: group.dataDir(machine) } };
  return run(program!, [...prefix, 'bash', '-ec', prelude + script], options);
}

async function succeed(machine: number, script: string): Promise<string> {
  const { code, stdout, stderr } = await shell(machine, script);
  assert.equal(code, 0, `${script}\n${stderr}`);
  return stdout;
}

async function local(): Promise<void> {
  // `npm start` would also rebuild the checkout, so only its last command is run.
  const args = JSON.parse(read('package.json')).scripts.start.split('bin/talus.js ')[1].split(' ');
  await group.start(1, [...args, '--data-dir', group.dataDir(1)]).waitFor(/redis-cli/);
  const output = await succeed(1, codeBlocks('Call a local cluster')[0]!);
  for (const expected of [
    /AdminService\.ListNodes/,
    /message CreateTableRequest/,
    /"node-3"/,
    /"orders"/,
    /"slots": \[/,
  ])
    assert.match(output, expected);
}

async function remote(): Promise<void> {
  const banner = await group.start(1, ['init', '--name', 'db1']).waitFor(/cluster status/);
  const [token] = /\bt1_[\w-]+/.exec(banner)!;
  await group.start(2, ['join', '10.0.0.1:9300', token, '--name', 'db2']).waitFor(/redis-cli/);
  const [issue, calls] = codeBlocks('Call a cluster with TLS');
  const instructions = await succeed(2, issue!);
  cpSync(home(2), home(WORKSTATION), { recursive: true });
  const output = await succeed(WORKSTATION, calls!);
  for (const expected of [/"name": "db2"/, /"name": "orders"/, /^ *\d+ +orders /m])
    assert.match(output, expected);
  const printed = instructions.split('\n').filter((line) => line.startsWith('  '));
  assert.equal(printed.length, 2);
  for (const command of printed) assert.match(await succeed(WORKSTATION, command), /db1/);
  const { stderr } = await shell(WORKSTATION, 'grpcurl -insecure 10.0.0.1:9300 list');
  assert.match(stderr, /requires a TLS client certificate.*talus ca issue-admin/);
}

const scenario = process.argv[2] as 'local' | 'remote';
try {
  await { local, remote }[scenario]();
  console.log(`${scenario}: passed`);
} finally {
  await group.stop('SIGTERM');
  network.remove();
}
