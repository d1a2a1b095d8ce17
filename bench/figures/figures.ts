/**
 * `npm run bench -- figures`: measures every published figure, and then rewrites the pages that show them.
 *
 * A result that misses a threshold is published like any other. Nothing is published if a benchmark saw errors or
 * wrong results. `--resume` keeps the sections that were measured with the same build, peers and machine.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { parseArgs } from '../arguments.js';
import type { Summary, Verdict } from '../report.js';
import { outDirectory } from '../results.js';
import { publish, type SectionResult } from './publish.js';
import { SECTIONS, type Section } from './sections.js';
import { describeSetup, findMissingPrograms, hashBuild } from './setup.js';

export async function runFigures(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({ args: [...args], options: { resume: { type: 'boolean' } } });
  const missing = findMissingPrograms();
  for (const reason of missing) console.log(`SKIPPED ${reason}`);
  if (missing.length > 0) return 'skipped';
  const [setup, build] = [describeSetup(), hashBuild()];
  const results: SectionResult[] = [];
  for (const [name, section] of Object.entries(SECTIONS)) {
    const directory = join(outDirectory(), 'figures', name);
    const [marker, inputs] = [join(directory, 'inputs.txt'), [setup, build, section.command].join('\n')];
    const isMeasured = values.resume && existsSync(marker) && readFileSync(marker, 'utf8') === inputs;
    if (!isMeasured) measure(section, directory);
    const { headlines, errors } = readSummary(section, directory);
    if (errors.length > 0) {
      console.log(`FAIL    ${name}: ${errors.join('; ')}. Nothing was published. Continue with --resume.`);
      return 'fail';
    }
    writeFileSync(marker, inputs);
    const tables = section.tables.map((table) => readFileSync(join(directory, `${table}.md`), 'utf8'));
    results.push({ ...section, name, tables, headlines });
  }
  for (const file of publish(packageRoot(), setup, results)) console.log(`updated ${file}`);
  return 'pass';
}

function measure({ command }: Section, directory: string): void {
  rmSync(directory, { recursive: true, force: true });
  const env = { ...process.env, BENCH_OUT: directory };
  spawnSync(process.execPath, [process.argv[1]!, ...command.split(' ')], { env, stdio: 'inherit' });
}

function readSummary({ command }: Section, directory: string): Summary {
  const file = join(directory, `${command.split(' ')[0]}.json`);
  return existsSync(file)
    ? JSON.parse(readFileSync(file, 'utf8'))
    : { headlines: [], errors: ['it did not finish'] };
}
