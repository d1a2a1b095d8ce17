/**
 * Opens the backup store for a location given on the command line: a local directory or `s3://bucket/path`.
 * S3 is configured through the standard AWS environment variables.
 */

import { expandPath } from '../runtime/config-parsing.js';
import type { Env } from '../runtime/env.js';
import { DirectoryStore } from './directory-store.js';
import { AwsCredentials } from './s3-credentials.js';
import { S3Store } from './s3-store.js';
import type { BackupStore } from './store.js';

const S3_URL = /^s3:\/\/([^/]+)(?:\/(.*))?$/;

export function openBackupStore(location: string, env: Env, note?: (text: string) => void): BackupStore {
  if (!/^\w+:\/\//.test(location)) return new DirectoryStore(expandPath(location));
  const [, bucket, path = ''] = S3_URL.exec(location) ?? [];
  if (bucket === undefined)
    throw new Error(
      `${JSON.stringify(location)} is not a valid backup location, expected a directory or s3://bucket/path`,
    );
  const directory = path.replace(/\/+$/, '');
  return new S3Store(
    {
      bucket,
      prefix: directory === '' ? '' : `${directory}/`,
      endpoint: process.env.AWS_ENDPOINT_URL_S3 || process.env.AWS_ENDPOINT_URL || undefined,
    },
    new AwsCredentials(env),
    env,
    note,
  );
}
