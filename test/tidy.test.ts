/**
 * Structural rules that a program can check: the layering of directories, the APIs that deterministic code
 * must not use, head comments, size limits, dead files, and the project's vocabulary.
 */

import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, posix, relative } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { DENIED_TERMS, RELEASED_NAMES } from './deny-list.js';

/** The directories, or single files of them, that each directory of src/ may import besides `SHARED`. */
const ALLOWED_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  util: [],
  runtime: [],
  raft: [],
  resp: [],
  storage: [],
  cluster: [],
  rdb: ['resp/number'],
  slot: ['raft', 'storage', 'cluster'],
  'import-export': ['rdb', 'resp', 'slot/model/hash-slot'],
  commands: [
    'slot/model/txn',
    'slot/model/call-flags',
    'slot/state/keyspace',
    'slot/model/key-encoding',
    'slot/model/hash-slot',
    'slot/model/range-records',
    'slot/model/position',
    'slot/txn/key-locks',
    'slot/txn/part',
    'slot/txn/txn-records',
    'slot/model/internal-commands',
    'slot/model/state-machine',
    'resp/packer',
    'resp/byte-counter',
    'resp/reply',
    'resp/number',
    'rdb',
    'cluster',
  ],
  search: [
    'commands',
    'slot/model/txn',
    'slot/model/key-encoding',
    'slot/model/secondary-index',
    'slot/model/state-machine',
    'slot/model/position',
    'slot/model/value-handles',
    'cluster/features',
    'resp/reply',
  ],
  'bulk-load': ['slot', 'search', 'resp/reply'],
  scripting: [
    'bulk-load/state-machine',
    'commands',
    'search/state-machine',
    'cluster/features',
    'slot/model/txn',
    'slot/model/call-flags',
    'resp/reply',
    'resp/number',
  ],
  rpc: ['raft', 'cluster'],
  join: ['rpc'],
  node: [
    'raft',
    'resp',
    'storage',
    'slot',
    'commands',
    'scripting',
    'search',
    'bulk-load',
    'rpc',
    'join',
    'cluster',
    'import-export',
  ],
  pm: [
    'rpc',
    'join',
    'cluster',
    'slot/model/hash-slot',
    'slot/model/table-layout',
    'slot/model/position',
    'resp/decoder',
    'resp/reply',
  ],
  backup: [
    'scripting',
    'bulk-load',
    'search/index/catalog',
    'node',
    'pm',
    'rpc',
    'slot',
    'storage',
    'cluster',
  ],
  cli: ['node', 'pm', 'join', 'rpc', 'resp', 'cluster', 'import-export', 'backup'],
};
/** Directories that all others may import. */
const SHARED = ['util', 'runtime'];
/**
 * Within these directories, an entry may import only the entries that follow it. `.` stands for the files at
 * the top of the directory that are not listed by name.
 */
const LAYERS: Readonly<Record<string, readonly string[]>> = {
  slot: [
    '.',
    'blocked',
    'requests',
    'async',
    'snapshot',
    'log-compaction.ts',
    'checkpoint',
    'apply',
    'state',
    'engine',
    'txn',
    'model',
    'tree',
  ],
  node: [
    'process.ts',
    'admin',
    'salvage',
    '.',
    'backup',
    'disk',
    'clients',
    'peers',
    'consistency',
    'limits',
    'search',
    'mixed-cluster',
    'txn',
    'replicas',
    'routing',
    'stats',
    'splits',
    'pubsub',
    'runtime.ts',
    'config',
    'topology',
    'identity',
    'node-slot.ts',
    'trace-sink.ts',
  ],
};
/** Each key may import only types from its value. */
const TYPES_ONLY: Readonly<Record<string, string>> = { rpc: 'raft' };

