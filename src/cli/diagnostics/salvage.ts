/** Implements `talus salvage`, which recovers the readable data of a stopped node (`node/salvage/salvage.ts`). */

import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Command } from 'commander';
import { LOCAL_NODES_DIRECTORY } from '../../node/identity/data-directory.js';
import type { Assignment } from '../../node/salvage/inventory.js';
import {
  hasLosses,
  type KeyFinding,
  type SalvageSummary,
  type SlotSummary,
} from '../../node/salvage/report.js';
import type { SalvageOptions } from '../../node/salvage/salvage.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { plural } from '../../util/plural.js';
import { ProgressLine } from '../common/progress-line.js';

type Options = Omit<SalvageOptions, 'directory'> & { readonly json?: boolean };

const LOSS_EXIT_CODE = 2;

export function registerSalvage(program: Command): void {
  program
    .command('salvage <dir>')
    .description(
      "report what is lost in a stopped node's data-dir, without changing it; exits with code 2 if anything is",
    )
    .option('--output <dir>', 'write everything that is readable to this new data-dir')
    .option('--unsafe', 'use replicas that have lost data even if their slots have other replicas')
    .option('--assign <state=table:slot>', 'use unassigned data for a slot; may be repeated', addAssignment)
    .option('--json', 'print the report as JSON')
    .action(runSalvage);
}

function addAssignment(text: string, earlier: readonly Assignment[] = []): readonly Assignment[] {
  const [, stateId, table, slot] = /^(\d+)=(.+):(\d+)$/.exec(text) ?? [];
  if (table === undefined)
    throw new Error(`--assign: ${JSON.stringify(text)} is not valid, expected a value such as 7=default:0`);
  return [...earlier, { stateId: Number(stateId), table, slot: Number(slot) }];
}

async function runSalvage(directory: string, { json, ...options }: Options): Promise<void> {
  const { salvage } = await import('../../node/salvage/salvage.js');
  const env = systemEnv(silentLog);
  const progress = new ProgressLine(env);
  let [readBytes, findings] = [0, 0];
  const print = async (text: string): Promise<void> => {
    progress.clear();
    if (!process.stdout.write(text)) await once(process.stdout, 'drain');
  };
  // The JSON document is written piece by piece, so that the findings need not fit in memory.
  const onKey = (finding: KeyFinding): Promise<void> =>
    print(
      json
        ? `${findings++ === 0 ? '{"keys":[' : ','}\n${JSON.stringify(finding)}`
        : `${finding.status}: table ${finding.table}, key ${finding.key}\n`,
    );
  const onRead = (bytes: number): void => {
    readBytes += bytes;
    progress.update(() => `read ${(readBytes / 2 ** 20).toFixed(1)} MiB`);
  };
  const summary = await salvage(env, { directory, ...options }, { onKey, onRead }).finally(() =>
    progress.clear(),
  );
  const nextStep = formatNextStep(directory, options.output);
  if (json) await print(`${findings === 0 ? '{"keys":[' : ''}],\n${JSON.stringify(summary).slice(1)}\n`);
  else await print(`${[...formatSummary(summary), nextStep].join('\n')}\n`);
  if (json && options.output !== undefined && hasOtherNodes(directory)) process.stderr.write(`${nextStep}\n`);
  if (summary.slots.some(hasLosses) || summary.unassigned.length > 0) process.exitCode = LOSS_EXIT_CODE;
}

function* formatSummary({ problems, slots, unassigned }: SalvageSummary): Iterable<string> {
  for (const problem of problems) yield `corruption: ${problem}`;
  const affected = slots.filter(hasLosses);
  for (const slot of affected) yield* formatSlot(slot);
  for (const { state, keys, range, sampleKeys } of unassigned)
    yield `unassigned: ${plural(keys, 'key')} in range ${range} [${sampleKeys.join(', ')}]; to keep this data, add --assign ${state}=<table>:<slot>`;
  yield `intact: ${slots.length - affected.length} of ${plural(slots.length, 'slot')}`;
}

function* formatSlot({
  table,
  slot,
  keys,
  lostKeys,
  unnamedKeys,
  isLossCounted,
  suspectKeys,
  problems,
  quarantined,
}: SlotSummary): Iterable<string> {
  const unnamed = unnamedKeys > 0 ? ` (${unnamedKeys} of unknown name)` : '';
  const lost = isLossCounted ? `${lostKeys} lost${unnamed}` : 'an unknown number lost';
  yield `table ${table}, slot ${slot}: ${plural(keys, 'key')} kept, ${lost}, ${suspectKeys} suspect`;
  for (const problem of problems) yield `  ${problem}`;
  if (quarantined)
    yield '  it will be rebuilt from the other replicas; if they are permanently lost, add --unsafe';
}

function hasOtherNodes(directory: string): boolean {
  return existsSync(join(directory, LOCAL_NODES_DIRECTORY));
}

function formatNextStep(directory: string, output: string | undefined): string {
  if (output === undefined)
    return 'Nothing was changed. To write the readable data to a new data-dir, add --output <dir>.';
  return hasOtherNodes(directory)
    ? `Wrote ${output}. Leave ${join(directory, LOCAL_NODES_DIRECTORY)} in place: it holds this machine's other nodes, which were not copied. Move everything else out of ${directory}, move the contents of the new directory into it, and start the node.`
    : `Wrote ${output}. Move ${directory} away, put the new directory in its place, and start the node.`;
}
