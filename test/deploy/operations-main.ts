/** What operations.long.ts runs apart from everything else: see there. */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { copyFileSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { packageRoot } from '../../src/rpc/package-root.js';
import { spawnS3 } from '../backup/s3-server.js';
import { requireDebian } from '../conformance/require-debian.js';
import { end, Machine, makeNetwork } from './machines.js';

/** Without its first screen, which three-machines.test.ts runs, and the move of the manager, which test/cluster/moved-manager.long.ts does. */
const PAGE = readFileSync(join(packageRoot(), 'docs', 'operations.md'), 'utf8')
  .replace(/^## Three machines[\s\S]*?(?=^## )/m, '')
  .replace(/^### Move the placement manager[\s\S]*?(?=^### )/m, '');
const MACHINES = [1, 2, 3, 4, 5, 6];
const PASSWORD = 'first-password';
const BROKEN = /^(\(error\) )?(ERR|NOAUTH|NOPERM|WRONGPASS|DENIED|CLUSTERDOWN) |^talus: /m;
const RUN_MS_MAX = 120_000;

const blocks = [...PAGE.matchAll(/```(\w*)\n([\s\S]*?)```/g)].map(([, language, text]) => ({
  language,
  text: text!,
}));
/** As written, without what is said beside them. */
const commands = blocks
  .filter(({ language }) => language === '')
  .flatMap(({ text }) => text.split('\n'))
  .map((line) => line.replace(/(^|\s+)#.*$/, ''))
  .filter((line) => line !== '');
const left = new Set(commands);
const yamlOf = (head: string): string => blocks.find(({ text }) => text.startsWith(`# ${head}`))!.text;

const home = makeNetwork([...MACHINES.map((number) => `10.0.0.${number}`), '10.0.0.9']);
/** Of the shell in which operators work. */
const env: Record<string, string | undefined> = { ...process.env, HOME: home };
const file = (name: string, text: string): void => writeFileSync(join(home, name), text);

/** The page's command that begins so. */
function written(beginning: string): string {
  const found = commands.find((command) => command.startsWith(beginning));
  assert.ok(found !== undefined, `the page has no command ${beginning}`);
  left.delete(found);
  return found;
}

interface More {
  readonly input?: string;
  /** What it says when it has done its part, and is to be interrupted. */
  readonly until?: RegExp;
  /** It only tells, and ends with this. */
  readonly refuses?: RegExp;
  readonly apart?: boolean;
}

async function run(beginning: string, more: More = {}): Promise<string> {
  return shell(written(beginning), more);
}

async function shell(command: string, { input = '', until, refuses, apart }: More = {}): Promise<string> {
  console.log(`$ ${command}`);
  const { TALUS_PM: _pm, TALUS_CLUSTER_TOKEN_FILE: _token, ...bare } = env;
  const child = spawn('bash', ['-c', command], { cwd: home, env: apart ? bare : env, detached: true });
  child.stdin.end(input);
  let said = '';
  let isInterrupted = false;
  const hear = (chunk: Buffer): void => {
    said += chunk;
    if (until === undefined || isInterrupted || !until.test(said)) return;
    isInterrupted = true;
    process.kill(-child.pid!, 'SIGINT');
  };
  child.stdout.on('data', hear);
  child.stderr.on('data', hear);
  const timer = setTimeout(() => process.kill(-child.pid!, 'SIGKILL'), RUN_MS_MAX);
  const [code] = await new Promise<[number | null]>((resolve) =>
    child.once('close', (...end) => resolve([end[0]])),
  );
  clearTimeout(timer);
  console.log(said.slice(-600));
  if (refuses !== undefined) {
    assert.match(said, refuses);
    return said;
  }
  assert.ok(isInterrupted || code === 0, `${command} ended with ${code}: ${said}`);
  assert.doesNotMatch(said, BROKEN, command);
  return said;
}

/** Until a command of nobody's says what is waited for. */
async function waitFor(command: string, wanted: RegExp): Promise<void> {
  for (const endMs = Date.now() + RUN_MS_MAX / 3; ; await sleep(500)) {
    const child = spawn('bash', ['-c', command], { cwd: home, env });
    let said = '';
    child.stdout.on('data', (chunk) => {
      said += chunk;
    });
    await new Promise((resolve) => child.once('close', resolve));
    if (wanted.test(said)) return;
    assert.ok(Date.now() < endMs, `${command} never says ${wanted}: ${said}`);
  }
}

const machines = new Map<number, Machine>();
const nodes = new Map<number, ChildProcess>();

function startNode(number: number): void {
  const own = join(home, `machine-${number}`);
  mkdirSync(own, { recursive: true });
  const yaml = yamlOf('node.yaml')
    .replace('node-1', `node-${number}`)
    .replace('host: 10.0.0.1', `host: 10.0.0.${number}`)
    .replace('host-1', `host-${number}`);
  writeFileSync(join(own, 'node.yaml'), yaml);
  rmSync(join(own, 'node_modules'), { force: true });
  symlinkSync(join(home, 'node_modules'), join(own, 'node_modules'));
  copyFileSync(join(home, 'package.json'), join(own, 'package.json'));
  const machine = new Machine(own);
  machines.set(number, machine);
  nodes.set(number, machine.start(written('npx talus node --config node.yaml'), process.env));
}

const status = 'npx talus status';

// --- three machines, and some more ------------------------------------------------------------------------

writeFileSync('/etc/talus/default-password', PASSWORD);
file('default.password', PASSWORD);
file('pm.yaml', yamlOf('pm.yaml'));
await run('head -c 24 /dev/urandom');
let pm = new Machine(home).start(written('npx talus pm --config'), process.env);
for (const number of MACHINES) startNode(number);
const exported = written('export TALUS_PM');
for (const [, name, value] of exported.matchAll(/(\w+)=(\S+)/g)) env[name!] = value;
await waitFor(status, /table default/);
await waitFor(status, /node-6.*\n[\s\S]*table default[^\n]*\n/);
await run(status);
await run('redis-cli -h 10.0.0.2 -p 9221 --askpass', { input: `${PASSWORD}\n` });

// --- daily tasks --------------------------------------------------------------------------------------------

file('orders.password', 'orders-password');
await run('npx talus table create orders');
await run('npx talus table list');
await run('npx talus table replicas default 5');
const rules = [written('ACL SETUSER reports'), written('ACL SETUSER shop')];
const shown = [
  ...['AUTH orders orders-password', `AUTH default ${PASSWORD}`, 'SELECT 0'],
  ...[...rules, 'ACL SETUSER keeper on >keeps ~* &* +@all', 'ACL SETUSER default off'],
];
await shell('redis-cli -h 10.0.0.1 -p 9221', { input: `${shown.join('\n')}\n` });
await run('npx talus user drop default');
assert.equal(written('export REDISCLI_AUTH'), 'export REDISCLI_AUTH=...');
env.REDISCLI_AUTH = PASSWORD;
for (const beginning of [
  'redis-cli -h 10.0.0.1 -p 9221 SLOWLOG',
  'redis-cli --cluster call 10.0.0.1:9321 SLOWLOG',
])
  await run(beginning);
await run('redis-cli -h 10.0.0.1 -p 9221 CONFIG SET latency');
await run('redis-cli --cluster call 10.0.0.1:9321 HOTKEYS START');
await run('redis-cli --cluster call 10.0.0.1:9321 HOTKEYS GET');
await run('redis-cli -h 10.0.0.1 -p 9321 CONFIG SET cluster-slot-stats');
await run('redis-cli -h 10.0.0.1 -p 9321 CLUSTER SLOT-STATS');

// --- data in and out ----------------------------------------------------------------------------------------

const user = "--user user on '>old-password' '~*' '&*' '+@all'";
const redis = new Machine(home).start(
  `${requireDebian('redis-server')} --bind 10.0.0.9 --port 6379 --protected-mode no --save '' --dir /tmp ${user}`,
  process.env,
);
file('old.password', 'old-password');
await waitFor('redis-cli -h 10.0.0.9 --user user --pass old-password SET moved in', /OK/);
await shell('redis-cli -h 10.0.0.1 -p 9221 FLUSHALL');
await run('npx talus import redis://user@10.0.0.9', { until: /behind/ });
await end(redis);
assert.match(await shell('redis-cli -h 10.0.0.1 -p 9221 GET moved'), /in/);
await run('npx talus export --rdb copy.rdb');
copyFileSync(join(home, 'copy.rdb'), join(home, 'dump.rdb'));
await run('npx talus import dump.rdb');
await run('redis-cli -h 10.0.0.1 -p 9221 --rdb copy.rdb');
await run('npx talus table drop orders');

// --- backups ------------------------------------------------------------------------------------------------

await run('npx talus backup /mnt/backup');
const s3 = await spawnS3(join(home, 's3'), 'bucket');
Object.assign(env, s3.variables);
await run('npx talus backup s3://bucket/talus', { until: /backed up until/ });
s3.process.kill();
await run('npx talus restore /mnt/backup');
await run('npx talus start --nodes 1 --data-dir', { apart: true, until: /ready$/m });
const restored = spawn('bash', ['-c', written('npx talus start --nodes 1 --port 9700')], {
  ...{ cwd: home, detached: true, stdio: 'ignore' },
  env: { ...process.env, HOME: home },
});
await waitFor('redis-cli -p 9700 GET moved', /in/);
await run('npx talus export --rdb old.rdb');
await run('npx talus table create old');
await run('npx talus import old.rdb');
await end(restored);

// --- nodes come and go --------------------------------------------------------------------------------------

await run('npx talus rebalance --dry-run');
await run('npx talus rebalance --wait');
await run('npx talus node drain node-3');
await end(nodes.get(3)!);
await waitFor('npx talus node list', /node-3 .*down/);
await run('npx talus node remove node-3');
file('new', 'second-password');
await run('npx talus table password default --password-file');
await run('npx talus table password default --drop-old');
env.REDISCLI_AUTH = 'second-password';

// --- trouble ------------------------------------------------------------------------------------------------

await end(pm, 'SIGKILL');
// On another disk, where there is nothing.
pm = new Machine(home).start(
  `${written('npx talus pm recover')} && ${written('npx talus pm --config')}`,
  process.env,
);
await waitFor(status, /node-6 /);
await end(nodes.get(2)!, 'SIGKILL');
startNode(2);
await waitFor('npx talus node list', /node-2 .*down[\s\S]*node-2 .*alive|node-2 .*alive[\s\S]*node-2 .*down/);
await run('npx talus node list');
await run('npx talus node replace node-2 node-2');
await run('npx talus node remove node-2');
await shell('npx talus table drop old --yes');
await shell('npx talus table replicas default 3 --wait');
for (const number of [2, 4]) await end(nodes.get(number)!, 'SIGKILL');
await waitFor(status, /no leader|nobody leads|without a leader/i);
await run('npx talus slot recover default --unsafe', { refuses: /nothing was changed/ });
await run('npx talus slot recover default --unsafe --yes');
await run('npx talus node replace node-2 --wait');
await end(nodes.get(1)!);
for (const tool of ['verify', 'dump']) {
  const looking = machines.get(1)!.start(`${written(`npx talus binlog ${tool}`)} > /dev/null`, process.env);
  assert.equal(await new Promise((resolve) => looking.once('close', resolve)), 0, tool);
}
await end(pm);

assert.deepEqual([...left], [], 'commands that were not run');
console.log(`${commands.length} commands`);
process.exit(0);
