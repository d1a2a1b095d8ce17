/**
 * Tests configuration loading: the sources of settings, their precedence, and the error messages for invalid
 * values.
 */
import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { test } from 'node:test';
import { Command } from 'commander';
import { z } from 'zod';
import { nodeConfigSchema } from '../../src/node/config/config.js';
import { pmConfigSchema } from '../../src/pm/config.js';
import { addConfigOptions, ConfigError, loadConfig, toKebabCase } from '../../src/runtime/config.js';
import { readSecretFile } from '../../src/runtime/config-parsing.js';
import { temporaryDirectory } from '../../testkit/directories.js';

const schema = z.object({
  port: z.int().min(1).max(65535).default(9300).describe('where to listen'),
  logLevel: z.enum(['info', 'warn']).default('info'),
  isReady: z.boolean().default(false),
  peers: z.array(z.string()).default([]),
  dataDir: z.string().min(1),
  clusterToken: z.string().min(1).optional().meta({ secret: true }),
});
const base = { TALUS_DATA_DIR: '/d' };

function configError(run: () => unknown): string {
  try {
    run();
  } catch (error) {
    assert.ok(error instanceof ConfigError, String(error));
    assert.ok(!error.message.includes('\n'), 'one line');
    return error.message;
  }
  throw new assert.AssertionError({ message: 'no error was thrown' });
}

test('flags override the environment, which overrides the file, which overrides the default', async (context) => {
  const file = `${temporaryDirectory(context)}/c.yaml`;
  await writeFile(file, 'port: 1\nlog-level: warn\ndata-dir: /from-file\n');
  assert.equal(loadConfig(schema, { env: base }).port, 9300);
  assert.deepEqual(loadConfig(schema, { file }), {
    port: 1,
    logLevel: 'warn',
    isReady: false,
    peers: [],
    dataDir: '/from-file',
  });
  assert.equal(loadConfig(schema, { file, env: { TALUS_PORT: '2' } }).port, 2);
  assert.equal(loadConfig(schema, { file, env: { TALUS_PORT: '2' }, flags: { port: '3' } }).port, 3);
});

test('text from flags and the environment is parsed as the type of its setting', () => {
  const env = { ...base, TALUS_IS_READY: 'true', TALUS_PEERS: 'a:1, b:2' };
  const config = loadConfig(schema, { env, flags: { port: '77' } });
  assert.deepEqual([config.isReady, config.peers, config.port], [true, ['a:1', 'b:2'], 77]);
});

test('an error names the setting, the source of the value, the value and what was expected', async (context) => {
  const file = `${temporaryDirectory(context)}/c.yaml`;
  await writeFile(file, 'port: many\n');
  assert.equal(
    configError(() => loadConfig(schema, { file, env: base })),
    `port (from ${file}, line 1): "many" is not valid, expected an integer from 1 to 65535`,
  );
  assert.equal(
    configError(() => loadConfig(schema, { env: { ...base, TALUS_LOG_LEVEL: 'loud' } })),
    'log-level (from TALUS_LOG_LEVEL): "loud" is not valid, expected one of info, warn',
  );
  assert.equal(
    configError(() => loadConfig(schema, { env: base, flags: { isReady: 'maybe' } })),
    'is-ready (from --is-ready): "maybe" is not valid, expected true or false',
  );
  assert.match(
    configError(() => loadConfig(schema, {})),
    /^data-dir is required .*TALUS_DATA_DIR/,
  );
});

test('an unknown key is rejected with a suggestion, and invalid YAML is reported as such', async (context) => {
  const directory = temporaryDirectory(context);
  const withText = async (text: string): Promise<string> => {
    await writeFile(`${directory}/c.yaml`, text);
    return configError(() => loadConfig(schema, { file: `${directory}/c.yaml`, env: base }));
  };
  assert.match(await withText('prot: 1\n'), /unknown key prot, did you mean port\?$/);
  assert.match(await withText('logLevel: info\n'), /unknown key logLevel, did you mean log-level\?$/);
  assert.match(await withText('- a\n- b\n'), /expected "key: value" lines$/);
  assert.match(await withText('a: [\n'), /invalid YAML/);
  assert.match(
    configError(() => loadConfig(schema, { file: `${directory}/none.yaml` })),
    /cannot read .*none\.yaml/,
  );
});

