/**
 * The cluster under test, as clients and an operator see it. The simulator implements it in
 * `test/sim/everything-scenario.ts`, and the fault harness in `jepsen-style/process-target.ts`.
 */
import type { ClientEvents } from '../sim/client-connection.js';

export interface TableSpec {
  readonly name: string;
  readonly slots: number;
  readonly isAsync: boolean;
  readonly isByRange: boolean;
}

export interface SlotPlacement {
  readonly leader: number | undefined;
  readonly replicas: readonly number[];
}

export interface Link {
  send(bytes: Buffer): void;
  abort(): void;
}

/** Nodes are numbered from 1. */
export interface Target {
  readonly nodes: number;
  /** True if only events delay the cluster, so that a timeout at any other time is a bug. */
  readonly isPunctual: boolean;
  wallMs(): number;
  sleep(ms: number): Promise<void>;
  /** Resolves with undefined if the node is down. */
  connect(node: number, events: ClientEvents): Promise<Link | undefined>;
  log(line: string): void;
  count(what: string): void;

  createTable(table: TableSpec): Promise<unknown>;
  dropTable(table: string): Promise<unknown>;
  setLimit(table: string, bytes: number, policy: string): Promise<unknown>;
  slotsOf(table: string): Promise<readonly SlotPlacement[]>;
  /** These four resolve when the change is about to happen, with false if PM has rejected it. */
  split(table: string, slot: number, key: string | undefined): Promise<boolean>;
  merge(table: string, slot: number): Promise<boolean>;
  move(table: string, slot: number, from: number, to: number): Promise<boolean>;
  transfer(table: string, slot: number, to: number): Promise<boolean>;
  /** These three return at once. A stopped node starts again by itself, with an empty pool. */
  kill(node: number): void;
  restart(node: number): void;
  compact(node: number): void;
  /**
   * Resolves when all events have ended, every node has the current topology, and no abandoned request can take
   * effect any more.
   */
  settle(): Promise<void>;
}
