/**
 * The steps that run the guides listed in operations-page.ts. `quote` takes a command from a code block of
 * the current section, given its beginning. `type` runs a command that the text only mentions, or one that
 * checks a result. A procedure that is added to the page needs steps here.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { requireDebian } from '../../testkit/debian.js';
import { portOf } from '../../testkit/ports.js';
import { spawnS3 } from '../backup/s3-server.js';
import { findYaml, type Quote } from './operations-page.js';
import type { Expectation, Site } from './operations-site.js';

interface Action extends Omit<Quote, 'section'> {
  run(site: Site, command: string): unknown;
}

type Step = Action & Quote;

/** Sections that describe behavior instead of a procedure, with the test that provokes it. */
export const TESTED_ELSEWHERE: Readonly<Record<string, string>> = {
  'PM cannot write to etcd': 'pm/etcd-failures.long.ts',
  'A disk is full': 'cluster/full-disk.long.ts',
  'A disk was rolled back': 'cluster/node-identity.long.ts',
  'A node was down for a long time': 'cluster/snapshot.long.ts',
  'An async table failed over': 'cluster/async-failover.test.ts',
  'A node runs out of memory': 'cluster/memory.long.ts',
  'SAVE, BGSAVE and RDB files': 'cluster/maintenance.long.ts',
  'Check compatibility': 'conformance',
  'Versions and feature levels': 'cluster/upgrade-first-release.long.ts',
  'Upgrade from an older version': 'cluster/upgrade-first-release.long.ts',
  Downgrading: 'cluster/upgrade.long.ts',
  'Access control': 'cluster/passwords-and-tokens.long.ts',
  Leaders: 'cluster/home-node.test.ts',
  'Run several nodes on a machine': 'cli/local-nodes.long.ts',
  'Search indexes': 'import-export/indexes.long.ts',
  'CPU and placement': 'cluster/placement-options.long.ts',
  Memory: 'cluster/memory.long.ts',
  Disk: 'cluster/disk-space.long.ts',
};

const PASSWORD = 'first-password';
const STATUS = 'npx talus status';
const INIT = 'npx talus init';
const JOIN = 'npx talus join 10.0.0.1:9300 <join-token>';
const SERVES_CLIENTS = /redis-cli[\s\S]*\n$/;
const NO_RISKS = /^cluster /;

const section = (title: string, ...actions: readonly (Action | readonly Action[])[]): readonly Step[] =>
  actions.flat().map((action) => ({ ...action, section: title }));

/** npx doubles the cost of a command, so only the quoted commands use it. */
const withoutNpx = (command: string): string => command.replace('npx talus', 'node_modules/.bin/talus');

const act = (run: (site: Site) => unknown): Action => ({ run });

const quote = (quoted: string, expected: Expectation = {}, machine = 1): Action => ({
  quoted,
  run: (site, command) => site.run(machine, command, expected),
});

const type = (typed: string, expected: Expectation = {}, machine = 1): Action => ({
  typed,
  run: (site) => site.run(machine, withoutNpx(typed), expected),
});

const poll = (typed: string, expected: RegExp, machine = 1): Action => ({
  typed,
  run: (site) => site.poll(machine, withoutNpx(typed), expected),
});

/** Sends a quoted Redis command after the commands in `before`. */
const quoteRedis = (quoted: string, before: readonly string[], prints: RegExp): Action => ({
  quoted,
  run: (site, command) =>
    site.run(1, 'redis-cli -p 9221', { input: `${[...before, command].join('\n')}\n`, prints }),
});

const quoteProcess = (name: string, quoted: string, ready?: RegExp, machine = 1): Action => ({
  quoted,
  run: (site, command) => site.start(name, machine, command, ready),
});

const quoteNode = (machine: number, quoted: string): Action =>
  quoteProcess(`node-${machine}`, quoted, SERVES_CLIENTS, machine);

const startNode = (machine: number, typed = JOIN): Action => ({
  typed,
  run: (site) => site.start(`node-${machine}`, machine, withoutNpx(typed), SERVES_CLIENTS),
});

