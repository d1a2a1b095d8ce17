/**
 * Implements `talus operation list|cancel` and `talus rebalance`, and the `--wait` option of all commands
 * that start an operation.
 *
 * An operation is a long-running change, such as a drain or a split, that the placement manager (PM) executes
 * in the background. Interrupting a command that is waiting does not cancel the operation.
 */
import { type Command, Option } from 'commander';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import type { AdminOperation } from '../../rpc/admin/admin-wire.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { plural } from '../../util/plural.js';
import {
  addClientOptions,
  formatTable,
  integerOption,
  tolerateUnavailable,
  withAdminClient,
} from '../common/admin-client.js';

export interface WaitOptions extends Readonly<Record<string, unknown>> {
  readonly wait?: boolean;
  readonly timeout: number;
}

const TIMEOUT_SECONDS = 3600;
const POLL_MS = 500;
const BAR_WIDTH = 30;

export function addWaitOptions(command: Command): Command {
  return addClientOptions(command)
    .option('--wait', 'wait for the operation to finish and show its progress')
    .addOption(timeoutOption(TIMEOUT_SECONDS));
}

export function timeoutOption(defaultSeconds: number): Option {
  return new Option('--timeout <seconds>', 'maximum time to wait; implies --wait')
    .argParser(integerOption('--timeout', 1))
    .default(defaultSeconds)
    .implies({ wait: true });
}

export function registerOperations(program: Command): void {
  addWaitOptions(
    program.command('rebalance').description('spread replicas across the zones, and evenly across the nodes'),
  )
    .option('--dry-run', 'print the planned moves without executing them')
    .action(rebalance);
  const operation = program
    .command('operation')
    .description('manage long-running operations, such as drain, move and rebalance');
  addClientOptions(operation.command('list').description('list running and recently finished operations'))
    .option('--json', 'print output as JSON')
    .action(list);
  addClientOptions(
    operation
      .command('cancel <id>')
      .description('cancel an operation; replica moves that have already started will complete'),
  ).action(async (id: string, options: Readonly<Record<string, unknown>>) => {
    const operationId = integerOption('id', 1)(id);
    const cancelled = await withAdminClient(options, (client) => client.cancelOperation(operationId));
    process.stdout.write(`${formatOperation(cancelled)}\n`);
  });
}

/**
 * Prints the operation that was started. With --wait, also shows its progress until it finishes, and throws
 * if it does not succeed.
 */
export function reportOperation(
  client: AdminClient,
  operation: AdminOperation,
  options: WaitOptions,
): Promise<void> {
  return reportOperations(client, [operation], options);
}

/** Like `reportOperation`. The timeout applies to all operations together. */
export async function reportOperations(
  client: AdminClient,
  operations: readonly AdminOperation[],
  { wait, timeout }: WaitOptions,
): Promise<void> {
  for (const operation of operations) process.stdout.write(`${formatOperation(operation)}\n`);
  if (!wait) return;
  const deadlineMs = systemEnv(silentLog).monotonicMs() + timeout * 1000;
  for (const operation of operations) await waitForOperation(client, operation, timeout, deadlineMs);
}

async function waitForOperation(
  client: AdminClient,
  operation: AdminOperation,
  timeout: number,
  deadlineMs: number,
): Promise<void> {
  const env = systemEnv(silentLog);
  const progress = new OperationProgress();
  let latest = operation;
  while (latest.state === 'running') {
    if (env.monotonicMs() >= deadlineMs) {
      progress.end();
      throw new Error(
        `timed out after ${plural(timeout, 'second')}: ${formatOperation(latest)}; the operation continues in the background`,
      );
    }
    await pause(env, POLL_MS);
    // Keep waiting while PM is unavailable, because the next PM leader resumes the operation.
    const operations = await client.listOperations().catch((error: unknown) => {
      tolerateUnavailable(error);
      return [latest];
    });
    latest = operations.find(({ id }) => id === operation.id) ?? latest;
    progress.show(latest, env.wallMs());
  }
  progress.end();
  process.stdout.write(`${formatOperation(latest)}\n`);
  if (latest.state !== 'done') throw new Error(`operation ${latest.id} did not complete (${latest.state})`);
}