/** The name of an internal command begins with a control byte. So does the name of a directory lock's socket. */
const INTERNAL_NAME = /['"`]\\(?:0|x00|x01)[a-z$]/;
const FILES_WITH_INTERNAL_NAMES = ['node/routing/payload.ts', 'runtime/directory-lock.ts'];
/** The codecs that encode internal commands as argument lists, and the only files that may import them. */
const CODECS: Readonly<Record<string, readonly string[]>> = {
  'slot/model/internal-command-codec.ts': ['slot/model/request-body-codec.ts', 'slot/txn/txn-records.ts'],
  'slot/model/request-body-codec.ts': [
    'node/disk/binlog-dump.ts',
    'node/routing/payload.ts',
    'slot/model/log-entry.ts',
  ],
};

/** Code that must behave identically for identical inputs. */
const DETERMINISTIC =
  /^(raft|slot|commands|rdb|search)\/|^scripting\/(?!state-machine)|^pm\/(replica-placement|replicas\/resize|tables)\.ts$|^node\/topology\/membership-plan\.ts$/;
const BANNED: readonly (readonly [name: RegExp, instead: string])[] = [
  [/\bDate\b/, 'the injected clock (Env, WriteContext)'],
  [/\bMath\.random\b/, 'the injected random source (Random)'],
  [/\bperformance\b/, 'Env.monotonicMs'],
  [/\b(setTimeout|setInterval|setImmediate|queueMicrotask)\b/, 'Env.after, Env.defer'],
  [/\bprocess\.(nextTick|hrtime|env)\b/, 'Env, or the configuration'],
  [/\bcrypto\b/, 'Random'],
];

/** Calls with a spread argument whose length is a small constant. */
const SHORT_SPREADS: readonly string[] = [
  'cli/setup/node-setup.ts: strategy.formatBanner',
  'commands/core/key-specs.ts: keysBetween',
  'commands/probabilistic/tdigest-commands.ts: trimmedMeanOf',
  'import-export/client/resp-client.ts: this.send',
  'import-export/source/replication-link.ts: this.call',
  'pm/dashboard/key-browser.ts: client.send',
  'pm/planner-loop.ts: this.env.log.info',
  'scripting/vm/wasm-rewriter.ts: Uint8Array.of',
  'storage/binlog/binlog-index.ts: this.sortedRegions.splice',
];

/** The calls that open a `FileHandle` for an object whose `close` method closes it. */
const OWNED_HANDLES: readonly string[] = [
  "import-export/export/spool.ts: open(this.path, 'wx+', 0o600)",
  'storage/node-files.ts: open(resolvePath(path), constants.O_WRONLY)',
  "storage/node-files.ts: open(resolvePath(path), 'r')",
];

/** Limits on lines of code, not counting comments. A longer file usually has more than one job. */
const LINES_MAX = 550;
const FUNCTION_LINES_MAX = 60;

/** Files that no other source file imports: the entry points, and the engine that the simulator uses. */
const ENTRIES = ['cli/main.ts', 'index.ts', 'node/disk/storage-thread.ts', 'storage/engine/memory-engine.ts'];

/** These files explain or forbid the old terms. */
const NAMING_OLD_TERMS = ['test/deny-list.ts', 'test/tidy.test.ts', 'docs/reference/glossary.md'];

interface Source {
  /** Relative to src/, with forward slashes. */
  readonly path: string;
  readonly text: string;
}

interface Import {
  /** A path relative to src/, or the name of a package. */
  readonly target: string;
  readonly typesOnly: boolean;
}

const sources = readSources();

test('the checks detect planted violations', () => {
  const slot = sources.find(({ path }) => path === 'slot/slot.ts');
  const targets = importsOf(slot!).map(({ target }) => target);
  assert.ok(targets.includes('raft/raft.ts') && targets.includes('runtime/env.ts'), targets.join());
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

test('directories import only what they are allowed to', () => {
  const wrong = sources.flatMap((source) => {
    const directory = directoryOf(source.path);
    return importsOf(source)
      .filter(({ target }) => directory !== '' && !mayImport(directory, target))
      .map(({ target }) => `${source.path} -> ${target}`);
  });
  assert.deepEqual(wrong, []);
});

test('subdirectories import only from lower layers', () => {
  const wrong = sources.flatMap((source) =>
    importsOf(source)
      .filter(({ target }) => isAgainstOrder(source.path, target))
      .map(({ target }) => `${source.path} -> ${target}`),
  );
  assert.deepEqual(wrong, []);
});

test('type-only dependencies import no values', () => {
  const wrong = sources.flatMap((source) =>
    importsOf(source)
      .filter(
        ({ target, typesOnly }) => !typesOnly && TYPES_ONLY[directoryOf(source.path)] === directoryOf(target),
      )
      .map(({ target }) => `${source.path} -> ${target}`),
  );
  assert.deepEqual(wrong, []);
});

test('deterministic code uses no clock, random source, timer or Node.js module', () => {
  const wrong = sources
    .filter(({ path }) => DETERMINISTIC.test(path))
    .flatMap((source) => [...bannedNames(source), ...nodeImports(source)]);
  assert.deepEqual(wrong, []);
});

test('commands and search expressions use no Math function whose precision depends on the engine', () => {
  const approximated =
    /\bMath\.(?:pow|exp|expm1|log|log2|log10|log1p|cbrt|hypot|a?(?:sin|cos|tan)h?|atan2)(?![\w`])/;
  const wrong = sources.filter(
    ({ path, text }) => /^(?:commands|search\/aggregate)\//.test(path) && approximated.test(text),
  );
  assert.deepEqual(
    wrong.map(({ path }) => path),
    [],
  );
});

test('the node dispatches on command specs, never on command names', () => {
  const asks =
    /(?:switch \(|\.has\(|\.includes\()[\w.]*spec\??\.name\)|spec\??\.name(?:\.\w+With| [!=]==)|isWord\(arg(?:s|v)\[0\]/;
  assert.match("if (request.spec.name === 'get')", asks);
  assert.doesNotMatch('show(spec.name, argv)', asks);
  const wrong = sources
    .filter(({ path }) => path.startsWith('node/'))
    .flatMap(({ path, text }) =>
      text.split('\n').flatMap((line, at) => (asks.test(line) ? [`${path}:${at + 1}: ${line.trim()}`] : [])),
    );
  assert.deepEqual(wrong, []);
});

test('every file has a head comment', () => {
  const silent = sources.filter(({ text }) => !text.startsWith('/**')).map(({ path }) => path);
  assert.deepEqual(silent, []);
});

test('comments name their subject', () => {
  // A sentence that begins with "Of", "By" or "Who" usually has no subject.
  const guessed = sources.flatMap(({ path, text }) =>
    text
      .split('\n')
      .flatMap((line, at) =>
        /^\s*(?:\/\*\*|\/\/|\*) (?:Of|By(?! default| \w+ing\b)|Who|Whose) /.test(line)
          ? [`${path}:${at + 1}: ${line.trim()}`]
          : [],
      ),
  );
  assert.deepEqual(guessed, []);
});

test('comments refer only to source files that exist', () => {
  const exists = (name: string): boolean =>
    existsSync(join(packageRoot(), name)) || sources.some(({ path }) => `/${path}`.endsWith(`/${name}`));
  const missing = sources.flatMap(({ path, text }) =>
    [...text.matchAll(/`([\w-]+(?:\/[\w.-]+)+\.ts)`/g)].flatMap(([, name]) =>
      exists(name!) ? [] : [`${path}: ${name}`],
    ),
  );
  assert.deepEqual(missing, []);
});

test('files and functions stay short enough to be read', () => {
  const long = sources
    .map(({ path, text }) => ({ path, lines: withoutCommentLines(text).length - 1 }))
    .filter(({ lines }) => lines > LINES_MAX)
    .map(({ path, lines }) => `${path}: ${lines} lines`);
  assert.deepEqual([...long, ...sources.flatMap(longFunctions)], []);
});

test('no list is spread into a call, because a long list overflows the stack (src/util/lists.ts)', () => {
  const probe = 'const a = Math.max(0, ...sizes(of([...keys])));\nlist.push([...keys], { ...one });';
  assert.deepEqual(spreadInto({ path: 'probe.ts', text: probe }), ['probe.ts: Math.max']);
  assert.deepEqual([...new Set(sources.flatMap(spreadInto))], SHORT_SPREADS);
});

test('file handles are disposed, because collecting an open one ends the process (src/util/closing.ts)', () => {
  const probe = (body: string): string[] =>
    undisposedHandles({ path: 'probe.ts', text: `import { open } from 'node:fs/promises';\n${body}` });
  assert.deepEqual(probe('const file = await open(path);'), ['probe.ts: open(path)']);
  assert.deepEqual(probe('await using file = await open(path);\nstack.use(await open(path));'), []);
  assert.deepEqual(sources.flatMap(undisposedHandles), OWNED_HANDLES);
});

test('every file is imported', () => {
  const imported = new Set(sources.flatMap((source) => importsOf(source).map(({ target }) => target)));
  const dead = sources
    .map(({ path }) => path)
    .filter((path) => !imported.has(path) && !ENTRIES.includes(path));
  assert.deepEqual(dead, []);
});

test('files have no import cycles, even through types', () => {
  const imports = new Map(
    sources.map((source) => [source.path, importsOf(source).map(({ target }) => target)]),
  );
  const done = new Set<string>();
  const visit = (path: string, trail: readonly string[]): void => {
    assert.ok(!trail.includes(path), [...trail.slice(trail.indexOf(path)), path].join(' -> '));
    if (done.has(path)) return;
    for (const next of imports.get(path) ?? []) visit(next, [...trail, path]);
    done.add(path);
  };
  for (const path of imports.keys()) visit(path, []);
});

test('directories have no import cycles', () => {
  const below = (directory: string): readonly string[] =>
    (ALLOWED_IMPORTS[directory] ?? []).map((target) => target.split('/')[0]!);
  const visit = (directory: string, trail: readonly string[]): void => {
    assert.ok(!trail.includes(directory), [...trail, directory].join(' -> '));
    for (const next of below(directory)) visit(next, [...trail, directory]);
  };
  for (const directory of Object.keys(ALLOWED_IMPORTS)) visit(directory, []);
});

test('only the codecs know how internal commands are encoded', () => {
  const named = sources.filter(({ text }) => INTERNAL_NAME.test(text)).map(({ path }) => path);
  assert.deepEqual(named, FILES_WITH_INTERNAL_NAMES);
  for (const [codec, users] of Object.entries(CODECS)) {
    const met = sources.filter((source) => importsOf(source).some(({ target }) => target === codec));
    assert.deepEqual(
      met.map(({ path }) => path),
      users,
    );
  }
});

test('names, comments, messages and docs use the standard terms', () => {
  const probe = (text: string) => findDeniedTerms({ path: 'probe.ts', text });
  assert.equal(probe('class RaftPump {}\n// The data folder is made anew.').length, 3);
  assert.deepEqual(probe('const { sisterId } = split; // pumpkin'), []);
  const root = packageRoot();
  const paths = ['.', 'src', 'board', 'proto', 'docs', 'test', 'testkit', 'bench', 'jepsen-style']
    .flatMap((top) =>
      (readdirSync(join(root, top), { recursive: top !== '.' }) as string[]).map((name) =>
        posix.join(top, name),
      ),
    )
    .filter((path) => /\.(tsx?|md|proto)$/.test(path) && !NAMING_OLD_TERMS.includes(path));
  const files = paths.map((path) => ({ path, text: readFileSync(join(root, path), 'utf8') }));
  assert.deepEqual(files.flatMap(findDeniedTerms), []);
});

function findDeniedTerms({ path, text }: Source): string[] {
  const words = RELEASED_NAMES.reduce((rest, name) => rest.replace(name, ''), text)
    .replace(/(?<=[a-z])(?=[A-Z])|_/g, ' ')
    .toLowerCase();
  return DENIED_TERMS.flatMap(([pattern, replacement]) =>
    [...words.matchAll(new RegExp(`\\b(?:${pattern})\\b`, 'g'))].map(({ 0: term, index }) => {
      const line = words.slice(0, index).split('\n').length;
      return `${path}:${line}: "${term}"; use ${replacement}`;
    }),
  );
}

function withoutCommentLines(text: string): string[] {
  return text.split('\n').filter((line) => !/^\s*(\/\/|\/\*|\*( |\/|$))/.test(line));
}

function mayImport(directory: string, target: string): boolean {
  if (!target.endsWith('.ts') || SHARED.includes(directoryOf(target)) || directoryOf(target) === directory)
    return true;
  const allowed = ALLOWED_IMPORTS[directory];
  assert.ok(allowed !== undefined, `src/${directory} is missing from ALLOWED_IMPORTS`);
  return allowed.includes(directoryOf(target)) || allowed.includes(target.slice(0, -'.ts'.length));
}

function isAgainstOrder(path: string, target: string): boolean {
  const order = LAYERS[directoryOf(path)];
  if (order === undefined || directoryOf(target) !== directoryOf(path)) return false;
  const [from, to] = [path, target].map((one) => {
    const [, first, second] = one.split('/');
    const isListed = second !== undefined || order.includes(first!);
    const at = order.indexOf(isListed ? first! : '.');
    assert.ok(at >= 0, `src/${one}: its subdirectory is missing from LAYERS`);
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

/** Blanks out comments and strings, and keeps the line numbers. */
function codeOf(text: string): string {
  const blank = (part: string): string => part.replace(/[^\n]/g, ' ');
  return text.replace(/\/\*[\s\S]*?\*\/|\/\/[^\n]*|'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*"/g, blank);
}

/** Lists the calls that have a spread argument. A rest parameter looks the same, but is followed by a type. */
function spreadInto({ path, text }: Source): string[] {
  const open: string[] = [];
  const found: string[] = [];
  for (const [token] of codeOf(text).matchAll(/[\w.]*\w\(|[([{}\])]|\.\.\.(?![ )]|\w+: |\[.*\]: )/g)) {
    if (token.startsWith('...') && open.at(-1)?.endsWith('('))
      found.push(`${path}: ${open.at(-1)!.slice(0, -1)}`);
    if (/[([{]$/.test(token)) open.push(token.replace(/^\.+/, ''));
    else if (token !== '...') open.pop();
  }
  return found;
}

/** Lists the calls of `open` and `opendir` whose result goes neither to `await using` nor to a disposable stack. */
function undisposedHandles({ path, text }: Source): string[] {
  if (!/\bopen(?:dir)?\b[^;{]*\} from 'node:fs\/promises'/.test(text)) return [];
  const call =
    /(?<![\w.]|async |(?:await using \w+ = |\.(?:use|adopt)\(\s*)await )open(?:dir)?\((?:[^()]|\([^()]*\))*\)/g;
  return [...text.matchAll(call)].map(([found]) => `${path}: ${found}`);
}

/** Relies on the formatter, which indents a function's closing brace like its first line. */
function longFunctions({ path, text }: Source): string[] {
  const lines = withoutCommentLines(text);
  const found: string[] = [];
  lines.forEach((line, start) => {
    const indent = /^( *).*(?:\)|\S): ?.*\{$|^( *).*(?:=>|\)) \{$/.exec(line);
    if (indent === null || /^\s*(?:if|for|while|switch|} else|} catch|try|else|return \{)\b/.test(line))
      return;
    if (/^\s*(?:export )?(?:abstract )?(?:class|interface|type)\b/.test(line)) return;
    const margin = indent[1] ?? indent[2] ?? '';
    const length = lines.slice(start + 1).findIndex((one) => one.startsWith(`${margin}}`));
    if (length > FUNCTION_LINES_MAX) found.push(`${path}: ${line.trim()} has ${length} lines`);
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

/** The compiled test may be in any output directory below the package root. */
function packageRoot(): string {
  for (let directory = dirname(fileURLToPath(import.meta.url)); ; directory = dirname(directory)) {
    const file = join(directory, 'package.json');
    if (existsSync(file) && JSON.parse(readFileSync(file, 'utf8')).name === 'talus') return directory;
    assert.notEqual(directory, dirname(directory), 'no package.json of talus above this file');
  }
}
