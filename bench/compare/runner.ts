/**
 * `npm run bench -- compare`: compares individual commands and workloads with Redis and with each other.
 *
 * A suite is a table of cases and a way to measure them. The runner parses the suite's options, selects the
 * cases, writes the result table and stops the servers.
 */
import { parseArgs } from '../arguments.js';
import { EXIT, Report, type Verdict } from '../report.js';
import { startTable } from '../results.js';
import { bulk } from './bulk.js';
import { commands } from './commands.js';
import { oneServer } from './one-server.js';
import { patterns } from './patterns.js';
import type { Case, Suite } from './suite.js';
import { transactions } from './transactions.js';

type Options = Readonly<Record<string, string | number | boolean>>;

const SUITES = { commands, bulk, patterns, transactions, 'one-server': oneServer };
export type SuiteName = keyof typeof SUITES;
export const ALL_SUITES = Object.keys(SUITES) as readonly SuiteName[];

/** Runs the suites in order. An option applies to every suite that has it. */
export async function runSuites(names: readonly SuiteName[], args: readonly string[]): Promise<Verdict> {
  const suites = names.map((name) => [name, SUITES[name] as Suite<Case, Options>] as const);
  const defaults: Options = Object.assign({ only: '' }, ...suites.map(([, suite]) => suite.defaults));
  const config = Object.entries(defaults).map(([name, value]) => {
    const isFlag = typeof value === 'boolean';
    // Suites disagree about defaults, so only a single suite's defaults can be shown in `--help`.
    const fallback = !isFlag && names.length === 1 && { default: `${value}` };
    return [name, { type: isFlag ? 'boolean' : 'string', ...fallback }];
  });
  const { values } = parseArgs({ args: [...args], options: Object.fromEntries(config) });
  const given = Object.entries(values).map(([name, value]) => [
    name,
    typeof defaults[name] === 'number' ? Number(value) : value,
  ]);
  // The servers are stopped by exit handlers, which do not run if a signal terminates the process.
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, () => process.exit(EXIT.fail));
  const report = new Report(names.length === 1 ? names[0]! : 'compare');
  for (const [name, suite] of suites)
    await runSuite(report, name, suite, { only: '', ...suite.defaults, ...Object.fromEntries(given) });
  return report.finish();
}

async function runSuite(report: Report, name: string, suite: Suite<Case, Options>, options: Options) {
  const words = `${options.only}`.toLowerCase().split(',');
  const isSelected = ({ name, selector }: Case): boolean =>
    words.some((word) => (selector && word ? selector === word : name.toLowerCase().includes(word)));
  const all = suite.cases(options);
  if (!all.some(isSelected)) return report.skipped(`${name}: no case matches the options`);
  const addRow = startTable(report, {
    name: name + (suite.fileSuffix?.(options) ?? ''),
    notes: suite.notes(options),
    columns: suite.columns,
    keepRows: options.only !== '' || options.kind !== suite.defaults.kind,
  });
  const servers: { stop(): Promise<void> }[] = [];
  const manage = <Server extends (typeof servers)[number]>(server: Server): Server => {
    servers.push(server);
    return server;
  };
  try {
    const cases = all.filter((one) => one.isReference || isSelected(one));
    for await (const row of suite.measure(cases, { options, report, manage })) addRow(row);
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
}
