// Builds a checkout. npm runs this script after `npm ci`, before `npm pack`, when it installs from a git URL, and for
// `npm start`.
//
// If the development dependencies are not installed, the build tools are installed in a temporary directory, at the
// versions in package-lock.json. A fresh clone first gets its runtime dependencies, because the compiler needs their
// types. A failed build removes dist/, so that incomplete output is never run or packed.

// npm only warns about `engines`, and the build tools would fail with errors that do not name the cause.
const problem = require('./check-runtime.js').unsupportedRuntime(process.versions.node, process.platform, []);
if (problem !== undefined) {
  console.error(`talus: ${problem}`);
  process.exit(1);
}

const { existsSync, mkdtempSync, readdirSync, rmSync, statSync } = require('node:fs');
const { spawnSync } = require('node:child_process');
const { tmpdir } = require('node:os');
const { delimiter, join } = require('node:path');

const root = join(__dirname, '..');
const dist = join(root, 'dist');
const compiled = join(dist, 'src');
/** The last step of a build writes this file, so an interrupted build lacks it. */
const lastOutput = join(dist, 'board', 'index.html');
/** The code generators, the compiler, the bundler, and the libraries that are bundled into the dashboard. */
const TOOLS = ['protobufjs', 'wabt', 'typescript', 'esbuild', 'preact', 'uplot'];
/** npm passes its options to scripts through the environment. These options override those that would misdirect a nested install. */
const INSTALL_OPTIONS = [
  '--ignore-scripts',
  '--no-dry-run',
  '--no-global',
  '--no-json',
  '--no-audit',
  '--no-fund',
  '--loglevel=error',
];

try {
  if (isInstalled('typescript')) buildWithInstalledTools();
  else if (needsBuild()) buildWithTemporaryTools();
} catch (error) {
  console.error(`talus: the build failed: ${error.message}`);
  process.exitCode = 1;
}

function isInstalled(name) {
  return existsSync(join(root, 'node_modules', name, 'package.json'));
}

function needsBuild() {
  if (!existsSync(join(compiled, 'cli', 'main.js')) || !existsSync(lastOutput)) return true;
  if (process.env.npm_command !== 'pack' || !existsSync(join(root, 'src'))) return false;
  const builtAtMs = statSync(lastOutput).mtimeMs;
  return ['src', 'board', 'proto'].some((directory) =>
    readdirSync(join(root, directory), { recursive: true }).some(
      (name) => statSync(join(root, directory, name)).mtimeMs > builtAtMs,
    ),
  );
}

function buildWithInstalledTools() {
  build([['npm', 'run', '-s', 'build']], process.env);
  removeOrphans();
}

/** Removes the output of deleted source files, which would otherwise be packed. */
function removeOrphans() {
  for (const name of readdirSync(compiled, { recursive: true })) {
    const source = name.replace(/\.(js|js\.map|d\.ts)$/, '.ts');
    if (source !== name && !existsSync(join(root, 'src', source))) rmSync(join(compiled, name));
  }
}

function buildWithTemporaryTools() {
  const { packages } = require(join(root, 'package-lock.json'));
  if (!Object.keys(packages[''].dependencies).every(isInstalled))
    run(['npm', 'ci', '--omit=dev', ...INSTALL_OPTIONS], process.env);
  const tools = TOOLS.map((name) => `${name}@${packages[`node_modules/${name}`].version}`);
  const toolsDirectory = mkdtempSync(join(tmpdir(), 'talus-tools-'));
  const modules = join(toolsDirectory, 'node_modules');
  const path = `${join(modules, '.bin')}${delimiter}${process.env.PATH}`;
  const env = { ...process.env, PATH: path, NODE_PATH: modules };
  try {
    run(['npm', 'install', '--prefix', toolsDirectory, '--no-save', ...INSTALL_OPTIONS, ...tools], env);
    rmSync(dist, { recursive: true, force: true });
    const generate = ['generate-proto-types.js', 'generate-kernel.js'].map((name) => [
      process.execPath,
      join('bin', name),
    ]);
    const compile = ['tsc', '-p', 'tsconfig.package.json'];
    build([...generate, compile, ['npm', 'run', '-s', 'build:board']], env);
  } finally {
    rmSync(toolsDirectory, { recursive: true, force: true });
  }
}

function build(commands, env) {
  try {
    for (const command of commands) run(command, env);
  } catch (error) {
    // The compiler writes its output even when it reports errors.
    rmSync(dist, { recursive: true, force: true });
    throw error;
  }
}

/** Sends all output to stderr, because programs read the stdout of `npm pack`. */
function run([program, ...args], env) {
  const { status, signal, error } = spawnSync(program, args, { cwd: root, env, stdio: ['ignore', 2, 2] });
  if (status === 0) return;
  const reason = error ? error.message : signal || `exit code ${status}`;
  throw new Error(`\`${program} ${args.join(' ')}\`: ${reason}`);
}
