/**
 * INFO's section Stats: counters since the start, or since CONFIG RESETSTAT. The same counters are metrics, which are never reset: a reset only
 * remembers their values.
 */
import type { PoolFigures } from '../../slot/state/pool/pool-stats.js';
import type { AccessLog } from '../stats/acl-log.js';
import type { CommandStats } from '../stats/command-stats.js';
import type { ProcessFigures } from '../stats/process-stats.js';
import { Rates } from '../stats/rates.js';

type Counts = Readonly<Record<string, number>>;

export class StatsSection {
  private readonly rates = new Rates();
  private atReset: Counts = {};

  constructor(
    private readonly figures: Pick<ProcessFigures, 'counters' | 'loop' | 'sent' | 'uptimeSeconds'>,
    private readonly commandStats: CommandStats,
    private readonly denied: Pick<AccessLog, 'figures'>,
  ) {}

  reset(pool: PoolFigures | undefined): void {
    this.atReset = this.counts(pool);
    this.commandStats.reset();
  }

  section(pool: PoolFigures | undefined): readonly (readonly [string, string])[] {
    const { figures, commandStats } = this;
    const { turns, busyMs } = figures.loop();
    const each = this.rates.perSecond(figures.counters(), figures.uptimeSeconds());
    const since = Object.entries(this.counts(pool)).map(([name, count]): [string, string] => [
      name,
      String(count - (this.atReset[name] ?? 0)),
    ]);
    return [
      ...since,
      ['instantaneous_ops_per_sec', each.requests.toFixed(0)],
      ['instantaneous_input_kbps', (each.bytesReceived / 1024).toFixed(2)],
      ['instantaneous_output_kbps', (each.bytesSent / 1024).toFixed(2)],
      ['total_error_replies', String(commandStats.errorCount)],
      ['eventloop_cycles', String(turns)],
      ['eventloop_duration_sum', (busyMs * 1000).toFixed(0)],
    ];
  }

  private counts(pool: PoolFigures | undefined): Counts {
    const { connectionsAccepted, requests, bytesReceived, bytesSent, connectionsRejected } =
      this.figures.counters();
    return {
      total_connections_received: connectionsAccepted,
      total_commands_processed: requests,
      total_net_input_bytes: bytesReceived,
      total_net_output_bytes: bytesSent,
      total_net_repl_output_bytes: this.figures.sent().bytes,
      rejected_connections: connectionsRejected,
      expired_subkeys: pool?.fieldsExpired ?? 0,
      expired_keys: pool?.keysExpired ?? 0,
      keyspace_hits: pool?.keysFound ?? 0,
      keyspace_misses: pool?.keysMissed ?? 0,
      ...this.denied.figures,
    };
  }
}