async function rebalance(options: WaitOptions & { readonly dryRun?: boolean }): Promise<void> {
  await withAdminClient(options, async (client) => {
    const { moves, operation } = await client.rebalance({ dryRun: options.dryRun === true });
    if (moves.length === 0 && !operation) {
      process.stdout.write('nothing to move: the cluster is already balanced\n');
      return;
    }
    if (options.dryRun) {
      const names = new Map((await client.listNodes()).map(({ nodeId, name }) => [nodeId, name]));
      const formatNode = (nodeId: number): string => `${names.get(nodeId)} (${nodeId})`;
      const rows = moves.map(({ table, slot, fromNodeId, toNodeId }) => [
        ...[table, slot, formatNode(fromNodeId), formatNode(toNodeId)],
      ]);
      process.stdout.write(`${formatTable(['TABLE', 'SLOT', 'FROM', 'TO'], rows)}\n`);
      return;
    }
    await reportOperation(client, operation!, options);
  });
}

async function list(options: Readonly<Record<string, unknown>>): Promise<void> {
  const operations = await withAdminClient(options, (client) => client.listOperations());
  if (options.json) {
    process.stdout.write(`${JSON.stringify(operations)}\n`);
    return;
  }
  const rows = operations.map(({ id, state, copies, copiesLeft, startedAtMs, text }) => [
    id,
    state,
    `${Math.max(0, copies - copiesLeft)}/${copies}`,
    new Date(startedAtMs).toISOString().replace(/\.\d+Z$/, 'Z'),
    text,
  ]);
  process.stdout.write(`${formatTable(['ID', 'STATE', 'PROGRESS', 'STARTED', 'DESCRIPTION'], rows)}\n`);
}

function formatOperation(operation: AdminOperation): string {
  const { id, state, text, copies, copiesLeft } = operation;
  const noun = isSplitOrMerge(operation) ? 'slot' : 'replica';
  const remaining = state === 'running' ? `, ${copiesLeft} of ${plural(copies, noun)} remaining` : '';
  return `operation ${id} (${text}): ${state}${remaining}`;
}

/** Returns true for operations that split or merge slots instead of moving replicas. */
function isSplitOrMerge({ kind }: AdminOperation): boolean {
  return kind === 'split' || kind === 'merge' || kind === 'slots';
}

/**
 * Shows the progress of an operation: as a progress bar on a terminal, and otherwise as one line per change.
 */
class OperationProgress {
  private lastPrinted = '';

  show(operation: AdminOperation, nowMs: number): void {
    const { copies, copiesLeft, keys = 0, keysLeft = 0, bytes = 0, bytesLeft = 0, startedAtMs } = operation;
    const done = Math.max(0, copies - copiesLeft);
    const summary = `${done} of ${isSplitOrMerge(operation) ? plural(copies, 'slot') : `${plural(copies, 'replica')} moved`}`;
    if (!process.stderr.isTTY) return this.printIfChanged(summary);
    // Slots differ in size, so measure progress in bytes when the size is known.
    const fraction = bytes > 0 ? fractionDone(bytes, bytesLeft) : fractionDone(copies, copiesLeft);
    const secondsLeft = Math.round(((nowMs - startedAtMs) / 1000) * (1 / fraction - 1));
    const estimate = fraction > 0 && fraction < 1 ? `, about ${secondsLeft} s left` : '';
    const size =
      bytes > 0 ? `, ${keysLeft} of ${plural(keys, 'key')} and ${mebibytes(bytesLeft)} MiB remaining` : '';
    const bar = '#'.repeat(Math.round(fraction * BAR_WIDTH)).padEnd(BAR_WIDTH);
    process.stderr.write(`\r\x1b[K[${bar}] ${summary}${size}${estimate}`);
  }

  end(): void {
    if (process.stderr.isTTY) process.stderr.write('\r\x1b[K');
  }

  private printIfChanged(text: string): void {
    if (text !== this.lastPrinted) process.stderr.write(`${text}\n`);
    this.lastPrinted = text;
  }
}

function fractionDone(total: number, remaining: number): number {
  return total === 0 ? 1 : Math.max(0, total - remaining) / total;
}

function mebibytes(bytes: number): number {
  return Math.ceil(bytes / (1024 * 1024));
}
