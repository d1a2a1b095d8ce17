/**
 * The house rules that a machine can check: which folder may import from which, what the deterministic parts must not touch,
 * files that open with their reason and stay readable, and nothing that nobody uses.
 */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, posix, relative } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';

/** What a folder may import: whole folders, or single files of them. Root files of src are open to all. */
const ARROWS: Readonly<Record<string, readonly string[]>> = {
  raft: [],
  resp: [],
  storage: [],
  cluster: [],
  rdb: ['resp/number'],
  slot: ['raft', 'storage', 'cluster'],
  transfer: ['rdb', 'resp', 'slot/model/hash'],
  commands: [
    'slot/model/txn',
    'slot/state/keyspace',
    'slot/model/keys',
    'slot/model/hash',
    'slot/model/own-records',
    'slot/model/position',
    'slot/model/locks',
    'slot/model/kept-units',
    'slot/model/steps',
    'resp/packer',
    'resp/byte-counter',
    'resp/reply',
    'resp/number',
    'rdb',
    'cluster',
  ],
  scripting: ['commands', 'cluster/features', 'slot/model/txn', 'resp/reply', 'resp/number'],
  rpc: ['raft', 'cluster'],
  join: ['rpc'],
  node: ['raft', 'resp', 'storage', 'slot', 'commands', 'scripting', 'rpc', 'join', 'cluster', 'transfer'],
  pm: [
    'rpc',
    'join',
    'cluster',
    'slot/model/hash',
    'slot/model/layout',
    'slot/model/position',
    'resp/decoder',
    'resp/reply',
  ],
  backup: ['node', 'pm', 'rpc', 'slot', 'storage', 'cluster'],
  cli: ['node', 'pm', 'join', 'rpc', 'resp', 'cluster', 'transfer', 'backup'],
};
/**
 * Within these folders a subfolder imports only from those to its right; `.` stands for the files at the folder's root that aren't
 * named: they put the others together or, where they come late, are open to them.
 */
const ORDERS: Readonly<Record<string, readonly string[]>> = {
  slot: [
    '.',
    'blocked',
    'requests',
    'async',
    'snapshot',
    'checkpoint',
    'apply',
    'state',
    'engine',
    'model',
    'tree',
  ],
  node: [
    'process.ts',
    'ops',
    '.',
    'disk',
    'clients',
    'peers',
    'consistency',
    'units',
    'replicas',
    'routing',
    'measures',
    'splits',
    'channels',
    'world',
  ],
};
/** Of these folders a folder may know the shapes only. */
const TYPES_ONLY: Readonly<Record<string, string>> = { rpc: 'raft' };

