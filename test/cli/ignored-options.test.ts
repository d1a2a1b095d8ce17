/**
 * No option is accepted and then ignored. Most of these tests walk the command tree, so they also cover commands and
 * options that are added later.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Command } from 'commander';
import { createProgram } from '../../src/cli/program.js';
import { clusterForFile } from '../../testkit/fixtures.js';
import { commandsByName, runCli } from '../../testkit/in-process-cli.js';

/** A command line, an option, and a pattern that the output matches with that option but not without it. */
type Effect = readonly [line: string, option: string, pattern: RegExp];

const FILE = 'import DIR/db0.rdb --to NODE';
const SCAN = 'import redis://NODE/4 --scan --state-dir DIR/state --to NODE';
const EXPORT = 'export --rdb DIR/out.rdb --from NODE';
const TLS_OPTIONS = ['--tls-ca-file', '--tls-cert-file', '--tls-key-file'];

/** The default table has one key, and database 4 has two. */
const EFFECTS: readonly Effect[] = [
  ...[FILE, SCAN, EXPORT].flatMap((line) =>
    TLS_OPTIONS.map((flag): Effect => [line, `${flag} DIR/password`, /require a rediss:/]),
  ),
  [EXPORT, '--table 4', /exported 2 keys/],
  [EXPORT, '--from redis://NODE/4', /exported 2 keys/],
  [`${EXPORT}/4`, '--table 5', /conflicts with database 4/],
  [EXPORT, '--rdb DIR/other.rdb', /other\.rdb/],
  [EXPORT, '--password-file DIR/password', /rejected AUTH/],
  ...[FILE, SCAN].flatMap((line): Effect[] => [
    [line, '--table 4', /table 4 already contains/],
    [line, '--to redis://NODE/4', /table 4 already contains/],
    [`${line}/4`, '--all-databases', /cannot be used with/],
    [line, '--to-password-file DIR/password', /rejected AUTH/],
    [line, '--password-file DIR/password', /rejected AUTH|running server/],
    [line, '--cut-over', /--cut-over/],
  ]),
  [FILE, '--cluster', /running server/],
  [FILE, '--scan', /running server/],
  [FILE, '--copy-only', /require --scan/],
  [FILE, '--state-dir DIR/state', /require --scan/],
  [FILE, '--merge', /imported 1 key/],
  [`${SCAN}/6 --merge`, '--copy-only', /scanned 2 keys/],
  ...['status', 'top --once', 'node list', 'table list', 'operation list'].map(
    (line): Effect => [`${line} --pm PM`, '--json', /^[[{]/],
  ),
  ['table create a --pm PM', '--slots 4294967298', /at most/],
  ['table create b --pm PM --by range', '--slots 2', /starts with one slot/],
  ['table create c --pm PM --slots 2', '--by range', /starts with one slot/],
  ['table create d --pm PM', '--replicas 2', /1, 3, 5 or 7/],
  ['table create e --pm PM', '--mode fast', /quorum or async/],
  ['table create a --pm PM', '--password-file DIR/missing', /missing/],
  ['table create a --pm PM --password-file DIR/password', '--password-prompt', /cannot be used with/],
  ['table password a --pm PM --password-file DIR/password', '--password-prompt', /cannot be used with/],
  [
    'table password b --pm PM --password-file DIR/password',
    '--password-file DIR/other',
    /previous password remains/,
  ],
  ['table password b --pm PM --password-file DIR/other', '--drop-old', /no other password/],
  ['table limit a --pm PM', '--size 1gb', /limited to/],
  ['table limit a --pm PM', '--policy allkeys-lru', /allkeys-lru/],
  ['table limit a --pm PM', '--dry-run', /holds 0 bytes/],
  ['table drop e --pm PM', '--yes', /dropped/],
  ['table replicas a 1 --pm PM', '--timeout 90', /have been updated/],
  ['slot split b 0 --pm PM', '--at m', /operation \d+/],
  ['slot recover default 0 --pm PM', '--unsafe', /does not need recovery/],
  ['node drain node-1 --pm PM', '--machine host-1', /either a node or/],
  ['node drain --pm PM', '--machine host-1', /cannot drain machine host-1/],
  ['node activate --pm PM', '--machine host-1', /\(node-1\) activated/],
  ['compact --node first --pm PM', '--node second', /"second" does not exist/],
  ['backup DIR/backup --tables none --pm PM', '--every 30d', /at most/],
];

/** Options whose effect takes more than a one-node cluster and two runs to show. The tests of their features cover them. */
const EXEMPT: Readonly<Record<string, string>> = {
  status: '--watch',
  top: '--rows --once',
  doctor: '--json',
  rebalance: '--dry-run',
  import: '--skip-modules',
  backup: '--tables --full --keep-days --json',
  'backup list': '--json',
  'backup verify': '--to --backup --tables --json --scratch-dir --all',
  restore: '--table --as --use-target-access --scratch-dir --data-dir --to --backup --tables --json',
  'backup schedule': '--every --keep-days --tables --check --remove --json',
  'join-token': '--hours',
  'ca issue-admin': '--hours',
  'binlog dump': '--replica --from --json',
  salvage: '--output --unsafe --assign --json',
  'pm move': '--to-nodes --to-pm --dry-run',
  'slot recover': '--yes',
  'table limit': '--yes',
};
const SHARED_OPTIONS = [
  '--pm',
  '--credential',
  '--cluster-token-file',
  ...TLS_OPTIONS,
  '--wait',
  '--timeout',
];

const cluster = await clusterForFile({ nodes: 1, args: ['--hosts', '1'] });
const has = (command: Command, flag: string): boolean => command.options.some(({ long }) => long === flag);
/** The options of the other commands are settings. */
const commands = commandsByName(await createProgram());
const tools = commands.filter(
  ([, command]) => command.commands.length === 0 && !has(command, '--config') && !has(command, '--service'),
);

async function output(line: string): Promise<string> {
  const values: Record<string, string> = {
    DIR: cluster.directory,
    NODE: `127.0.0.1:${cluster.port}`,
    PM: cluster.pmAddress,
  };
  const { stdout, stderr } = await runCli(
    ...line.split(' ').map((word) => word.replace(/DIR|NODE|PM/, (name) => values[name]!)),
  );
  return stdout + stderr;
}

/** Parses a command line without running the command. `before` precedes the last word of the command's name. */
async function parse(
  name: string,
  flags: readonly string[],
  { before = [] as string[], argument = '1' } = {},
): Promise<Record<string, unknown>> {
  const program = await createProgram(name.split(' ')[0]);
  const command = new Map(commandsByName(program))
    .get(name)!
    .exitOverride()
    .action(() => {});
  const required = command.options.flatMap(({ long, mandatory }) => (mandatory ? [long!, '1'] : []));
  const words = name.split(' ').toSpliced(-1, 0, ...before);
  await program.parseAsync(
    [...words, ...command.registeredArguments.map(() => argument), ...required, ...flags],
    { from: 'user' },
  );
  return command.opts();
}

test('each option changes the outcome of its command', async () => {
  for (const name of ['password', 'other']) writeFileSync(join(cluster.directory, name), name);
  const client = await cluster.connect(1, 60_000);
  await client.query('SET', 'a', '1');
  await client.query('SELECT', '4');
  await client.query('MSET', 'b', '2', 'c', '3');
  client.close();
  await output('export --rdb DIR/db0.rdb --from NODE');
  const ignored: string[] = [];
  for (const [line, option, pattern] of EFFECTS) {
    const [without, withOption] = [await output(line), await output(`${line} ${option}`)];
    if (pattern.test(without) || !pattern.test(withOption))
      ignored.push(`${line} [${option}]: ${without} / ${withOption}`);
  }
  assert.deepEqual(ignored, []);
});

test('every option is listed with its effect', () => {
  const unlisted = tools.flatMap(([name, { options }]) => {
    const shown = EFFECTS.filter(([line]) => line.startsWith(`${name} `)).map(
      ([, option]) => option.split(' ')[0],
    );
    const listed = [...shown, ...SHARED_OPTIONS, ...(EXEMPT[name]?.split(' ') ?? [])];
    return options.filter(({ long }) => !listed.includes(long)).map(({ long }) => `${name} ${long}`);
  });
  assert.deepEqual(unlisted, []);
});

test('an option before its subcommand is rejected', async () => {
  for (const [name, { parent }] of commands) {
    const option = parent!.options.find(({ required }) => required);
    if (option !== undefined)
      await assert.rejects(
        parse(name, [], { before: [option.long!, '1'] }),
        /no effect before the subcommand/,
        name,
      );
  }
});

test('an empty value is rejected instead of selecting the default', async () => {
  for (const [name, { options, registeredArguments }] of tools) {
    if (registeredArguments.length > 0)
      await assert.rejects(parse(name, [], { argument: '' }), /empty/, name);
    for (const { long, required } of options)
      if (required) await assert.rejects(parse(name, [long!, '']), /empty|not valid/, `${name} ${long}`);
  }
});

test('--timeout implies --wait', async () => {
  for (const [name] of tools.filter(([, command]) => has(command, '--wait'))) {
    assert.equal((await parse(name, ['--timeout', '5'])).wait, true, name);
    assert.equal((await parse(name, [])).wait, undefined, name);
  }
});

test('a slot number does not wrap around to another slot', async () => {
  assert.match(await output('slot transfer default 4294967296 node-1 --pm PM'), /at most/);
});
