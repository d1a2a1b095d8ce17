/** What `talus salvage` reports. These are also the shapes of its `--json` output. */

export interface KeyFinding {
  readonly table: string;
  /** Quoted and escaped as by redis-cli. */
  readonly key: string;
  /** A `lost` key is left out. A `suspect` key may be outdated, or may have been computed from a lost one. */
  readonly status: 'lost' | 'suspect';
}

export interface SlotSummary {
  readonly table: string;
  readonly slot: number;
  /** The keys of the last checkpoint that were kept. The node applies `logEntries` to them when it starts. */
  keys: number;
  logEntries: number;
  lostKeys: number;
  /** The lost keys whose names are lost too. They are included in `lostKeys`. */
  unnamedKeys: number;
  /** False if the slot's key count is lost, so that `lostKeys` is only a lower bound. */
  isLossCounted: boolean;
  suspectKeys: number;
  readonly problems: string[];
  /** True if the replica stays closed, in order to be rebuilt from its peers. */
  quarantined: boolean;
}

/** Data that is intact, but of which it is unknown which slot it belongs to. */
export interface UnassignedState {
  readonly state: number;
  readonly keys: number;
  readonly range: string;
  readonly sampleKeys: readonly string[];
}

export interface SalvageSummary {
  /** The corrupt files. */
  readonly problems: readonly string[];
  readonly slots: readonly SlotSummary[];
  readonly unassigned: readonly UnassignedState[];
}

export interface SalvageListener {
  /** Findings are streamed, because there can be as many as there are keys. */
  onKey(finding: KeyFinding): Promise<void>;
  onRead(bytes: number): void;
}

export function hasLosses({ lostKeys, suspectKeys, problems }: SlotSummary): boolean {
  return lostKeys + suspectKeys + problems.length > 0;
}
