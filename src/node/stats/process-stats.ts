/** The types of a process' figures, for INFO and the metrics. system-stats.ts measures those of the operating system and V8. */
import type { Port } from '../config/port.js';
import type { Counters } from './rates.js';

/** Figures that the process knows and the node does not. */
export interface ProcessStats {
  readonly pid: number;
  /** Name and version of the operating system, and the processor type. */
  readonly system: string;
  wallMs(): number;
  readonly ports: Readonly<Record<Port, number>>;
  connections(): number;
  counters(): Counters;
  memoryBytes(): number;
  /** The machine's memory, this process's peak use, and its use at the start. */
  memoryLimits(): { readonly systemBytes: number; readonly peakBytes: number; readonly startBytes: number };
  /** Bytes that V8 has allocated, and that it has reserved for that. */
  heap(): { readonly allocatedBytes: number; readonly activeBytes: number };
  /** Turns of the event loop since the start, and how long it was busy in them. */
  loop(): { readonly iterations: number; readonly busyMs: number };
  /** Processor time used since the start, in microseconds. */
  cpu(): { readonly user: number; readonly system: number };
  /** Time that the machine's cores had nothing to do, all together, since it started. */
  machineIdleMs(): number;
  /** Traffic to peers since the start. */
  sent(): { readonly messages: number; readonly frames: number; readonly bytes: number };
  uptimeSeconds(): number;
}
