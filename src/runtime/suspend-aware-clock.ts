/**
 * A monotonic clock that includes the time during which the machine was suspended.
 *
 * The system's monotonic clock (`performance.now`) stops during suspend, for example while a laptop is
 * closed. On resume, a leader would trust a lease that expired long ago, and keys would outlive their TTL by
 * the same amount. A suspend shows up as a sudden forward jump of the wall clock. The system uptime, which
 * includes suspended time, then distinguishes a suspend from a clock adjustment.
 *
 * This does not handle a virtual machine that is paused from outside, because none of its clocks register the
 * pause. The other members of a Raft group do notice it (`slot/model/slot-clock.ts`).
 */
export interface MachineClocks {
  /** Returns monotonic time that stops during suspend. */
  awakeMs(): number;
  wallMs(): number;
  /**
   * Returns the system uptime, which includes suspended time. It is coarser and more expensive to read than
   * the other clocks.
   */
  uptimeMs(): number;
  /**
   * Smaller jumps are not treated as a suspend, because clocks get adjusted and the uptime has limited
   * resolution. Leases do not account for such jumps either.
   */
  readonly suspendMsMin: number;
}

/**
 * Readings of two clocks that are further apart than this are not comparable. The process may have been
 * descheduled between them, which is not a suspend.
 */
const READING_GAP_MS_MAX = 1;
const READINGS_MAX = 10;

export function suspendAwareClock(clocks: MachineClocks): () => number {
  const { awakeMs, wallMs, suspendMsMin } = clocks;
  const uptimeLeadMs = readUptimeLead(clocks);
  let wallLeadMs = wallMs() - awakeMs();
  let suspendedMs = 0;
  return () => {
    const nowMs = awakeMs();
    const leadMs = wallMs() - nowMs;
    if (Math.abs(leadMs - wallLeadMs) >= suspendMsMin) {
      wallLeadMs = leadMs;
      const measuredMs = readUptimeLead(clocks) - uptimeLeadMs;
      if (measuredMs - suspendedMs >= suspendMsMin) suspendedMs = measuredMs;
    }
    return nowMs + suspendedMs;
  };
}

function readUptimeLead({ awakeMs, uptimeMs }: MachineClocks): number {
  let leadMs = 0;
  for (let reading = 0; reading < READINGS_MAX; reading++) {
    const beforeMs = awakeMs();
    leadMs = uptimeMs() - beforeMs;
    if (awakeMs() - beforeMs <= READING_GAP_MS_MAX) break;
  }
  return leadMs;
}
