/**
 * Checks that the npm package contains everything it needs to run, and nothing that only a checkout needs.
 */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { packedFiles, referencesOf } from './package-files.js';

interface Manifest {
  readonly version: string;
  readonly dependencies: Readonly<Record<string, string>>;
  readonly exports: { readonly '.': { readonly types: string; readonly default: string } };
}

const manifest = JSON.parse(readFileSync(join(packageRoot(), 'package.json'), 'utf8')) as Manifest;
const files = packedFiles();
/** The dashboard is a single bundle without imports. */
const scripts = files.filter((path) => path.endsWith('.js') && !path.startsWith('dist/board/'));
const declarations = files.filter((path) => path.endsWith('.d.ts'));

test('the package contains every compiled source file and the proto files', () => {
  const listed = (directory: string, end: string): string[] =>
    (readdirSync(join(packageRoot(), directory), { recursive: true }) as string[]).filter((name) =>
      name.endsWith(end),
    );
  const wanted = [
    ...listed('src', '.ts').map((name) => `dist/src/${name.replace(/\.ts$/, '.js')}`),
    ...listed('proto', '.proto').map((name) => `proto/${name}`),
    ...[
      'bin/talus.js',
      'bin/package.json',
      'LICENSE',
      'README.md',
      'docs/guides/deploy.md',
      'docs/reference/settings.md',
      'dist/board/index.html',
    ],
  ];
  assert.deepEqual(
    wanted.filter((path) => !files.includes(path)),
    [],
  );
});

test('the package contains no tests, benchmarks, sources or source maps', () => {
  const allowedPaths =
    /^(bin|deploy|docs|proto|dist\/(src|board))\/|^(package\.json|LICENSE|(README|CHANGELOG)\.md)$/;
  const unexpected = files.filter(
    (path) =>
      !allowedPaths.test(path) || path.endsWith('.map') || (path.endsWith('.ts') && !path.endsWith('.d.ts')),
  );
  assert.deepEqual(unexpected, []);
});

test('every import of a shipped file is shipped too or is a dependency', () => {
  const missing = [...scripts, ...declarations]
    .flatMap(referencesOf)
    .filter(({ to }) => !files.includes(to) && !(to in manifest.dependencies))
    .map(({ from, to }) => `${from} -> ${to}`);
  assert.deepEqual(missing, [], 'add the missing .d.ts to `files` in package.json');
});

test('the package contains only the type declarations that are reachable from its entry point', () => {
  const entry = manifest.exports['.'].types.replace('./', '');
  const reached = new Set([entry]);
  for (const path of reached) {
    for (const { to } of referencesOf(path)) if (to.endsWith('.d.ts')) reached.add(to);
  }
  assert.deepEqual([...declarations].sort(), [...reached].sort());
});

test('the version rises with the feature level, and has a section in the changelog', () => {
  const levelOfVersion2 = 7;
  assert.equal(Number(manifest.version.split('.')[1]), 2 + FEATURE_LEVEL - levelOfVersion2);
  const changelog = readFileSync(join(packageRoot(), 'CHANGELOG.md'), 'utf8');
  assert.equal(/^## (\S+)/m.exec(changelog)?.[1], manifest.version);
});
