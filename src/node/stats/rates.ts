/**
 * Computes the current per-second rates of counters, for INFO. Rates are measured between calls that are at
 * least one second apart, so no timer is needed.
 */
/** Totals since startup. */
export interface Counters {
  readonly connectionsAccepted: number;
  readonly connectionsRejected: number;
  readonly requests: number;
  readonly bytesReceived: number;
  readonly bytesSent: number;
}

const WINDOW_SECONDS = 1;

interface Sample {
  readonly seconds: number;
  readonly counters: Counters;
}

const ZERO_COUNTERS: Counters = {
  connectionsAccepted: 0,
  connectionsRejected: 0,
  requests: 0,
  bytesReceived: 0,
  bytesSent: 0,
};

export class Rates {
  private before: Sample = { seconds: 0, counters: ZERO_COUNTERS };
  private last = this.before;

  perSecond(counters: Counters, seconds: number): Pick<Counters, 'requests' | 'bytesReceived' | 'bytesSent'> {
    if (seconds - this.last.seconds >= WINDOW_SECONDS) {
      this.before = this.last;
      this.last = { seconds, counters };
    }
    const elapsed = Math.max(seconds - this.before.seconds, Number.MIN_VALUE);
    const rate = (field: 'requests' | 'bytesReceived' | 'bytesSent'): number =>
      (counters[field] - this.before.counters[field]) / elapsed;
    return {
      requests: rate('requests'),
      bytesReceived: rate('bytesReceived'),
      bytesSent: rate('bytesSent'),
    };
  }
}
