/**
 * Applications as their users have them: default options but host and port, default table, no hash tags. They work through two nodes while
 * the third dies, which leads a third of their keys; a few at a time, so that the machine is not what they wait for.
 */
import { test } from 'node:test';
import { missing } from '../../testkit/debian.js';
import { clusterForFile } from '../../testkit/fixtures.js';
import { signal, waitUntil } from '../../testkit/processes.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';
import { WEB_FRAMEWORKS } from './frameworks.js';
import { JOB_QUEUES } from './job-queues.js';

const APPLICATIONS = [...JOB_QUEUES, ...WEB_FRAMEWORKS];
const DEATHS = 3;
const VICTIM = 3;
const WORK_MS_MAX = 120_000;

const cluster = await clusterForFile({ args: SEVERAL_SLOTS });

for (let death = 0; death < DEATHS; death++) {
  test(`a node dies, time ${death + 1}`, { timeout: 300_000 }, async (context) => {
    await within('all nodes are there', () => cluster.isReady(VICTIM));
    const [first, second] = [1, 2].map((node) => `redis://127.0.0.1:${cluster.respPort(node)}`);
    const place = { urls: [first!, second!], directory: cluster.directory } as const;
    const all = APPLICATIONS.filter((_, at) => at % DEATHS === death).map(({ name, library, begin }) => {
      const reason = library && missing(library);
      return { name, reason, running: reason === undefined ? begin(place) : undefined };
    });
    const running = all.flatMap((one) => one.running ?? []);
    context.after(() => Promise.all(running.map((one) => one.stop())));
    await within('all are at work', () => running.every((one) => one.isUnderWay || one.hasEnded));
    signal(cluster.pidOf(`node-${VICTIM}`), 'SIGKILL');
    context.after(() => cluster.startAgain(`node-${VICTIM}`));
    // Who has not ended by then is judged by what he has done.
    await waitUntil(() => running.every((one) => one.hasEnded), WORK_MS_MAX);
    for (const { name, reason, running } of all)
      await context.test(name, (own) => (running === undefined ? own.skip(reason) : running.check(own)));
  });
}
