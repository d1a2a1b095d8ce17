/** Preloaded into a node. On SIGUSR2, its storage thread is terminated, and on SIGURG, that thread throws. */
import type { Worker } from 'node:worker_threads';

process.on('worker', (thread: Worker) => {
  process.on('SIGUSR2', () => void thread.terminate());
  process.on('SIGURG', () => thread.postMessage(null));
});
