/** Runs common client libraries through typical usage and a leader failure. */
import { test } from 'node:test';
import { runLeaderFailure } from './leader-failure.js';

test(
  'every client library works with its defaults, sees only permitted errors and loses no write',
  runLeaderFailure,
);