test('a secret is read only from the environment or its own file, and never appears in an error', async (context) => {
  const directory = temporaryDirectory(context);
  await writeFile(`${directory}/token`, 'sesame\n');
  await writeFile(`${directory}/c.yaml`, `data-dir: /d\ncluster-token-file: ${directory}/token\n`);
  await writeFile(`${directory}/inline.yaml`, 'data-dir: /d\ncluster-token: sesame\n');
  assert.equal(loadConfig(schema, { file: `${directory}/c.yaml` }).clusterToken, 'sesame');
  assert.equal(loadConfig(schema, { env: { ...base, TALUS_CLUSTER_TOKEN: 'open' } }).clusterToken, 'open');
  const flags = { clusterTokenFile: `${directory}/token` };
  assert.equal(
    loadConfig(schema, { env: { ...base, TALUS_CLUSTER_TOKEN: 'open' }, flags }).clusterToken,
    'sesame',
  );
  const inline = configError(() => loadConfig(schema, { file: `${directory}/inline.yaml` }));
  assert.match(inline, /use cluster-token-file or TALUS_CLUSTER_TOKEN/);
  const empty = configError(() => loadConfig(schema, { env: { ...base, TALUS_CLUSTER_TOKEN: '' } }));
  assert.match(empty, /cluster-token \(from TALUS_CLUSTER_TOKEN\): the value is not valid/);
  const names = addConfigOptions(new Command(), schema).options.map((option) => option.long);
  assert.ok(names.includes('--cluster-token-file') && !names.includes('--cluster-token'));
});

