/**
 * Mutation testing of the simulator: injects known bugs into a copy of the program, and verifies that random
 * simulation runs detect each one.
 *
 * A mutant is a file `mutants/NAME.patch`. It holds a description, followed by a diff without line numbers:
 * `@@ path`, then context lines (space), removed lines (-) and added lines (+). The context and removed lines
 * must match the source exactly once.
 *
 * The copy is created below `dist/`, so that it resolves the same packages. It is compiled like the original,
 * and simulated in a separate process (`bug-hunt.ts`) that exits at the first failure.
 */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Child } from '../../testkit/child.js';
import { focusedScenarioFor } from './focused/mutants.js';

export interface Edit {
  /** Relative to the package root. */
  readonly path: string;
  readonly from: string;
  readonly to: string;
}

export interface Mutant {
  readonly name: string;
  /** One-sentence description. */
  readonly what: string;
  readonly edits: readonly Edit[];
}

export interface MutantResult {
  readonly mutant: Mutant;
  /** The first failing seed, or undefined if the mutant was not detected. */
  readonly seed: number | undefined;
  /** The run's failure message, or the reason why nothing was detected. */
  readonly message: string;
  readonly seconds: number;
}

export const SEEDS_MAX = 500;

/** The compiled file may be at any depth below the package root. */
export const packageRoot = ((): string => {
  let directory = dirname(fileURLToPath(import.meta.url));
  while (!existsSync(join(directory, 'package.json'))) directory = dirname(directory);
  return directory;
})();

const MUTANTS_DIRECTORY = join(packageRoot, 'test/sim/mutants');
const UNMUTATED_HUNTER = fileURLToPath(new URL('./bug-hunt.js', import.meta.url));
const COPIED = ['src', 'test', 'testkit', 'jepsen-style', 'proto', 'package.json'];
/** Disables the compiler checks that a mutant may violate. */
const RELAXED_COMPILER_FLAGS = ['--noUnusedLocals', 'false', '--noUnusedParameters', 'false'];
/** A larger young generation avoids most of the simulator's garbage collections. */
const SEMI_SPACE = '--max-semi-space-size=96';

export function readMutants(): readonly Mutant[] {
  const names = readdirSync(MUTANTS_DIRECTORY).filter((name) => name.endsWith('.patch'));
  return names
    .sort()
    .map((name) =>
      parseMutant(name.slice(0, -'.patch'.length), readFileSync(join(MUTANTS_DIRECTORY, name), 'utf8')),
    );
}

export function parseMutant(name: string, text: string): Mutant {
  const [what = '', ...hunks] = text.split(/^@@ /m);
  const edits = hunks.map((hunk): Edit => {
    const [path = '', ...lines] = hunk.trimEnd().split('\n');
    const side = (prefixes: string): string =>
      lines.flatMap((line) => (prefixes.includes(line[0] ?? ' ') ? [`${line.slice(1)}\n`] : [])).join('');
    return { path, from: side(' -'), to: side(' +') };
  });
  return { name, what: what.trim(), edits };
}

/** Returns a message for each edit that does not match the source exactly once. */
export function findMismatches({ name, edits }: Mutant): readonly string[] {
  return edits.flatMap(({ path, from }) => {
    const times = readFileSync(join(packageRoot, path), 'utf8').split(from).length - 1;
    return times === 1 ? [] : [`${name}: found ${times} times in ${path}:\n${from}`];
  });
}

type ScenarioKind = 'carried' | 'disks' | 'everything' | 'failover' | 'members' | 'routing' | 'long';