const stop = (name: string, signal?: NodeJS.Signals): Action => act((site) => site.stop(name, signal));
const writeFile = (name: string, text: string): Action => act((site) => site.writeFile(name, text));
const setVariables = (variables: NodeJS.ProcessEnv): Action =>
  act((site) => Object.assign(site.env, variables));
const awaitHealthy = (machine = 1): Action => poll(STATUS, NO_RISKS, machine);
const awaitDown = (name: string): Action => poll('npx talus node list', new RegExp(`${name} .*down`));
const readGreeting = (machine: number): Action => poll('redis-cli -p 9221 get greeting', /^hello$/m, machine);

/** Stops a machine's node without warning and erases its disk. */
const lose = (machine: number): readonly Action[] => [
  stop(`node-${machine}`, 'SIGKILL'),
  act((site) => site.reinstall(machine)),
];

const THREE_MACHINES = section(
  'Deploy on three machines',
  quoteNode(1, INIT),
  quoteNode(2, 'npx talus join'),
  type('npx talus join-token', { prints: /^npx talus join 10\.0\.0\.2:9300 t1_/ }, 2),
  quoteNode(3, 'npx talus join'),
  awaitHealthy(),
  quote('redis-cli -p 9221 set', { prints: /^OK/ }, 2),
  quote(STATUS, { prints: /node-1[\s\S]*node-2[\s\S]*node-3[\s\S]*1 slot x 3 replicas/ }, 3),
  type('npx talus status --pm 10.0.0.2:9300', { prints: NO_RISKS }),
  type('redis-cli -h 10.0.0.2 -p 9221 get greeting | grep -c DENIED', { prints: /^1$/m }),
  // `script` provides the terminal. Each line is typed when its prompt has appeared.
  type(
    `for prompt in Password: Confirm; do until grep -qs $prompt screen; do sleep 0.1; done; echo ${PASSWORD}; done |
      script -qefc 'npx talus table password default --password-prompt' screen`,
    { prints: /new password set/ },
  ),
  writeFile('default.password', PASSWORD),
  setVariables({ REDISCLI_AUTH: PASSWORD }),
  poll('redis-cli -h 10.0.0.2 -p 9221 get greeting', /^hello$/m),
  type('curl -fs http://10.0.0.2:9621/readyz'),
);

const TABLES_AND_USERS = [
  ...section(
    'Check the cluster',
    type('npx talus status --json', { prints: /"risks":\[\]/ }),
    type('npx talus top', { prints: /UTILIZATION/ }),
    type('npx talus doctor'),
    type('curl -fs http://10.0.0.2:9301/board/', { prints: /<title>Talus/ }),
  ),
  ...section(
    'Create and drop tables',
    writeFile('orders.password', 'orders-password'),
    quote('npx talus table create orders'),
    type('redis-cli -p 9221', { input: 'SELECT 7\nSET k v\n', prints: /^OK\nOK/ }),
    quote('npx talus table list', { prints: /orders/ }),
    type('npx talus table drop 7 --yes'),
  ),
  ...section(
    'Limit the size of a table',
    type('npx talus table create sessions'),
    awaitHealthy(),
    quote('npx talus table limit sessions --size 500mb', { prints: /allkeys-lru/ }),
    quote('npx talus table limit sessions --size none'),
    type('npx talus table drop sessions --yes'),
  ),
  ...section(
    'Range-partitioned tables',
    quote('npx talus table create events'),
    type('npx talus table password events', { input: 'events-password' }),
    poll(
      `printf 'AUTH events events-password\\nSET order:2026-01-15 paid\\n' | redis-cli -p 9221`,
      /^OK\nOK/,
    ),
    quoteRedis('TALUS.RANGE [order', ['AUTH events events-password'], /order:2026-01-15\npaid/),
    quoteRedis('TALUS.RANGE - +', ['AUTH events events-password'], /order:2026-01-15\npaid/),
    type('npx talus table drop events --yes'),
  ),
  ...section(
    'Manage ACL users',
    quoteRedis('ACL SETUSER reports', [], /^OK/),
    quoteRedis('ACL SETUSER shop', ['AUTH orders orders-password', 'SELECT 0'], /^OK\nOK\nOK/),
    type("redis-cli -p 9221 ACL SETUSER admin on '>a-forgotten-password' '~*' '&*' +@all"),
    type('redis-cli -p 9221 ACL SETUSER default off'),
    poll('redis-cli -p 9221 get greeting', /WRONGPASS/),
    quote('npx talus user drop default'),
    readGreeting(1),
  ),
  ...section(
    'Find slow commands and hot keys',
    {
      quoted: 'export REDISCLI_AUTH',
      run: (site, command) =>
        site.run(1, `${command.replace('...', PASSWORD)}; redis-cli -p 9221 ping`, { prints: /PONG/ }),
    },
    quote('redis-cli -h 10.0.0.1 -p 9221 SLOWLOG'),
    quote('redis-cli --cluster call 10.0.0.1:9321 SLOWLOG', { prints: /10\.0\.0\.1:9321: / }),
    quote('redis-cli -h 10.0.0.1 -p 9221 CONFIG SET latency', { prints: /^OK/ }),
    quote('redis-cli --cluster call 10.0.0.1:9321 HOTKEYS START', { prints: /: OK/ }),
    quote('redis-cli --cluster call 10.0.0.1:9321 HOTKEYS GET', { prints: /tracking-active/ }),
    quote('redis-cli -h 10.0.0.1 -p 9321 CONFIG SET cluster-slot-stats', { prints: /^OK/ }),
    quote('redis-cli -h 10.0.0.1 -p 9321 CLUSTER SLOT-STATS'),
  ),
];

