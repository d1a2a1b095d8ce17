/**
 * A monotonic clock that counts the machine's sleep.
 *
 * The system's own (`performance.now`) stands still while a laptop is closed. After it a leader would believe in a lease that others have long
 * forgotten, and keys would live on by as much. What shows is that the wall clock is suddenly ahead; whether the machine slept or somebody
 * set the clock, its uptime tells, which counts sleep.
 *
 * Left out: a virtual machine that is paused from outside. None of its clocks knows (slot/model/slot-clock.ts: the other members do).
 */
export interface MachineClocks {
  /** Stands still in sleep. */
  awakeMs(): number;
  wallMs(): number;
  /** Counts sleep; coarse, and dearer than the others. */
  uptimeMs(): number;
  /** Less is no sleep: clocks are adjusted, and the uptime is told in steps. What is missed is missed by leases, too. */
  readonly suspendMsMin: number;
}

/** Two clocks that were read further apart are no pair: the process may have lost its core between them, which is no sleep. */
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