/** A word that begins with a byte that begins no command's name. Beside what nodes ask each other a folder's lock has such a name. */
const WRITTEN_NAME = /['"`]\\(?:0|x00|x01)[a-z$]/;
const WITH_WRITTEN_NAMES = ['folder-lock.ts', 'node/routing/payload.ts'];
/** Steps, users and units are written as commands: that is known where logs and messages are written, read and shown, and nowhere else. */
const CODECS: Readonly<Record<string, readonly string[]>> = {
  'slot/model/step-codec.ts': ['slot/model/group-codec.ts', 'slot/model/kept-units.ts'],
  'slot/model/group-codec.ts': ['node/disk/binlog-dump.ts', 'node/routing/payload.ts', 'slot/model/entry.ts'],
};

/** Where the same inputs must give the same run. */
const DETERMINISTIC =
  /^(raft|slot|commands|rdb)\/|^scripting\/(?!machine)|^pm\/(plan|resize|tables)\.ts$|^node\/world\/membership-plan\.ts$/;
const BANNED: readonly (readonly [name: RegExp, instead: string])[] = [
  [/\bDate\b/, 'the time that is handed in (Env, WriteContext)'],
  [/\bMath\.random\b/, 'the dice that are handed in (Random)'],
  [/\bperformance\b/, 'Env.monotonicMs'],
  [/\b(setTimeout|setInterval|setImmediate|queueMicrotask)\b/, 'Env.after, Env.defer'],
  [/\bprocess\.(nextTick|hrtime|env)\b/, 'Env, or the configuration'],
  [/\bcrypto\b/, 'Random'],
];

/** Calls that are given a spread list whose length is a constant of the program. */
const SHORT_SPREADS: readonly string[] = [
  'cli/machine.ts: entrance.screen',
  'commands/filters/digests.ts: meanBetween',
  'commands/key-specs.ts: keysBetween',
  'node/routing/range-walk.ts: words',
  'pm/board/data.ts: client.ask',
  'pm/planning.ts: this.env.log.info',
  'scripting/vm/wasm-code.ts: Uint8Array.of',
  'storage/binlog/index.ts: this.sorted.splice',
  'transfer/client.ts: this.ask',
  'transfer/source.ts: this.call',
];

/** A file is as long as its idea: this only finds those that hold several. */
const LINES_MAX = 600;
const FUNCTION_LINES_MAX = 60;

/** Started from outside, as what founds a cluster in an empty folder; the second engine, which the simulated world is built on; and trees, until collections stand on them. */
const ENTRIES = [
  'cli/main.ts',
  'index.ts',
  'slot/tree/ordered.ts',
  'slot/tree/positional.ts',
  'storage/engine/memory-engine.ts',
];

interface Source {
  /** Below src, with forward slashes. */
  readonly path: string;
  readonly text: string;
}

interface Import {
  /** Below src, or a package. */
  readonly target: string;
  readonly typesOnly: boolean;
}

const sources = readSources();

test('the rules below see what they judge', () => {
  const slot = sources.find(({ path }) => path === 'slot/slot.ts');
  const targets = importsOf(slot!).map(({ target }) => target);
  assert.ok(targets.includes('raft/raft.ts') && targets.includes('env.ts'), targets.join());
  const probe = (body: string): Source => ({ path: 'raft/probe.ts', text: `/** */\n${body}` });
  assert.equal(mayImport('raft', 'slot/slot.ts'), false);
  assert.equal(
    bannedNames(probe("const now = Date.now(); // no 'Date' here\nconst word = 'Date';")).length,
    1,
  );
  assert.equal(nodeImports(probe("import { join } from 'node:path';")).length, 1);
  const long = ['export function long(', '  a: number,', '): void {', ...Array(61).fill('  a++;'), '}'].join(
    '\n',
  );
  assert.equal(longFunctions(probe(long)).length, 1);
});

test('folders import along the arrows only', () => {
  const wrong = sources.flatMap((source) => {
    const directory = directoryOf(source.path);
    return importsOf(source)
      .filter(({ target }) => directory !== '' && !mayImport(directory, target))
      .map(({ target }) => `${source.path} -> ${target}`);
  });
  assert.deepEqual(wrong, []);
});

test('subfolders import in one direction', () => {
  const wrong = sources.flatMap((source) =>
    importsOf(source)
      .filter(({ target }) => isAgainstOrder(source.path, target))
      .map(({ target }) => `${source.path} -> ${target}`),
  );
  assert.deepEqual(wrong, []);
});

test('where shapes are enough, nothing but shapes is imported', () => {
  const wrong = sources.flatMap((source) =>
    importsOf(source)
      .filter(
        ({ target, typesOnly }) => !typesOnly && TYPES_ONLY[directoryOf(source.path)] === directoryOf(target),
      )
      .map(({ target }) => `${source.path} -> ${target}`),
  );
  assert.deepEqual(wrong, []);
});

test('the deterministic parts touch no clock, no dice, no timer and no part of Node', () => {
  const wrong = sources
    .filter(({ path }) => DETERMINISTIC.test(path))
    .flatMap((source) => [...bannedNames(source), ...nodeImports(source)]);
  assert.deepEqual(wrong, []);
});

test('a node asks a command for what its row says, and never for its name', () => {
  const asks =
    /(?:switch \(|\.has\(|\.includes\()[\w.]*row\??\.name\)|row\??\.name(?:\.\w+With| [!=]==)|isWord\(arg(?:s|v)\[0\]/;
  assert.match("if (request.row.name === 'get')", asks);
  assert.doesNotMatch('show(row.name, argv)', asks);
  const wrong = sources
    .filter(({ path }) => path.startsWith('node/'))
    .flatMap(({ path, text }) =>
      text.split('\n').flatMap((line, at) => (asks.test(line) ? [`${path}:${at + 1}: ${line.trim()}`] : [])),
    );
  assert.deepEqual(wrong, []);
});

test('a file opens with its reason', () => {
  const silent = sources.filter(({ text }) => !text.startsWith('/**')).map(({ path }) => path);
  assert.deepEqual(silent, []);
});

test('comments name their subject', () => {
  // What begins with "Of", "By" or "Who" leaves the subject to be guessed.
  const guessed = sources.flatMap(({ path, text }) =>
    text
      .split('\n')
      .flatMap((line, at) =>
        /^\s*(?:\/\*\*|\/\/|\*) (?:Of|By|Who|Whose) /.test(line) ? [`${path}:${at + 1}: ${line.trim()}`] : [],
      ),
  );
  assert.deepEqual(guessed, []);
});

test('files and functions stay short enough to be read', () => {
  const long = sources
    .map(({ path, text }) => ({ path, lines: text.split('\n').length - 1 }))
    .filter(({ lines }) => lines > LINES_MAX)
    .map(({ path, lines }) => `${path}: ${lines} lines`);
  assert.deepEqual([...long, ...sources.flatMap(longFunctions)], []);
});

test('no list is spread into the arguments of a call: a long one overflows the stack (src/util/lists.ts)', () => {
  const probe = 'const a = Math.max(0, ...sizes(of([...keys])));\nlist.push([...keys], { ...one });';
  assert.deepEqual(spreadInto({ path: 'probe.ts', text: probe }), ['probe.ts: Math.max']);
  assert.deepEqual([...new Set(sources.flatMap(spreadInto))], SHORT_SPREADS);
});

test('no file that nobody imports', () => {
  const imported = new Set(sources.flatMap((source) => importsOf(source).map(({ target }) => target)));
  const dead = sources
    .map(({ path }) => path)
    .filter((path) => !imported.has(path) && !ENTRIES.includes(path));
  assert.deepEqual(dead, []);
});

test('imports make no circle of files, types included', () => {
  const imports = new Map(
    sources.map((source) => [source.path, importsOf(source).map(({ target }) => target)]),
  );
  const done = new Set<string>();
  const visit = (path: string, road: readonly string[]): void => {
    assert.ok(!road.includes(path), [...road.slice(road.indexOf(path)), path].join(' -> '));
    if (done.has(path)) return;
    for (const next of imports.get(path) ?? []) visit(next, [...road, path]);
    done.add(path);
  };
  for (const path of imports.keys()) visit(path, []);
});

test('imports make no circle of folders', () => {
  const below = (directory: string): readonly string[] =>
    (ARROWS[directory] ?? []).map((target) => target.split('/')[0]!);
  const visit = (directory: string, road: readonly string[]): void => {
    assert.ok(!road.includes(directory), [...road, directory].join(' -> '));
    for (const next of below(directory)) visit(next, [...road, directory]);
  };
  for (const directory of Object.keys(ARROWS)) visit(directory, []);
});

test('only codecs know how steps, users and units are written as commands', () => {
  const named = sources.filter(({ text }) => WRITTEN_NAME.test(text)).map(({ path }) => path);
  assert.deepEqual(named, WITH_WRITTEN_NAMES);
  for (const [codec, users] of Object.entries(CODECS)) {
    const met = sources.filter((source) => importsOf(source).some(({ target }) => target === codec));
    assert.deepEqual(
      met.map(({ path }) => path),
      users,
    );
  }
});

function mayImport(directory: string, target: string): boolean {
  if (!target.endsWith('.ts') || directoryOf(target) === '' || directoryOf(target) === directory) return true;
  const allowed = ARROWS[directory];
  assert.ok(allowed !== undefined, `src/${directory} has no arrows: say which it has`);
  return allowed.includes(directoryOf(target)) || allowed.includes(target.slice(0, -'.ts'.length));
}

function isAgainstOrder(path: string, target: string): boolean {
  const order = ORDERS[directoryOf(path)];
  if (order === undefined || directoryOf(target) !== directoryOf(path)) return false;
  const [from, to] = [path, target].map((one) => {
    const [, first, second] = one.split('/');
    const isListed = second !== undefined || order.includes(first!);
    const at = order.indexOf(isListed ? first! : '.');
    assert.ok(at >= 0, `src/${one}: its subfolder has no place in the order`);
    return at;
  }) as [number, number];
  return to < from;
}

function directoryOf(path: string): string {
  return path.includes('/') ? path.slice(0, path.indexOf('/')) : '';
}

function importsOf({ path, text }: Source): Import[] {
  const found: Import[] = [];
  const statement =
    /^(?:import|export)\b([^;]*?)\bfrom\s+'([^']+)';|\bimport\('([^']+)'\)|^import '([^']+)';/gm;
  for (const [, what = '', from, dynamic, bare] of text.matchAll(statement)) {
    const name = from ?? dynamic ?? bare!;
    const target = name.startsWith('.')
      ? posix.normalize(posix.join(posix.dirname(path), name)).replace(/\.js$/, '.ts')
      : name;
    found.push({ target, typesOnly: namesTypesOnly(what) || dynamic !== undefined });
  }
  return found;
}

function namesTypesOnly(what: string): boolean {
  if (/^\s*type\b/.test(what)) return true;
  const names = /\{([^}]*)\}/
    .exec(what)?.[1]
    ?.split(',')
    .map((name) => name.trim())
    .filter((name) => name !== '');
  return names?.every((name) => name.startsWith('type ')) === true;
}