const LIVE_IMPORT = section(
  'Import data',
  act((site) => {
    execFileSync('ip', [
      ...site.network.prefix(5).slice(1),
      'ip',
      'address',
      'add',
      '10.0.0.9/24',
      'dev',
      'eth0',
    ]);
    const user = "--user user on '>old-password' '~*' '&*' '+@all'";
    const options = `--bind 10.0.0.9 --protected-mode no --save '' --repl-diskless-sync-delay 0 ${user}`;
    return site.start('redis', 5, `${requireDebian('redis-server')} ${options}`, /Ready to accept/);
  }),
  writeFile('old.password', 'old-password'),
  type('redis-cli -h 10.0.0.9 --user user --pass old-password SET greeting hello', { prints: /OK/ }),
  type('redis-cli -p 9221 FLUSHDB'),
  quoteProcess('import', 'npx talus import redis://', /replication lag/),
  stop('import', 'SIGINT'),
  stop('redis'),
  readGreeting(2),
);

const SCAN_IMPORT = section(
  'Import from Kvrocks, Pika or hosted Redis',
  act((site) => {
    const options =
      "--bind 10.0.0.9 --port 6666 --save '' --requirepass old-password --rename-command PSYNC ''";
    return site.start('redis', 5, `${requireDebian('redis-server')} ${options}`, /Ready to accept/);
  }),
  type('redis-cli -h 10.0.0.9 -p 6666 --pass old-password SET greeting hello', { prints: /OK/ }),
  type('redis-cli -p 9221 FLUSHDB'),
  quote('npx talus import redis://'),
  stop('redis'),
  readGreeting(2),
);

const RDB_FILES = [
  ...section(
    'Export data',
    quote('npx talus export --rdb copy.rdb'),
    type('mv copy.rdb dump.rdb'),
    quote('redis-cli -h 10.0.0.1 -p 9221 --rdb', { prints: /success/ }),
  ),
  ...section(
    'Import data',
    quote('npx talus import dump.rdb'),
    type('redis-cli -p 9221 --user orders --pass orders-password get greeting', { prints: /hello/ }),
  ),
];

/** Starts an S3 server, which listens on loopback, and forwards a port of the machines' network to it. */
async function startS3(site: Site): Promise<void> {
  const { variables } = await spawnS3(join(site.home, 's3'), 'bucket');
  const port = Number(new URL(variables.AWS_ENDPOINT_URL!).port);
  const proxy = createServer((client) => pipeline(client, connect(port, '127.0.0.1'), client, () => {}));
  await once(proxy.listen(0, site.network.host), 'listening');
  const endpoint = `http://${site.network.host}:${portOf(proxy)}`;
  Object.assign(site.env, variables, { AWS_ENDPOINT_URL: endpoint });
}

