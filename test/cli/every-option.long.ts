/**
 * Runs every CLI command with each of its options against a real cluster, which catches options that are read
 * as the wrong type. A new command or option fails this test until a line here uses it.
 */
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import type { Command } from 'commander';
import { createProgram } from '../../src/cli/program.js';
import { startCluster } from '../../src/cli/start/local-cluster.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { Child } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import type { LineOutcome } from './lines-process.js';

/** Offset from a node's RESP port to its peer port. */
const PEER_OFFSET = 200;
const MAIN = join(packageRoot(), 'bin', 'talus.js');
const LINES_PROCESS = fileURLToPath(new URL('lines-process.js', import.meta.url));

/** A command line, and a pattern that its output or its error must match. */
type Line = readonly [commandLine: string, expected: RegExp];

/**
 * The lines run in order, and later ones depend on earlier ones. DIRECTORY, PASSWORD, PORT and PEER are
 * substituted, and PM's address is appended.
 */
const ADMIN_LINES: readonly Line[] = [
  ['status --json', /^\{"clusterId"/],
  ['top --once --rows 2', /commands\/s/],
  ['top --json', /^\{/],
  [
    'doctor --json',
    /^\[\{"kind":"look","text":"table default has only 1 of 3 requested replicas; add nodes on more machines"/,
  ],
  ['verify default', /^skipped 2 slots with a single replica/],
  ['compact --node node-1', /^node-1: .* before, .* after/],
  ['node list --json', /"name":"node-1"/],
  ['node drain node-1 --wait --timeout 1', /of its replicas cannot be moved/],
  ['node drain --machine other', /machine "other" does not exist/],
  ['node activate --machine other', /machine "other" does not exist/],
  ['node activate node-1', /can receive replicas again/],
  ['node replace node-1 --wait --timeout 1', /cannot move the replica of .* off node/],
  ['node remove node-1', /is still running/],
  [
    'table create orders --slots 2 --replicas 1 --by hash --mode async --password-file PASSWORD',
    /orders created: 2 slots x 1 replica\b/,
  ],
  ['table create other --password-prompt', /requires a terminal/],
  ['table list --json', /"name":"orders"/],
  ['table replicas orders 1 --wait --timeout 60', /all slots have been updated/],
  ['table slots orders 3 --wait --timeout 60', /: done/],
  ['table limit orders --size 1gb --dry-run --yes', /no key would be evicted/],
  ['table limit orders --size 500mb --policy allkeys-lru', /524288000 bytes.*allkeys-lru/],
  ['table share-password on', /require the password of table default/],
  ['table password orders --password-file PASSWORD --drop-old', /new password set/],
  ['table share-password on', /require the password of table default/],
  ['table password orders --password-prompt', /requires a terminal/],
  ['table drop orders --yes', /orders dropped/],
  ['user drop default', /user "default" does not exist/],
  ['slot split default 0 --at 100 --wait --timeout 60', /: done/],
  ['slot merge default 0 --wait --timeout 60', /: done/],
  ['slot move default 0 node-1 node-1 --wait --timeout 1', /already has a replica of slot \d+/],
  ['slot transfer default 0 node-1', /already led by node/],
  ['slot recover default 0 --unsafe --yes', /does not need recovery/],
  ['rebalance --dry-run --wait --timeout 1', /nothing to move/],
  ['operation list --json', /^\[\{"id":/],
  ['operation cancel 1', /operation 1/],
  ['pm move --to-nodes --dry-run', /do not have manager: true \(node-1\)|with the nodes already/],
  ['pm move --to-pm DIRECTORY/pm.yaml --dry-run', /can be migrated to a (standalone )?PM/],
  ['pm move --to-pm DIRECTORY/in-a-file.yaml --dry-run', /ENOTDIR/],
  ['backup DIRECTORY/backup --tables default --full --keep-days 1', /^backup completed as of/],
  ['backup DIRECTORY/backup --json', /^\{"name":/],
  [
    'restore DIRECTORY/backup --table default --as copy --use-target-access --scratch-dir DIRECTORY',
    /verified/,
  ],
  ['table cancel-restore copy', /not being restored/],
];

const OTHER_LINES: readonly Line[] = [
  [
    'export --rdb DIRECTORY/copy.rdb --from 127.0.0.1:PORT --table default --password-file PASSWORD',
    /exported \d+ keys?/,
  ],
  ['export --rdb DIRECTORY/copy.rdb --from 127.0.0.1:PORT --tls-ca-file PASSWORD', /require a rediss:/],
  [
    'import DIRECTORY/copy.rdb --to 127.0.0.1:PORT --all-databases --merge --skip-modules',
    /imported \d+ keys?/,
  ],
  ['import DIRECTORY/copy.rdb --to 127.0.0.1:PORT --table x --to-password-file PASSWORD', /WRONGPASS/],
  [
    'import redis://127.0.0.1:PORT --to 127.0.0.1:PORT --cluster --cut-over --password-file PASSWORD',
    /AUTH <password> called without any password/,
  ],
  [
    'import redis://127.0.0.1:PORT --to 127.0.0.1:PORT --scan --copy-only --state-dir DIRECTORY/scan --password-file PASSWORD',
    /AUTH <password> called without any password/,
  ],
  [
    'restore DIRECTORY/backup --data-dir DIRECTORY/restored --to 2020-01-01',
    /the earliest restorable time is/,
  ],
  ['restore DIRECTORY/backup --data-dir DIRECTORY/restored --backup none', /no backup named "none"/],
  ['restore DIRECTORY/backup --data-dir DIRECTORY/one --tables default --json', /"name": "default"/],
  ['backup list DIRECTORY/backup --json', /"restorable"/],
  ['backup verify DIRECTORY/backup --all --tables default --scratch-dir DIRECTORY --json', /"ok": true/],
  ['backup verify DIRECTORY/backup --to 2020-01-01', /the earliest restorable time is/],
  ['backup verify DIRECTORY/backup --backup none', /no backup named "none"/],
  ['binlog dump DIRECTORY/data/node-1 --replica 1 --from 1 --json', /^(\{.*)?$/m],
  [
    'salvage DIRECTORY/data/node-1 --output DIRECTORY/new --unsafe --assign 1=default:0 --json',
    /is in use by/,
  ],
  ['binlog verify DIRECTORY/data/node-1', /no corruption found/],
  ['ca issue-admin DIRECTORY/admin --hours 9999', /valid for at most 2160 hours/],
  [
    'pm recover --from-nodes 127.0.0.1:PEER --without node-2 --data-dir DIRECTORY/lost',
    /missing cluster token/,
  ],
];

/** These commands run until they are stopped. */
const LONG_RUNNING_LINES: readonly Line[] = [
  ['status --watch', /AT RISK|every slot has a leader/],
  ['backup DIRECTORY/again --every 1', /backup completed as of[\s\S]*backup completed as of/],
];

/**
 * The options of `talus node`, `pm` and `start` are settings, which config.test.ts covers.
 * init-and-join.test.ts, deploy/ca-rotation.long.ts and deploy/service.long.ts cover the others.
 */
const RUN_PROCESSES = ['start', 'node', 'pm', 'init', 'join', 'join-token', 'ca rotate', 'backup schedule'];
/** The options for connecting to PM, which the other lines already depend on. */
const COMMON = ['pm', 'credential', 'cluster-token-file', 'tls-cert-file', 'tls-key-file', 'tls-ca-file'];

test('every command runs with each of its options', async (context) => {
  const directory = temporaryDirectory(context);
  const password = join(directory, 'password');
  await writeFile(password, 'sesame\n');
  await writeFile(join(directory, 'pm.yaml'), `data-dir: ${join(directory, 'moved')}\n`);
  await writeFile(join(directory, 'in-a-file.yaml'), `data-dir: ${join(password, 'moved')}\n`);
  const cluster = await startCluster({ nodes: 1, slots: 2, dataDir: join(directory, 'data') });
  context.after(() => cluster.stop());
  const token = join(directory, 'data', 'cluster-token');
  assert.notEqual(await readFile(token, 'utf8'), '');
  const expand = (commandLine: string): readonly string[] =>
    commandLine
      .replaceAll('DIRECTORY', directory)
      .replaceAll('PASSWORD', password)
      .replaceAll('PORT', String(cluster.ports[0]))
      .replaceAll('PEER', String(cluster.ports[0]! + PEER_OFFSET))
      .split(' ');
  const connectionArgs = ['--pm', cluster.pm, '--cluster-token-file', token];
  const lines = [...ADMIN_LINES, ...OTHER_LINES];
  const invocations = lines.map(([commandLine], at) => [
    ...expand(commandLine),
    ...(at < ADMIN_LINES.length ? connectionArgs : []),
  ]);
  const outcomes = await outcomesOf(invocations);
  assert.equal(outcomes.length, lines.length, 'a command terminated the process');
  const failures = outcomes.flatMap(({ stdout, error }, at) => {
    const [commandLine, expected] = lines[at]!;
    const reply = stdout === '' ? (error ?? '') : stdout;
    // User errors are reported with other error classes.
    const isProgrammingError = /^(Type|Range|Reference|Syntax)Error/.test(error ?? '');
    return expected.test(reply) && !isProgrammingError ? [] : [`${commandLine}: ${reply}`];
  });
  assert.deepEqual(failures, []);
  assert.ok(!existsSync(join(directory, 'moved')), "a dry run created the new PM's directory");
  for (const [commandLine, expected] of LONG_RUNNING_LINES)
    await assertPrints([...expand(commandLine), ...connectionArgs], expected);
});

test('this test covers every option of every command', async () => {
  const program = await createProgram();
  const used = new Map<string, string>();
  for (const [commandLine] of [...ADMIN_LINES, ...OTHER_LINES, ...LONG_RUNNING_LINES]) {
    const command = commandOf(program, commandLine.split(' '));
    used.set(command, `${used.get(command) ?? ''} ${commandLine} `);
  }
  for (const [name, command] of commandsOf(program)) {
    if (command.commands.length > 0 || RUN_PROCESSES.includes(name)) continue;
    // The options of these commands are the settings. `test/cluster/maintenance.long.ts` runs them.
    if (name.startsWith('config check ')) continue;
    const lines = used.get(name);
    assert.ok(lines !== undefined, `no line runs ${name}`);
    const isSetting = name === 'pm recover';
    const options = command.options.filter(({ long }) => !COMMON.includes(long!.slice(2)));
    for (const { long, mandatory } of options)
      if (!isSetting || mandatory) assert.ok(lines.includes(` ${long} `), `no line runs ${name} ${long}`);
  }
});

function commandsOf(command: Command, before = ''): readonly (readonly [string, Command])[] {
  return command.commands.flatMap((sub) => {
    const name = `${before}${sub.name()}`;
    return [[name, sub] as const, ...commandsOf(sub, `${name} `)];
  });
}

function commandOf(program: Command, [first = '', second = '']: readonly string[]): string {
  const group = program.commands.find((command) => command.name() === first);
  return group?.commands.some((command) => command.name() === second) ? `${first} ${second}` : first;
}

async function outcomesOf(lines: readonly (readonly string[])[]): Promise<readonly LineOutcome[]> {
  const outcomes: LineOutcome[] = [];
  const child = fork(LINES_PROCESS, [JSON.stringify(lines)], {
    stdio: ['ignore', 'inherit', 'ignore', 'ipc'],
  });
  child.on('message', (outcome) => outcomes.push(outcome as LineOutcome));
  await once(child, 'close');
  return outcomes;
}

async function assertPrints(commandLine: readonly string[], expected: RegExp): Promise<void> {
  const child = new Child([process.execPath, MAIN, ...commandLine]);
  await child.waitFor(() => expected.test(child.stdout)).finally(() => child.signal('SIGTERM'));
}
