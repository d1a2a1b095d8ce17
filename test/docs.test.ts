/**
 * Checks the references in the docs. Every relative link must point to an existing file and heading, and
 * every path or file name in backticks to a file in the repository.
 */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { test } from 'node:test';
import { packageRoot } from '../src/rpc/grpc/package-root.js';

const ROOT = packageRoot();
const PAGES = [
  '.',
  'docs',
  'docs/guides',
  'docs/reference',
  'docs/internals',
  'bench',
  'jepsen-style',
  'testkit',
].flatMap((directory) =>
  readdirSync(join(ROOT, directory))
    .filter((name) => name.endsWith('.md'))
    .map((name) => join(ROOT, directory, name)),
);
/**
 * Paths are relative to the root or to src. Anything else, such as a data directory, a key or a URL, is not a
 * repository path.
 */
const SOURCE_DIRECTORIES = ['src', 'test', 'bench', 'docs', 'proto', 'jepsen-style', 'testkit'];
const OUTPUT = /^bench\/out\b/;

test('links between pages point to existing files and headings', () => {
  const broken = PAGES.flatMap((page) =>
    [...proseOf(page).matchAll(/\]\(([^)\s]+)\)/g)]
      .map(([, target]) => target!)
      .filter((target) => !/^[a-z]+:/.test(target) && !linkResolves(page, target))
      .map((target) => `${relative(ROOT, page)} -> ${target}`),
  );
  assert.deepEqual(broken, []);
});

test('paths in backticks exist in the repository', () => {
  const broken = PAGES.flatMap((page) =>
    [...proseOf(page).matchAll(/`([\w.-]+\/[\w./*-]*)`/g)]
      .map(([, path]) => path!)
      .filter((path) => !OUTPUT.test(path) && isRepositoryPath(path) && !pathExists(path))
      .map((path) => `${relative(ROOT, page)}: ${path}`),
  );
  assert.deepEqual(broken, []);
});

test('file names in backticks exist in the repository', () => {
  const names = new Set(
    SOURCE_DIRECTORIES.flatMap(
      (directory) => readdirSync(join(ROOT, directory), { recursive: true }) as string[],
    ).map((path) => basename(path)),
  );
  const broken = PAGES.flatMap((page) =>
    [...proseOf(page).matchAll(/`([\w.-]+\.ts)`/g)]
      .filter(([, name]) => !names.has(name!))
      .map(([, name]) => `${relative(ROOT, page)}: ${name}`),
  );
  assert.deepEqual(broken, []);
});

function linkResolves(page: string, target: string): boolean {
  const [path = '', heading] = target.split('#');
  const file = path === '' ? page : join(dirname(page), path);
  if (!existsSync(file)) return false;
  return heading === undefined || anchorsOf(file).includes(heading);
}

/** Returns the anchors that GitHub generates for the page's headings. */
function anchorsOf(page: string): readonly string[] {
  return [...proseOf(page).matchAll(/^#+ (.+)$/gm)].map(([, heading]) =>
    heading!
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );
}

function isRepositoryPath(path: string): boolean {
  const first = path.split('/')[0]!;
  return (
    SOURCE_DIRECTORIES.includes(first) || (!first.startsWith('.') && existsSync(join(ROOT, 'src', first)))
  );
}

/** The extension is optional, and a wildcard only requires its directory to exist. */
function pathExists(path: string): boolean {
  const plain = path.includes('*') ? dirname(path) : path;
  return ['', 'src'].some((base) => ['', '.ts'].some((end) => existsSync(join(ROOT, base, plain + end))));
}

/** Returns the page without its code blocks. */
function proseOf(page: string): string {
  return readFileSync(page, 'utf8').replace(/^```[\s\S]*?^```/gm, '');
}