const BACKUPS = section(
  'Create a backup',
  quote('npx talus backup /mnt/backup', { prints: /backup completed as of/ }),
  act(startS3),
  quoteProcess('backup', 'npx talus backup s3://', /backup completed as of/),
  stop('backup', 'SIGINT'),
);

const SCHEDULE = section(
  'Schedule backups',
  quote('npx talus backup schedule /mnt/backup --every', { prints: /as the service talus-backup/ }),
  quote('npx talus backup schedule', { prints: /7 days/ }),
  quote('npx talus backup schedule /mnt/backup --remove', { prints: /were kept/ }),
  type('npx talus status', { prints: /newest restore point/ }),
);

const VERIFY_BACKUPS = section(
  'List and verify backups',
  quote('npx talus backup list', { prints: /^orders .* restorable$/m }),
  quote('npx talus backup verify', { prints: /found no problem/ }),
  type('npx talus restore /mnt/backup --data-dir ./restored'),
  {
    typed: 'npx talus start --nodes 1 --port 9700 --pm-port 9790 --data-dir ./restored',
    run: (site, command) => site.start('restored', 1, withoutNpx(command), /ready$/m),
  },
  poll('redis-cli -p 9700 get greeting', /^hello$/m),
  stop('restored'),
);

const RESTORE_TABLE = section(
  'Restore one table',
  quote('npx talus restore /mnt/backup --table orders --as orders-old', { prints: /verified/ }),
  type('npx talus table cancel-restore orders-old', { fails: true, prints: /not being restored/ }),
  type('redis-cli -p 9221 --user orders-old --pass orders-password get greeting', { prints: /hello/ }),
);

const RESTORE_CLUSTER = section(
  'Restore a cluster',
  act((site) => site.loseEverything()),
  quote('npx talus restore /mnt/backup --data-dir /var/lib/talus', { prints: /talus init/ }),
  quoteNode(1, INIT),
  [2, 3].map((machine) => quoteNode(machine, 'npx talus join')),
  awaitHealthy(),
  type(STATUS, {
    prints: /CERT EXPIRES[\s\S]*default +1 slot x 3 replicas[\s\S]*orders +1 slot x 3 replicas/,
  }),
  readGreeting(3),
  type('REDISCLI_AUTH=wrong redis-cli -p 9221 get greeting 2>&1 | grep -c NOAUTH', { prints: /^1$/m }, 3),
  type('redis-cli -p 9221 --user reports --pass a-long-password get sales:1', {}, 2),
  type('redis-cli -p 9221 --user orders --pass orders-password get greeting', { prints: /hello/ }, 2),
);

const RESIZING = [
  ...section(
    'Split and merge slots',
    quote('npx talus table slots default 16'),
    quote('npx talus slot split'),
    quote('npx talus slot merge'),
    quote('npx talus rebalance'),
    type(STATUS, { prints: /default +16 slots/ }),
  ),
  ...section(
    'Add a node',
    type('npx talus join-token'),
    startNode(4),
    type('npx talus slot transfer default 3 node-1'),
    type('npx talus slot move default 3 node-1 node-4 --wait'),
    quote('npx talus rebalance --dry-run', { prints: /node-4/ }),
    quote('npx talus rebalance --wait'),
  ),
  ...section(
    'Remove a node',
    type('npx talus node drain node-3'),
    type('npx talus node activate node-3', { prints: /can receive replicas again/ }),
    quote('npx talus node drain node-3'),
    type('npx talus operation list', { prints: /drain node \d+ \(node-3\)/ }),
    type('npx talus operation cancel 7'),
    lose(3),
    awaitDown('node-3'),
    quote('npx talus node remove node-3'),
    readGreeting(4),
  ),
  ...section('Split and merge slots', type('npx talus table slots default 1 --wait')),
  ...section(
    'Change the number of replicas',
    [3, 5].map((machine) => startNode(machine)),
    quote('npx talus table replicas default 5'),
    type(STATUS, { prints: /default +1 slot x 5 replicas/ }),
  ),
  ...section(
    'Shrink to one machine',
    type('npx talus table list'),
    quote('npx talus table replicas default 1'),
    [5, 4, 3].flatMap((machine) => [
      type(`npx talus node drain node-${machine} --wait`),
      ...lose(machine),
      awaitDown(`node-${machine}`),
      type(`npx talus node remove node-${machine}`),
    ]),
    quote('npx talus node drain node-2'),
    lose(2),
    awaitDown('node-2'),
    quote('npx talus node remove node-2'),
    awaitHealthy(),
    stop('node-1'),
    startNode(1, INIT),
    type('npx talus table create alone'),
    readGreeting(1),
  ),
];

