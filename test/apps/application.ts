/**
 * The interface of a third-party application that a test starts against a cluster, waits for, and then
 * checks.
 */
import type { TestContext } from 'node:test';
import type { DebianLibrary } from '../../testkit/debian.js';

export interface Application {
  readonly name: string;
  readonly library?: DebianLibrary;
  start(target: Target): RunningApplication;
}

export interface Target {
  /** The URLs of two nodes that are not killed. */
  readonly urls: readonly [string, string];
  readonly directory: string;
}

export interface RunningApplication {
  /** True once the application has done a small part of its work. */
  readonly isInProgress: boolean;
  /** True once the application has finished or failed. */
  readonly hasEnded: boolean;
  check(context: TestContext): void;
  stop(): Promise<void>;
}
