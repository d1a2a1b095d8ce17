/**
 * Settings: where they come from, which wins, and what a person is told who got one wrong.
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

function complaint(run: () => unknown): string {
  try {
    run();
  } catch (error) {
    assert.ok(error instanceof ConfigError, String(error));
    assert.ok(!error.message.includes('\n'), 'one line');
    return error.message;
  }
  throw new assert.AssertionError({ message: 'nothing was complained of' });
}

test('a flag beats the environment, that beats the file, that beats the default', async (context) => {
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

test('text from flags and the environment is read as the type of its key', () => {
  const env = { ...base, TALUS_IS_READY: 'true', TALUS_PEERS: 'a:1, b:2' };
  const config = loadConfig(schema, { env, flags: { port: '77' } });
  assert.deepEqual([config.isReady, config.peers, config.port], [true, ['a:1', 'b:2'], 77]);
});

test('a complaint names the key, where the value came from, the value, and what was expected', async (context) => {
  const file = `${temporaryDirectory(context)}/c.yaml`;
  await writeFile(file, 'port: many\n');
  assert.equal(
    complaint(() => loadConfig(schema, { file, env: base })),
    `port (from ${file}, line 1): "many" is not valid, expected an integer from 1 to 65535`,
  );
  assert.equal(
    complaint(() => loadConfig(schema, { env: { ...base, TALUS_LOG_LEVEL: 'loud' } })),
    'log-level (from TALUS_LOG_LEVEL): "loud" is not valid, expected one of info, warn',
  );
  assert.equal(
    complaint(() => loadConfig(schema, { env: base, flags: { isReady: 'maybe' } })),
    'is-ready (from --is-ready): "maybe" is not valid, expected true or false',
  );
  assert.match(
    complaint(() => loadConfig(schema, {})),
    /^data-dir is required .*TALUS_DATA_DIR/,
  );
});

test('an unknown key is refused with the nearest one, and what is no mapping or no YAML as such', async (context) => {
  const directory = temporaryDirectory(context);
  const withText = async (text: string): Promise<string> => {
    await writeFile(`${directory}/c.yaml`, text);
    return complaint(() => loadConfig(schema, { file: `${directory}/c.yaml`, env: base }));
  };
  assert.match(await withText('prot: 1\n'), /unknown key prot, did you mean port\?$/);
  assert.match(await withText('logLevel: info\n'), /unknown key logLevel, did you mean log-level\?$/);
  assert.match(await withText('- a\n- b\n'), /expected "key: value" lines$/);
  assert.match(await withText('a: [\n'), /invalid YAML/);
  assert.match(
    complaint(() => loadConfig(schema, { file: `${directory}/none.yaml` })),
    /cannot read .*none\.yaml/,
  );
});

test('a secret comes from the environment or a file of its own, never from a flag, the YAML, or a message', async (context) => {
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
  const inline = complaint(() => loadConfig(schema, { file: `${directory}/inline.yaml` }));
  assert.match(inline, /use cluster-token-file or TALUS_CLUSTER_TOKEN/);
  const empty = complaint(() => loadConfig(schema, { env: { ...base, TALUS_CLUSTER_TOKEN: '' } }));
  assert.match(empty, /cluster-token \(from TALUS_CLUSTER_TOKEN\): its value is not valid/);
  const names = addConfigOptions(new Command(), schema).options.map((option) => option.long);
  assert.ok(names.includes('--cluster-token-file') && !names.includes('--cluster-token'));
});

test('a file as Windows, old editors and web pages leave it is read as meant', async (context) => {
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
  // A comment may hold anything; a value that lost letters may not be used.
  await writeFile(`${directory}/c.yaml`, Buffer.from('# Münster\ndata-dir: /d\n', 'latin1'));
  assert.equal(loadConfig(schema, { file: `${directory}/c.yaml` }).dataDir, '/d');
  await writeFile(`${directory}/c.yaml`, Buffer.from('data-dir: /d/ä\n', 'latin1'));
  assert.match(
    complaint(() => loadConfig(schema, { file: `${directory}/c.yaml` })),
    /^data-dir \(from .*expected text in UTF-8$/,
  );
  await writeFile(`${directory}/c.yaml`, 'data-dir:\n');
  assert.match(
    complaint(() => loadConfig(schema, { file: `${directory}/c.yaml` })),
    /^data-dir \(from .*\): null is not valid, expected a value$/,
  );
});

test('names may look like numbers, sizes have units, and switches are said in any way', async (context) => {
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
    complaint(() => loadConfig(nodeConfigSchema, { file })),
    `log-tail-bytes (from ${file}, line 8): "64 sheep" is not valid, expected a size in bytes or with a unit (such as 64mb), at least 1024`,
  );
});

test('a password is the one that was typed, however its file was saved, or is refused', async (context) => {
  const path = `${temporaryDirectory(context)}/password`;
  const word = 'pässword 1';
  const wide = Buffer.from(`${word}\r\n`, 'utf16le');
  for (const form of [word, `\ufeff${word}`, wide, Buffer.from(wide).swap16()]) {
    await writeFile(path, form);
    assert.equal(readSecretFile(path), word);
  }
  await writeFile(path, Buffer.from(word, 'latin1'));
  assert.throws(() => readSecretFile(path), /password contains invalid characters; save it as UTF-8/);
});

test('a secret is what stands in its line; blanks at its ends are told', async (context) => {
  const path = `${temporaryDirectory(context)}/secret`;
  const env = { ...base, TALUS_CLUSTER_TOKEN_FILE: path };
  for (const form of ['sesame', 'sesame\r\n', '\ufeffsesame\n\n', 'sesame\n  \n']) {
    await writeFile(path, form);
    assert.equal(loadConfig(schema, { env }).clusterToken, 'sesame');
  }
  await writeFile(path, 'sesame \n');
  assert.equal(loadConfig(schema, { env }).clusterToken, 'sesame', 'no token holds blanks');
  const notes: string[] = [];
  const sources = {
    env: { TALUS_DEFAULT_TABLE_PASSWORD_FILE: path },
    note: (line: string) => notes.push(line),
  };
  assert.equal(loadConfig(pmConfigSchema, sources).defaultTablePassword, 'sesame ');
  assert.match(notes.join('\n'), /^.*secret has leading or trailing whitespace[^\n]*$/);
});

/** As a shell reads it: `$`, and the name in braces. */
function braced(name: string): string {
  return `$\{${name}}/talus`;
}