const TOKEN_FILE = '/var/lib/talus/keys/cluster-token';

/** Writes the token file on all three machines, and waits until each has logged the change. */
const changeToken = (lines: string, changes: number): readonly Action[] => [
  ...[1, 2, 3].map((machine) => type(`cat ${lines} > ${TOKEN_FILE}`, {}, machine)),
  ...[1, 2, 3].map((machine) =>
    poll("grep -c 'cluster token changed' /var/lib/talus/log", new RegExp(`^${changes}$`, 'm'), machine),
  ),
  awaitHealthy(),
];

const MAINTENANCE = [
  ...section(
    'Rotate the cluster token',
    type(`cp ${TOKEN_FILE} old.token; echo a-new-token > new.token`),
    changeToken('old.token new.token', 1),
    changeToken('new.token old.token', 2),
    changeToken('new.token', 3),
    type('npx talus status --cluster-token-file old.token', {
      fails: true,
      prints: /token is missing or incorrect/,
    }),
  ),
  ...section(
    'Rotate a table password',
    writeFile('new', 'second-password'),
    quote('npx talus table password default --password-file'),
    type('npx talus table list', { prints: /rotating/ }),
    quote('npx talus table password default --drop-old'),
    poll('redis-cli -p 9221 get greeting', /WRONGPASS/),
    setVariables({ REDISCLI_AUTH: 'second-password' }),
    readGreeting(1),
  ),
  ...section(
    'Rotate the log',
    quote('mv /var/lib/talus/log'),
    quote('kill -HUP'),
    poll('cat /var/lib/talus/log', /log file reopened/),
    readGreeting(1),
  ),
  ...section(
    'Reclaim disk space',
    quote('npx talus compact', { prints: /node-1: .* after/ }),
    quote('npx talus compact --node', { prints: /node-1: .* after/ }),
  ),
  ...section('Stop and restart a node', stop('node-1'), readGreeting(2), startNode(1, INIT), awaitHealthy()),
  // cluster/upgrade.long.ts changes the version as well.
  ...section(
    'Rolling upgrade',
    [2, 3].flatMap((machine) => [stop(`node-${machine}`), startNode(machine), awaitHealthy()]),
  ),
  ...section(
    'A node reports corruption',
    quote('npx talus binlog verify', { prints: /no corruption found/ }),
    quote('npx talus binlog dump'),
  ),
  ...section(
    'Salvage the only copy',
    stop('node-3'),
    quote('npx talus salvage /var/lib/talus', { prints: /intact/ }, 3),
    [
      'npx talus salvage /var/lib/talus --output',
      'chown',
      'mkdir',
      'find /var/lib/talus ',
      'mv /var/lib/talus.new/',
    ].map((start) => quote(start, {}, 3)),
    startNode(3),
    awaitHealthy(),
    readGreeting(3),
  ),
  ...section('Replicas have diverged', type('npx talus verify', { prints: /all replicas are consistent/ })),
  ...section(
    'A data directory is rejected',
    type(JOIN, { fails: true, prints: /in use by process/ }, 3),
    stop('node-3'),
    type(`${JOIN} --name renamed`, { fails: true, prints: /change the name in .*identity\.json/ }, 3),
    type("sed -i 's/node-3/renamed/' /var/lib/talus/identity.json", {}, 3),
    startNode(3, `${JOIN} --name renamed`),
    poll('npx talus node list', /renamed .*alive/),
    awaitHealthy(),
  ),
  ...section(
    'Move the placement manager',
    act((site) => site.writeFile('new-pm.yaml', findYaml('new-pm.yaml'))),
    quote('npx talus pm move --to-pm'),
    quoteProcess('pm', 'npx talus pm --config new-pm.yaml'),
    awaitHealthy(2),
    type('npx talus table create moved-out', {}, 2),
    setVariables({ TALUS_PM: '10.0.0.1:9400' }),
    quote('npx talus pm move --to-nodes --dry-run', { prints: /can be migrated/ }),
    quote('npx talus pm move --to-nodes', { prints: /migrated the metadata/ }),
    setVariables({ TALUS_PM: undefined }),
    stop('pm'),
    poll('npx talus table create moved-back', /moved-back/, 3),
    awaitHealthy(),
  ),
];

