/** A reporter for Node's test runner that writes the outcome of each test as a line of JSON. */
import type { TestEvent } from 'node:test/reporters';

export interface TestOutcome {
  readonly name: string;
  readonly status: 'passed' | 'failed' | 'skipped';
  /** Why the test was skipped. */
  readonly reason?: string;
}

export default async function* report(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  for await (const event of events) {
    if (event.type !== 'test:pass' && event.type !== 'test:fail') continue;
    const { name, skip } = event.data;
    const outcome: TestOutcome = skip
      ? { name, status: 'skipped', reason: skip === true ? 'no reason was given' : skip }
      : { name, status: event.type === 'test:pass' ? 'passed' : 'failed' };
    yield `${JSON.stringify(outcome)}\n`;
  }
}
