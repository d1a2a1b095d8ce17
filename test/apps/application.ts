/** An application at work on a cluster, as a user of it sees it: it has begun, it ends, and then it is judged. */
import type { TestContext } from 'node:test';
import type { DebianLibrary } from '../../testkit/debian.js';

export interface Application {
  readonly name: string;
  readonly library?: DebianLibrary;
  begin(place: Place): Running;
}

export interface Place {
  /** Of two nodes that live on. */
  readonly urls: readonly [string, string];
  readonly directory: string;
}

export interface Running {
  /** It has done some of its work, and most is still to come. */
  readonly isUnderWay: boolean;
  /** Nothing more is to come, for good or ill. */
  readonly hasEnded: boolean;
  check(context: TestContext): void;
  stop(): Promise<void>;
}