/** Moves a machine from 10.0.0.n to 10.0.0.1n. */
const changeAddress = (machine: number): Action =>
  type(`ip address flush dev eth0; ip address add 10.0.0.1${machine}/24 dev eth0`, {}, machine);

const NEW_ADDRESSES = section(
  'Change addresses or ports',
  [1, 2, 3].flatMap((machine) => [stop(`node-${machine}`), changeAddress(machine)]),
  // The first node serves no client until a second one has found it.
  act((site) => site.start('node-1', 1, withoutNpx(INIT))),
  [2, 3].map((machine) => startNode(machine, 'npx talus join 10.0.0.11:9300 <join-token>')),
  awaitHealthy(),
  type('npx talus node list', { prints: /10\.0\.0\.13/ }),
  readGreeting(3),
);

const LOSSES = [
  ...section(
    'Replace a failed node',
    lose(2),
    type('npx talus join-token'),
    startNode(2),
    // The default delay of ten minutes exceeds the time limit of this step.
    awaitHealthy(),
    quote('npx talus node list', { prints: /node-2 .*down +0 [\s\S]*node-2 .*alive +[1-9]/ }),
    quote('npx talus node replace'),
    quote('npx talus node remove'),
  ),
  ...section(
    'Recover the placement manager',
    lose(2),
    lose(3),
    poll(
      STATUS,
      /cannot be changed[\s\S]*talus pm recover --in-nodes --from-nodes 10\.0\.0\.1:9421 --without node-[23],node-[23]\n/,
    ),
    quote('npx talus pm recover --in-nodes'),
  ),
  ...section(
    'Recover from loss of quorum',
    poll(STATUS, /^AT RISK\n.*talus slot recover default --unsafe\n\n/),
    quote('npx talus slot recover default --unsafe', {
      fails: true,
      prints: /node-1\) becomes the only voter/,
    }),
    quote('npx talus slot recover default --unsafe --yes'),
    readGreeting(1),
    poll(STATUS, /every slot has a leader/),
    quote('npx talus node remove'),
    type('npx talus node remove node-3'),
    [2, 3].map((machine) => startNode(machine)),
    awaitHealthy(),
    readGreeting(3),
  ),
];

/** Writes the machine's node.yaml into a directory of its own, and starts the quoted command there. */
const startFromFile = (machine: number, more = ''): Action => ({
  quoted: 'npx talus node --config',
  run: async (site, command) => {
    const yaml = findYaml('node.yaml').replace(/(node-|host-|host: 10\.0\.0\.)1/g, `$1${machine}`);
    await site.run(machine, `mkdir -p ${machine}; cat > ${machine}/node.yaml`, { input: yaml + more });
    await site.start(`node-${machine}`, machine, `cd ${machine}; ${command}`);
  },
});

