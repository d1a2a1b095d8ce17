/**
 * The pages lead where they say: each relative link to a file and a heading that exist, each path or file name in backticks to a file of
 * the repository.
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
/** Paths are written from the root or from src; what begins otherwise is no file of ours (a data folder, a key, a URL). */
const SOURCE_DIRECTORIES = ['src', 'test', 'bench', 'docs', 'proto', 'jepsen-style', 'testkit'];
const OUTPUT = /^bench\/out\b/;

test('links between pages lead to a file, and to a heading where they name one', () => {
  const broken = PAGES.flatMap((page) =>
    [...proseOf(page).matchAll(/\]\(([^)\s]+)\)/g)]
      .map(([, target]) => target!)
      .filter((target) => !/^[a-z]+:/.test(target) && !leadsSomewhere(page, target))
      .map((target) => `${relative(ROOT, page)} -> ${target}`),
  );
  assert.deepEqual(broken, []);
});

test('paths in backticks are files of the repository', () => {
  const broken = PAGES.flatMap((page) =>
    [...proseOf(page).matchAll(/`([\w.-]+\/[\w./*-]*)`/g)]
      .map(([, path]) => path!)
      .filter((path) => !OUTPUT.test(path) && isOurs(path) && !isThere(path))
      .map((path) => `${relative(ROOT, page)}: ${path}`),
  );
  assert.deepEqual(broken, []);
});

test('files that are called by name alone are there, too', () => {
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

function leadsSomewhere(page: string, target: string): boolean {
  const [path = '', heading] = target.split('#');
  const file = path === '' ? page : join(dirname(page), path);
  if (!existsSync(file)) return false;
  return heading === undefined || anchorsOf(file).includes(heading);
}

/** As GitHub makes them of headings. */
function anchorsOf(page: string): readonly string[] {
  return [...proseOf(page).matchAll(/^#+ (.+)$/gm)].map(([, heading]) =>
    heading!
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );
}

function isOurs(path: string): boolean {
  const first = path.split('/')[0]!;
  return SOURCE_DIRECTORIES.includes(first) || (first !== '.' && existsSync(join(ROOT, 'src', first)));
}

/** With or without its ending; a star stands for some files of a folder. */
function isThere(path: string): boolean {
  const plain = path.includes('*') ? dirname(path) : path;
  return ['', 'src'].some((base) => ['', '.ts'].some((end) => existsSync(join(ROOT, base, plain + end))));
}

/** Without blocks of code. */
function proseOf(page: string): string {
  return readFileSync(page, 'utf8').replace(/^```[\s\S]*?^```/gm, '');
}