test('home is filled in as a shell would, other variables are refused, and a folder of that very name is left alone', async (context) => {
  const dirOf = (dataDir: string): string => loadConfig(schema, { flags: { dataDir } }).dataDir;
  for (const form of ['~/talus', '$HOME/talus', braced('HOME')])
    assert.equal(dirOf(form), `${homedir()}/talus`);
  assert.equal(dirOf('/srv/a~b'), '/srv/a~b');
  for (const form of ['~somebody/talus', '/srv/$CLUSTER/1', '/srv/$(POD)', `~/${braced('NODE')}`])
    assert.match(
      complaint(() => dirOf(form)),
      /^data-dir \(from --data-dir\): ".*expected a path without variables/,
    );
  const directory = `${temporaryDirectory(context)}/$CLUSTER`;
  await mkdir(directory);
  assert.equal(dirOf(directory), directory, 'an earlier version made it, and its data is in there');
});

test("what Kubernetes sets for a Service named talus is nobody's setting", async (context) => {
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

test('addresses of PM are host:port, in any kind of list', () => {
  const pmOf = (given: string): readonly string[] =>
    loadConfig(nodeConfigSchema, { flags: { pm: given } }).pm;
  assert.deepEqual(pmOf('a:9300 b:9300,  [::1]:9300'), ['a:9300', 'b:9300', '[::1]:9300']);
  for (const wrong of ['a', 'http://a:9300', 'a:9300/x', 'a:', '::1:9300', ''])
    assert.match(
      complaint(() => pmOf(wrong)),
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
      complaint(() => loadConfig(nodeConfigSchema, { flags: { host } })),
      /without a port|a value/,
    );
});

test('a schema that wants to know is told which file a secret came from', async (context) => {
  const directory = temporaryDirectory(context);
  await writeFile(`${directory}/token`, 'first\nsecond\n');
  const given = loadConfig(pmConfigSchema, { flags: { clusterTokenFile: `${directory}/token` } });
  assert.deepEqual([given.clusterToken, given.clusterTokenFile], ['first\nsecond', `${directory}/token`]);
  const told = loadConfig(pmConfigSchema, { env: { TALUS_CLUSTER_TOKEN: 'x' } });
  assert.deepEqual([told.clusterToken, told.clusterTokenFile], ['x', undefined]);
});

test('every key of PM is an option with a description and a default that is valid', () => {
  const command = addConfigOptions(new Command(), pmConfigSchema);
  for (const option of command.options) assert.ok(option.description.length > 5, option.long);
  const names = command.options.map(({ long }) => long!.slice(2));
  assert.equal(new Set(names).size, names.length);
  for (const key of Object.keys(pmConfigSchema.shape).map(toKebabCase))
    assert.ok(names.includes(key) || names.includes(`${key}-file`), key);
  const config = loadConfig(pmConfigSchema, {});
  assert.deepEqual([config.port, config.dataDir, config.bootstrapNodes], [9300, './data/pm-1', 3]);
  assert.match(
    complaint(() => loadConfig(pmConfigSchema, { flags: { metadata: 'zookeeper' } })),
    /etcd:\/\/host:port/,
  );
});