const OWN_FILES = [
  ...section(
    'Deploy with configuration files',
    quote('head -c 24 /dev/urandom'),
    type(`echo ${PASSWORD} > /etc/talus/default-password`),
    act((site) => site.writeFile('pm.yaml', findYaml('pm.yaml'))),
    quoteProcess('pm', 'npx talus pm --config'),
    [1, 2, 3].map((machine) => startFromFile(machine)),
    {
      quoted: 'export TALUS_PM',
      run: (site, command) => {
        for (const [, name, value] of command.matchAll(/(\w+)=(\S+)/g)) site.env[name!] = value;
        assert.ok(site.env.TALUS_PM);
      },
    },
    awaitHealthy(4),
    quote(STATUS, { prints: /1 slot x 3 replicas/ }, 4),
    quote('redis-cli -h 10.0.0.2', { input: `${PASSWORD}\n`, prints: /OK/ }, 4),
  ),
  ...section(
    'Create a backup',
    quote('npx talus backup /mnt/backup', { prints: /backup completed as of/ }, 4),
  ),
  ...section(
    'Recover the placement manager',
    stop('pm', 'SIGKILL'),
    type('rm -r /var/lib/talus/pm'),
    quote('npx talus pm recover --config'),
    quoteProcess('pm', 'npx talus pm --config'),
    awaitHealthy(4),
  ),
  ...section('Replace a failed node', lose(2)),
  ...section('Deploy with configuration files', startFromFile(2)),
  ...section(
    'Replace a failed node',
    poll('npx talus node list', /node-2 .*down[\s\S]*node-2 .*alive/),
    quote('npx talus node replace'),
    quote('npx talus node remove'),
  ),
  ...section(
    'Deploy with configuration files',
    [1, 2, 3].flatMap((machine) => [
      stop(`node-${machine}`),
      awaitDown(`node-${machine}`),
      startFromFile(machine, `manager: true\n${machine === 1 ? 'manager-port: 9400\n' : ''}`),
      awaitHealthy(4),
    ]),
  ),
  ...section(
    'Move the placement manager',
    quote('npx talus pm move --to-nodes', { prints: /migrated the metadata/ }, 4),
    stop('pm'),
    setVariables({ TALUS_PM: '10.0.0.2:9300', REDISCLI_AUTH: PASSWORD }),
    awaitHealthy(4),
    poll('redis-cli -h 10.0.0.3 -p 9221 get greeting', /^hello$/m, 4),
  ),
];

const START = 'npx talus start --manager --nodes 1';

const LOCAL_CLUSTER = section(
  'Create a backup',
  { typed: START, run: (site) => site.start('local', 1, withoutNpx(START), /ready$/m) },
  type('redis-cli -p 9221 set greeting hello'),
  quote('npx talus backup /mnt/backup', { prints: /backup completed as of/ }),
  type('npx talus restore /mnt/backup --table default --as 5 --pm localhost:9300', { prints: /verified/ }),
  type('redis-cli -p 9221 -n 5 get greeting', { prints: /hello/ }),
  type('npx talus backup schedule /mnt/backup', { prints: /as the service talus-backup/ }),
  // The token is not sent to a cluster at an address that ./data does not name.
  type('sed -i s/:9300/:9400/ data/node-1/node.yaml'),
  type('npx talus backup /mnt/backup', { fails: true, prints: /require the cluster token/ }),
);

/** Each scenario starts on empty machines. */
type Scenarios = Readonly<Record<string, readonly Step[]>>;

export const ROUTINE_SCENARIOS: Scenarios = {
  'tables, users, imports and backups': [
    ...THREE_MACHINES,
    ...TABLES_AND_USERS,
    ...section(
      'Rotate the cluster token',
      type('npx talus ca rotate', { prints: /old cluster token is revoked/ }),
      awaitHealthy(),
    ),
    ...LIVE_IMPORT,
    ...SCAN_IMPORT,
    ...RDB_FILES,
    ...BACKUPS,
    ...SCHEDULE,
    ...VERIFY_BACKUPS,
    ...RESTORE_TABLE,
    ...RESTORE_CLUSTER,
    ...section('Create and drop tables', quote('npx talus table drop orders')),
  ],
  'growing and shrinking': [...THREE_MACHINES, ...RESIZING],
  'a local cluster': LOCAL_CLUSTER,
};

export const RECOVERY_SCENARIOS: Scenarios = {
  maintenance: [...THREE_MACHINES, ...MAINTENANCE],
  'new addresses': [...THREE_MACHINES, ...NEW_ADDRESSES],
  'lost machines': [...THREE_MACHINES, ...LOSSES],
  'configuration files and a PM process': OWN_FILES,
};

export const SCENARIOS: Scenarios = { ...ROUTINE_SCENARIOS, ...RECOVERY_SCENARIOS };
