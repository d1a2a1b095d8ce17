/** A backup's place as users write it: a folder, or `s3://bucket/path` with AWS' own variables beside it. */

import { filledPath } from '../runtime/config-parsing.js';
import type { Env } from '../runtime/env.js';
import { FolderStore } from './directory-store.js';
import { AwsCredentials } from './s3-credentials.js';
import { S3Store } from './s3-store.js';
import type { BackupStore } from './store.js';

const S3 = /^s3:\/\/([^/]+)(?:\/(.*))?$/;

export function storeAt(where: string, env: Env): BackupStore {
  if (!/^\w+:\/\//.test(where)) return new FolderStore(filledPath(where));
  const [, bucket, path = ''] = S3.exec(where) ?? [];
  if (bucket === undefined)
    throw new Error(`${JSON.stringify(where)} is neither a folder nor s3://bucket/path`);
  const folder = path.replace(/\/+$/, '');
  return new S3Store(
    {
      bucket,
      prefix: folder === '' ? '' : `${folder}/`,
      endpoint: process.env.AWS_ENDPOINT_URL_S3 ?? process.env.AWS_ENDPOINT_URL,
    },
    new AwsCredentials(env),
    env,
  );
}
