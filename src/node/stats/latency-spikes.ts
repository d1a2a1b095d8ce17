/**
 * The latency monitor behind LATENCY. It records calls that took at least `latency-monitor-threshold`,
 * keeping the longest call per event class and second, and the newest `SPIKES_MAX` spikes per class.
 */
import type { LatencyMonitorView, LatencySpike, SpikeSeries } from '../../commands/server/node-admin.js';

const SPIKES_MAX = 160;

export interface LatencySettings {
  /** In milliseconds; 0 disables the monitor. */
  readonly latencyMonitorThreshold: number;
}

interface Series {
  maxMs: number;
  readonly spikes: LatencySpike[];
}

export class LatencySpikes implements LatencyMonitorView {
  private readonly events = new Map<string, Series>();

  constructor(
    private readonly settings: LatencySettings,
    private readonly wallMs: () => number,
  ) {}

  get thresholdMs(): number {
    return this.settings.latencyMonitorThreshold;
  }

  series(): readonly SpikeSeries[] {
    return [...this.events].map(([event, { maxMs, spikes }]) => ({ event, maxMs, spikes }));
  }

  reset(events: readonly string[] = [...this.events.keys()]): number {
    return events.filter((event) => this.events.delete(event)).length;
  }

  /** Records a call if it reached the threshold. `event` is one of a few fixed class names. */
  record(event: string, tookMs: number): void {
    if (this.thresholdMs === 0 || tookMs < this.thresholdMs) return;
    const ms = Math.round(tookMs);
    const atSeconds = Math.floor(this.wallMs() / 1000);
    const series = this.events.get(event) ?? { maxMs: 0, spikes: [] };
    this.events.set(event, series);
    series.maxMs = Math.max(series.maxMs, ms);
    const { spikes } = series;
    const last = spikes.at(-1);
    if (last?.atSeconds !== atSeconds) spikes.push({ atSeconds, ms });
    else if (last.ms < ms) spikes[spikes.length - 1] = { atSeconds, ms };
    if (spikes.length > SPIKES_MAX) spikes.shift();
  }
}
