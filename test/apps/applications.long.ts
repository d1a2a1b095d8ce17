/**
 * Runs real applications with default options, the default table and no hash tags. They use two nodes while
 * the third, which leads a third of their keys, is killed. Only a few run at a time, so that the machine is
 * not the bottleneck.
 */
import { test } from 'node:test';
import { reasonMissing } from '../../testkit/debian.js';
import { clusterForFile } from '../../testkit/fixtures.js';
import { signal, waitUntil } from '../../testkit/processes.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';
import { WEB_FRAMEWORKS } from './frameworks.js';
import { JOB_QUEUES } from './job-queues.js';

const APPLICATIONS = [...JOB_QUEUES, ...WEB_FRAMEWORKS];
const KILLS = 3;
const VICTIM = 3;
const WORK_MS_MAX = 120_000;

const cluster = await clusterForFile({ args: SEVERAL_SLOTS });

for (let round = 0; round < KILLS; round++) {
  test(`applications survive the loss of a node (round ${round + 1})`, {
    timeout: 300_000,
  }, async (context) => {
    await within('all nodes are ready', () => cluster.isReady(VICTIM));
    const [first, second] = [1, 2].map((node) => `redis://127.0.0.1:${cluster.respPort(node)}`);
    const target = { urls: [first!, second!], directory: cluster.directory } as const;
    const all = APPLICATIONS.filter((_, at) => at % KILLS === round).map(({ name, library, start }) => {
      const reason = library && reasonMissing(library);
      return { name, reason, running: reason === undefined ? start(target) : undefined };
    });
    const running = all.flatMap((app) => app.running ?? []);
    context.after(() => Promise.all(running.map((app) => app.stop())));
    await within('all applications are running', () =>
      running.every((app) => app.isInProgress || app.hasEnded),
    );
    signal(cluster.pidOf(`node-${VICTIM}`), 'SIGKILL');
    context.after(() => cluster.startAgain(`node-${VICTIM}`));
    // An application that has not finished by then is checked on the work done so far.
    await waitUntil(() => running.every((app) => app.hasEnded), WORK_MS_MAX);
    for (const { name, reason, running } of all)
      await context.test(name, (subtest) =>
        running === undefined ? subtest.skip(reason) : running.check(subtest),
      );
  });
}