/** Selects the kind of scenario by the files that a mutant changes. All other mutants use the long form. */
const SCENARIO_KINDS: readonly (readonly [paths: RegExp, kind: ScenarioKind])[] = [
  [
    /^src\/(pm\/stores\/slot|node\/replicas\/manager-replica|commands\/core\/metadata-txn|cluster\/metadata-slot)\.ts$/,
    'carried',
  ],
  [/^src\/pm\/replicas\//, 'disks'],
  [
    /\/(write-outcomes|read-vetting|retained-replies|write-fences|unlogged-replies|outstanding-requests|commit-replies)\.ts$/,
    'failover',
  ],
  [/^src\/pm\/tables\.ts$/, 'members'],
  [/^src\/(slot\/requests\/range-check|node\/topology\/routing-topology)\.ts$/, 'routing'],
];

/** These bugs show only when several features meet. */
const INTERACTION_MUTANTS = ['estimate-reported-as-measured', 'search-runs-last-in-multi'];

export function scenarioKindFor({ name, edits }: Mutant): ScenarioKind {
  if (INTERACTION_MUTANTS.includes(name)) return 'everything';
  return SCENARIO_KINDS.find(([paths]) => edits.some(({ path }) => paths.test(path)))?.[1] ?? 'long';
}

/** A copy of the program to which mutants are applied one at a time. Each worker has its own. */
export class MutantBuild {
  private readonly directory: string;

  constructor(number: number) {
    this.directory = join(packageRoot, 'dist', 'bugs', String(number));
    rmSync(this.directory, { recursive: true, force: true });
    mkdirSync(this.directory, { recursive: true });
    for (const path of COPIED)
      cpSync(join(packageRoot, path), join(this.directory, path), { recursive: true });
    const { compilerOptions } = JSON.parse(readFileSync(join(packageRoot, 'tsconfig.json'), 'utf8'));
    writeFileSync(
      join(this.directory, 'tsconfig.json'),
      JSON.stringify({ compilerOptions, include: ['src', 'test/sim/bug-hunt.ts', 'test/sim/worker.ts'] }),
    );
  }

  /** Applies the mutant, runs the simulator until it fails, and reverts the mutant. */
  async test(mutant: Mutant, seedsMax = SEEDS_MAX): Promise<MutantResult> {
    const startedMs = performance.now();
    const ended = (seed: number | undefined, message: string): MutantResult => {
      return { mutant, seed, message, seconds: (performance.now() - startedMs) / 1000 };
    };
    const [mismatch] = findMismatches(mutant);
    if (mismatch !== undefined) return ended(undefined, mismatch);
    try {
      for (const edit of mutant.edits) this.apply(edit);
      const tsc = join(packageRoot, 'node_modules/typescript/bin/tsc');
      const built = await run([tsc, '-p', this.directory, ...RELAXED_COMPILER_FLAGS]);
      if (built.status !== 0) return ended(undefined, `does not compile: ${built.output}`);
      const hunter = join(this.directory, 'dist/test/sim/bug-hunt.js');
      const scenario = focusedScenarioFor(mutant.name) ?? scenarioKindFor(mutant);
      const simulation = await run([SEMI_SPACE, hunter, String(seedsMax), scenario]);
      const found = /^found (\d+) (.*)$/m.exec(simulation.output);
      if (found !== null) {
        const control = await run([SEMI_SPACE, UNMUTATED_HUNTER, found[1]!, scenario, found[1]!]);
        return control.status === 0 && !/^found /m.test(control.output)
          ? ended(Number(found[1]), found[2]!)
          : ended(undefined, `the seed also fails without the mutant: ${control.output}`);
      }
      return ended(
        undefined,
        simulation.status === 0
          ? `in ${seedsMax} seeds`
          : `the simulator exited unexpectedly: ${simulation.output}`,
      );
    } finally {
      for (const { path } of mutant.edits) cpSync(join(packageRoot, path), join(this.directory, path));
    }
  }

  private apply({ path, from, to }: Edit): void {
    const file = join(this.directory, path);
    const text = readFileSync(file, 'utf8');
    writeFileSync(
      file,
      text.replace(from, () => to),
    );
  }
}

async function run(
  args: readonly string[],
): Promise<{ readonly status: number | null; readonly output: string }> {
  const child = new Child([process.execPath, ...args]);
  await child.done;
  const { exitCode: status, signalCode: signal } = child.process;
  return { status, output: signal === null ? child.output : `${child.output}ended by ${signal}` };
}

/** Tests all mutants, `concurrency` at a time, and reports each result as it arrives. */
export async function testAllMutants(
  mutants: readonly Mutant[],
  concurrency: number,
  onResult: (result: MutantResult) => void,
): Promise<readonly MutantResult[]> {
  const left = [...mutants];
  const results: MutantResult[] = [];
  const work = async (number: number): Promise<void> => {
    const build = new MutantBuild(number);
    for (let mutant = left.shift(); mutant !== undefined; mutant = left.shift()) {
      const result = await build.test(mutant);
      results.push(result);
      onResult(result);
    }
  };
  await Promise.all(Array.from({ length: concurrency }, (_, number) => work(number)));
  return results.sort((a, b) => (a.mutant.name < b.mutant.name ? -1 : 1));
}

/** Maps a failure message to the checker that produced it. */
const CHECKERS: readonly (readonly [pattern: RegExp, checker: string])[] = [
  [/^differs from the model/, 'model of one server'],
  [/^lost disks/, 'lost disks'],
  [/^not exactly once/, 'exactly once'],
  [/^avoidable error/, 'avoidable errors'],
  [/^not serializable/, 'serializability'],
  [/was promoted before/, 'promotions'],
  [/a snapshot was sent although/, 'needless snapshots'],
  [/could reach a majority was deposed/, 'leader stability'],
  [/lost writes/, 'lost async writes'],
  [/is committed, but on disk only/, 'durability at commit'],
  [/on its disk|its disk has|its engine holds/, 'persist before sending'],
  [/both \d+ and \d+ lead/, 'election safety'],
  [/voted for/, 'one vote per term'],
  [/has a different prefix/, 'log matching'],
  [/differs from the entry committed/, 'committed entries agree'],
  [/a read at \d+ was requested/, 'read index'],
  [/commits up to/, 'commit rule'],
  [/leads term .* without entry/, 'leader completeness'],
  [/a leader truncated its own log|the log was truncated/, 'log truncation'],
  [/went backward|applied \d+, but the commit index is/, 'monotonic indexes'],
  [/was applied as|applied first|applied \d+ after/, 'state-machine safety'],
  [/slot time goes back|is stamped .* ms off/, 'slot time'],
  [/SCAN misses|keys twice|^DBSIZE/, 'scan'],
  [
    /belongs to another request|without a request|neither a reply|^expected an? (integer|string|array)/,
    'one reply per request',
  ],
  [/is in the log|was rejected|was acknowledged/, 'write ledger'],
  [/not linearizable/, 'linearizability'],
  [/which it (wrote later|had overwritten)|session's order/, 'session order'],
  [/partially applied MSET|multi-key command is torn/, 'atomicity'],
  [/partially applied transaction|is partially lost|not (strictly )?serializable/, 'cross-slot transactions'],
  [/exists after its expiry/, 'expiry'],
  [
    /elsewhere, .* on machine|a row of state|rows under|changed without a write|state of no replica/,
    'replica equality',
  ],
  [/outside its range|does not own|not its own/, 'key ranges'],
  [/a lease of term/, 'leases'],
  [/was decided twice|^operator-/, 'decisions'],
  [/was reused/, 'member ids'],
  [/^waited|still rejected|not settled/, 'liveness'],
  [/run timed out/, 'infinite loop'],
  [/stopped: |row that belongs to another state|quarantined|is corrupt/, 'assertion'],
  [/at most .* are allowed|events wait/, 'bounds'],
  [
    /increments returned|acknowledged, .* possible|duplicate value|is lost|never sent/,
    'exact counters and logs',
  ],
];

export function checkerFor(message: string): string {
  return CHECKERS.find(([pattern]) => pattern.test(message))?.[1] ?? 'other';
}

export function formatRow({ mutant, seed, message, seconds }: MutantResult): string {
  const what = seed === undefined ? `NOT DETECTED: ${message.split('\n')[0]}` : checkerFor(message);
  return `| ${mutant.name} | ${seed ?? '-'} | ${what} | ${seconds.toFixed(0)} s |`;
}