function nodeImports(source: Source): string[] {
  return importsOf(source)
    .filter(({ target }) => target.startsWith('node:'))
    .map(({ target }) => `${source.path}: ${target}`);
}

function bannedNames({ path, text }: Source): string[] {
  return codeOf(text)
    .split('\n')
    .flatMap((line, at) =>
      BANNED.filter(([name]) => name.test(line)).map(
        ([name, instead]) => `${path}:${at + 1}: ${name.source}; use ${instead}`,
      ),
    );
}

/** Without comments and the insides of strings, line for line. */
function codeOf(text: string): string {
  const blank = (part: string): string => part.replace(/[^\n]/g, ' ');
  return text.replace(/\/\*[\s\S]*?\*\/|\/\/[^\n]*|'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*"/g, blank);
}

/** The functions that are called with a spread list. A rest parameter looks alike, but has a type behind it. */
function spreadInto({ path, text }: Source): string[] {
  const open: string[] = [];
  const found: string[] = [];
  for (const [token] of codeOf(text).matchAll(/[\w.]*\w\(|[([{}\])]|\.\.\.(?! |\w+: |\[.*\]: )/g)) {
    if (token.startsWith('...') && open.at(-1)?.endsWith('('))
      found.push(`${path}: ${open.at(-1)!.slice(0, -1)}`);
    if (/[([{]$/.test(token)) open.push(token.replace(/^\.+/, ''));
    else if (token !== '...') open.pop();
  }
  return found;
}

/** The formatter puts a function's closing brace where its first line begins. */
function longFunctions({ path, text }: Source): string[] {
  const lines = text.split('\n');
  const found: string[] = [];
  lines.forEach((line, start) => {
    const indent = /^( *).*(?:\)|\S): ?.*\{$|^( *).*(?:=>|\)) \{$/.exec(line);
    if (indent === null || /^\s*(?:if|for|while|switch|} else|} catch|try|else|return \{)\b/.test(line))
      return;
    if (/^\s*(?:export )?(?:abstract )?(?:class|interface|type)\b/.test(line)) return;
    const margin = indent[1] ?? indent[2] ?? '';
    const length = lines.slice(start + 1).findIndex((one) => one.startsWith(`${margin}}`));
    if (length > FUNCTION_LINES_MAX) found.push(`${path}:${start + 1}: ${length} lines`);
  });
  return found;
}

function readSources(): Source[] {
  const root = join(packageRoot(), 'src');
  return readdirSync(root, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith('.ts'))
    .filter((entry) => entry.parentPath !== join(root, 'rpc', 'generated'))
    .map((entry) => join(entry.parentPath, entry.name))
    .map((file) => ({ path: relative(root, file).split('\\').join('/'), text: readFileSync(file, 'utf8') }))
    .sort((a, b) => (a.path < b.path ? -1 : 1));
}

/** The compiled test may lie in any output folder below the package. */
function packageRoot(): string {
  for (let directory = dirname(fileURLToPath(import.meta.url)); ; directory = dirname(directory)) {
    const file = join(directory, 'package.json');
    if (existsSync(file) && JSON.parse(readFileSync(file, 'utf8')).name === 'talus') return directory;
    assert.notEqual(directory, dirname(directory), 'no package.json of talus above this file');
  }
}