test('files with a byte order mark, UTF-16, other line endings or non-breaking spaces are read correctly', async (context) => {
  const directory = temporaryDirectory(context);
  const text = '# Münster\nport: 77\ndata-dir: /d/ä\npeers:\n  - a:1\n  - b:2\n';
  const utf16 = Buffer.from(`\ufeff${text}`, 'utf16le');
  const forms: Readonly<Record<string, string | Buffer>> = {
    mark: `\ufeff${text}`,
    utf16,
    'utf16 of the other order': Buffer.from(utf16).swap16(),
    crlf: text.replaceAll('\n', '\r\n'),
    cr: text.replaceAll('\n', '\r'),
    'blanks that do not break': text.replace('port: ', 'port:\u00a0').replaceAll('  -', '\u00a0\u00a0-'),
  };
  for (const [name, form] of Object.entries(forms)) {
    await writeFile(`${directory}/c.yaml`, form);
    const { port, dataDir, peers } = loadConfig(schema, { file: `${directory}/c.yaml` });
    assert.deepEqual([port, dataDir, peers], [77, '/d/ä', ['a:1', 'b:2']], name);
  }
  // A comment may contain invalid UTF-8, but a value must not.
  await writeFile(`${directory}/c.yaml`, Buffer.from('# Münster\ndata-dir: /d\n', 'latin1'));
  assert.equal(loadConfig(schema, { file: `${directory}/c.yaml` }).dataDir, '/d');
  await writeFile(`${directory}/c.yaml`, Buffer.from('data-dir: /d/ä\n', 'latin1'));
  assert.match(
    configError(() => loadConfig(schema, { file: `${directory}/c.yaml` })),
    /^data-dir \(from .*expected valid UTF-8 text$/,
  );
  await writeFile(`${directory}/c.yaml`, 'data-dir:\n');
  assert.match(
    configError(() => loadConfig(schema, { file: `${directory}/c.yaml` })),
    /^data-dir \(from .*\): null is not valid, expected a value$/,
  );
});

test('names may look like numbers, sizes accept units, and booleans accept common spellings', async (context) => {
  const file = `${temporaryDirectory(context)}/node.yaml`;
  const text = [
    'name: 007 # the seventh',
    'machine: 2',
    'zone: 1.10',
    'pool-bytes: 64 MiB',
    'free-bytes-min: 1.5gb',
    'segment-bytes: 1e6',
    'protected-mode: no',
  ].join('\n');
  await writeFile(file, text);
  const env = { TALUS_BINLOG_BYTES_MAX: '64mb\r', TALUS_SNAPSHOT_BYTES_PER_SECOND: '2Mi' };
  const config = loadConfig(nodeConfigSchema, { file, env });
  assert.deepEqual([config.name, config.machine, config.zone], ['007', '2', '1.10']);
  assert.deepEqual(
    [config.poolBytes, config.freeBytesMin, config.segmentBytes, config.binlogBytesMax],
    [64 * 2 ** 20, 1.5 * 2 ** 30, 1e6, 64 * 2 ** 20],
  );
  assert.deepEqual([config.snapshotBytesPerSecond, config.protectedMode], [2 ** 21, false]);
  await writeFile(file, `${text}\nlog-tail-bytes: 64 sheep\n`);
  assert.equal(
    configError(() => loadConfig(nodeConfigSchema, { file })),
    `log-tail-bytes (from ${file}, line 8): "64 sheep" is not valid, expected a size in bytes or with a unit (such as 64mb), at least 1024`,
  );
});

test('a password file is decoded from UTF-8 or UTF-16, and rejected in other encodings', async (context) => {
  const path = `${temporaryDirectory(context)}/password`;
  const password = 'pässword 1';
  const wide = Buffer.from(`${password}\r\n`, 'utf16le');
  for (const form of [password, `\ufeff${password}`, wide, Buffer.from(wide).swap16()]) {
    await writeFile(path, form);
    assert.equal(readSecretFile(path), password);
  }
  await writeFile(path, Buffer.from(password, 'latin1'));
  assert.throws(() => readSecretFile(path), /password contains invalid characters; save it as UTF-8/);
});

test('line endings are stripped from a secret, and surrounding spaces in a password are reported', async (context) => {
  const path = `${temporaryDirectory(context)}/secret`;
  const env = { ...base, TALUS_CLUSTER_TOKEN_FILE: path };
  for (const form of ['sesame', 'sesame\r\n', '\ufeffsesame\n\n', 'sesame\n  \n']) {
    await writeFile(path, form);
    assert.equal(loadConfig(schema, { env }).clusterToken, 'sesame');
  }
  await writeFile(path, 'sesame \n');
  assert.equal(loadConfig(schema, { env }).clusterToken, 'sesame', 'tokens are trimmed');
  const notes: string[] = [];
  const sources = {
    env: { TALUS_DEFAULT_TABLE_PASSWORD_FILE: path },
    note: (line: string) => notes.push(line),
  };
  assert.equal(loadConfig(pmConfigSchema, sources).defaultTablePassword, 'sesame ');
  assert.match(notes.join('\n'), /^.*secret has leading or trailing whitespace[^\n]*$/);
});

/** Returns a path that starts with a shell variable in braces. */
function braced(name: string): string {
  return `$\{${name}}/talus`;
}

test('the home directory is expanded, and other variables are rejected unless a directory has that literal name', async (context) => {
  const dirOf = (dataDir: string): string => loadConfig(schema, { flags: { dataDir } }).dataDir;
  for (const form of ['~/talus', '$HOME/talus', braced('HOME')])
    assert.equal(dirOf(form), `${homedir()}/talus`);
  assert.equal(dirOf('/srv/a~b'), '/srv/a~b');
  for (const form of ['~somebody/talus', '/srv/$CLUSTER/1', '/srv/$(POD)', `~/${braced('NODE')}`])
    assert.match(
      configError(() => dirOf(form)),
      /^data-dir \(from --data-dir\): ".*expected a path without variables/,
    );
  const directory = `${temporaryDirectory(context)}/$CLUSTER`;
  await mkdir(directory);
  assert.equal(
    dirOf(directory),
    directory,
    'an earlier version created this directory and stored data in it',
  );
});

test('variables that Kubernetes sets for a Service named talus are ignored', async (context) => {
  const file = `${temporaryDirectory(context)}/c.yaml`;
  await writeFile(file, 'port: 77\n');
  const notes: string[] = [];
  const load = (port: string): number =>
    loadConfig(schema, { file, env: { ...base, TALUS_PORT: port }, note: (line) => notes.push(line) }).port;
  assert.equal(load('tcp://10.0.0.7:9221'), 77);
  assert.match(notes.join('\n'), /^ignoring TALUS_PORT=tcp:\/\/10\.0\.0\.7:9221, which Kubernetes[^\n]*$/);
  assert.equal(load('78'), 78);
  assert.throws(() => load('http://10.0.0.7'), ConfigError);
});

test('PM addresses are host:port, separated by commas or spaces', () => {
  const pmOf = (configured: string): readonly string[] =>
    loadConfig(nodeConfigSchema, { flags: { pm: configured } }).pm;
  assert.deepEqual(pmOf('a:9300 b:9300,  [::1]:9300'), ['a:9300', 'b:9300', '[::1]:9300']);
  for (const wrong of ['a', 'http://a:9300', 'a:9300/x', 'a:', '::1:9300', ''])
    assert.match(
      configError(() => pmOf(wrong)),
      /^pm \(from --pm\): .*(host:port|a value)$/,
      wrong,
    );
  const command = addConfigOptions(new Command(), nodeConfigSchema);
  command.parse(['--pm', 'a:1', '--pm', 'b:2,c:3'], { from: 'user' });
  assert.deepEqual(pmOf(command.opts().pm), ['a:1', 'b:2', 'c:3']);
  for (const host of ['node-1.example', '10.0.0.7', '::1', '[fe80::1%eth0]'])
    assert.equal(loadConfig(nodeConfigSchema, { flags: { host } }).host, host);
  for (const host of ['http://node-1', '10.0.0.7:9221', 'a b', ''])
    assert.match(
      configError(() => loadConfig(nodeConfigSchema, { flags: { host } })),
      /without a port|a value/,
    );
});

test('a schema can receive the path of the file that a secret was read from', async (context) => {
  const directory = temporaryDirectory(context);
  await writeFile(`${directory}/token`, 'first\nsecond\n');
  const configured = loadConfig(pmConfigSchema, { flags: { clusterTokenFile: `${directory}/token` } });
  assert.deepEqual(
    [configured.clusterToken, configured.clusterTokenFile],
    ['first\nsecond', `${directory}/token`],
  );
  const fromEnvironment = loadConfig(pmConfigSchema, { env: { TALUS_CLUSTER_TOKEN: 'x' } });
  assert.deepEqual([fromEnvironment.clusterToken, fromEnvironment.clusterTokenFile], ['x', undefined]);
});

test('every PM setting is an option with a description and a valid default', () => {
  const command = addConfigOptions(new Command(), pmConfigSchema);
  for (const option of command.options) assert.ok(option.description.length > 5, option.long);
  const names = command.options.map(({ long }) => long!.slice(2));
  assert.equal(new Set(names).size, names.length);
  for (const key of Object.keys(pmConfigSchema.shape).map(toKebabCase))
    assert.ok(names.includes(key) || names.includes(`${key}-file`), key);
  const config = loadConfig(pmConfigSchema, {});
  assert.deepEqual([config.port, config.dataDir, config.bootstrapNodes], [9300, './data/pm-1', 3]);
  assert.match(
    configError(() => loadConfig(pmConfigSchema, { flags: { metadata: 'zookeeper' } })),
    /etcd:\/\/host:port/,
  );
});
