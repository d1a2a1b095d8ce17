/**
 * The Stats section of INFO, which reports counters since startup or the last CONFIG RESETSTAT. The same
 * counters also back metrics that must never be reset, so a reset only records a baseline to subtract.
 */
import type { PoolStats } from '../../slot/state/pool/pool-stats.js';
import type { AclLog } from '../stats/acl-log.js';
import type { CommandStats } from '../stats/command-stats.js';
import type { ProcessStats } from '../stats/process-stats.js';
import { Rates } from '../stats/rates.js';

type Counts = Readonly<Record<string, number>>;

export class StatsSection {
  private readonly rates = new Rates();
  private baseline: Counts = {};

  constructor(
    private readonly processStats: Pick<ProcessStats, 'counters' | 'loop' | 'sent' | 'uptimeSeconds'>,
    private readonly commandStats: CommandStats,
    private readonly aclLog: Pick<AclLog, 'stats'>,
  ) {}

  reset(pool: PoolStats | undefined): void {
    this.baseline = this.counts(pool);
    this.commandStats.reset();
  }

  section(pool: PoolStats | undefined): readonly (readonly [string, string])[] {
    const { processStats, commandStats } = this;
    const { iterations, busyMs } = processStats.loop();
    const rates = this.rates.perSecond(processStats.counters(), processStats.uptimeSeconds());
    const sinceReset = Object.entries(this.counts(pool)).map(([name, count]): [string, string] => [
      name,
      String(count - (this.baseline[name] ?? 0)),
    ]);
    return [
      ...sinceReset,
      ['instantaneous_ops_per_sec', rates.requests.toFixed(0)],
      ['instantaneous_input_kbps', (rates.bytesReceived / 1024).toFixed(2)],
      ['instantaneous_output_kbps', (rates.bytesSent / 1024).toFixed(2)],
      ['total_error_replies', String(commandStats.errorCount)],
      ['eventloop_cycles', String(iterations)],
      ['eventloop_duration_sum', (busyMs * 1000).toFixed(0)],
    ];
  }

  private counts(pool: PoolStats | undefined): Counts {
    const { connectionsAccepted, requests, bytesReceived, bytesSent, connectionsRejected } =
      this.processStats.counters();
    return {
      total_connections_received: connectionsAccepted,
      total_commands_processed: requests,
      total_net_input_bytes: bytesReceived,
      total_net_output_bytes: bytesSent,
      total_net_repl_output_bytes: this.processStats.sent().bytes,
      rejected_connections: connectionsRejected,
      expired_subkeys: pool?.fieldsExpired ?? 0,
      expired_keys: pool?.keysExpired ?? 0,
      evicted_keys: pool?.keysEvicted ?? 0,
      keyspace_hits: pool?.keysFound ?? 0,
      keyspace_misses: pool?.keysMissed ?? 0,
      cross_slot_transactions: pool?.crossSlotTxns ?? 0,
      cross_slot_retries: pool?.crossSlotRetries ?? 0,
      lock_waits: pool?.lockWaits ?? 0,
      ...this.aclLog.stats,
    };
  }
}
