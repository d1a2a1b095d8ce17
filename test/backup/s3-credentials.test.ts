/**
 * Checks that S3 credentials are found where the AWS tools look for them, and are refreshed when they expire.
 * Every test replaces the real endpoints with a mock server on loopback.
 */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type TestContext } from 'node:test';
import { openBackupStore } from '../../src/backup/open-store.js';
import { AwsCredentials, resolveEndpoint } from '../../src/backup/s3-credentials.js';
import { bucketUrl } from '../../src/backup/s3-store.js';
import type { BackupStore } from '../../src/backup/store.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { realEnv } from '../../testkit/real-env.js';
import { AwsMock, s3Error, setAwsVariables } from './aws-mock.js';

const BYTES = Buffer.from('kept');

const STATIC_KEYS = { AWS_ACCESS_KEY_ID: 'KEY1', AWS_SECRET_ACCESS_KEY: 'secret' };
const PROFILE_KEYS = 'aws_access_key_id = KEY1\naws_secret_access_key = secret\n';

/** Opens a store that does not wait between attempts. */
function open(variables: Readonly<Record<string, string>>): BackupStore {
  setAwsVariables(variables);
  return openBackupStore('s3://kept/backups', { ...realEnv, after: (_, run) => realEnv.after(0, run) });
}

async function fileWith(context: TestContext, content: string | Buffer): Promise<string> {
  const path = join(temporaryDirectory(context), 'file');
  await writeFile(path, content);
  return path;
}

/** The mock's address in a form that the SDK does not recognize as loopback. */
function unrecognizedUrl({ url }: AwsMock): string {
  return url.replace('127.0.0.1', '[::ffff:127.0.0.1]');
}

async function putAndGet(variables: Readonly<Record<string, string>>): Promise<void> {
  const store = open(variables);
  await store.put('runs/x', BYTES);
  assert.deepEqual(await store.get('runs/x'), BYTES);
}

test('the instance role is used if nothing else is configured, and uploads carry the checksum that Object Lock requires', async (context) => {
  const aws = await AwsMock.start(context);
  await putAndGet(aws.variables);
  assert.deepEqual(aws.credentialRequests, [
    'PUT /latest/api/token',
    'GET /latest/meta-data/iam/security-credentials/',
    'GET /latest/meta-data/iam/security-credentials/backup-role',
  ]);
});

test('no credentials service is contacted if the environment has keys', async (context) => {
  const aws = await AwsMock.start(context);
  await putAndGet({ ...aws.variables, AWS_ACCESS_KEY_ID: 'KEY1', AWS_SECRET_ACCESS_KEY: 'secret' });
  assert.deepEqual(aws.credentialRequests, []);
});

test('without credentials, the error says what to set', async (context) => {
  const aws = await AwsMock.start(context);
  const none = { ...aws.variables, AWS_EC2_METADATA_DISABLED: 'true' };
  await assert.rejects(putAndGet(none), /no S3 credentials found: set AWS_ACCESS_KEY_ID/);
  await assert.rejects(putAndGet({ ...none, AWS_ACCESS_KEY_ID: 'KEY1' }), /AWS_SECRET_ACCESS_KEY is not/);
  assert.deepEqual(aws.credentialRequests, []);
});

test('credentials are obtained from container metadata and from a web identity', async (context) => {
  const aws = await AwsMock.start(context);
  const token = join(temporaryDirectory(context), 'token');
  await writeFile(token, 'a-token\n');
  await putAndGet({
    ...aws.variables,
    AWS_CONTAINER_CREDENTIALS_FULL_URI: `${aws.url}/container`,
    AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: token,
  });
  await putAndGet({
    ...aws.variables,
    AWS_WEB_IDENTITY_TOKEN_FILE: token,
    AWS_ROLE_ARN: 'arn:aws:iam::1:role/x',
  });
  assert.deepEqual(aws.credentialRequests, ['GET /container', 'POST /']);
});

test('credentials are refreshed before they expire, and when S3 rejects them', async (context) => {
  const aws = await AwsMock.start(context);
  const store = open(aws.variables);
  aws.credentialTtlMs = 1000;
  await store.put('a', BYTES);
  aws.pair = 2;
  await store.put('b', BYTES);
  const file = join(temporaryDirectory(context), 'credentials');
  const write = (pair: number): Promise<void> =>
    writeFile(file, `\uFEFF[default]\r\naws_access_key_id = KEY${pair}\r\naws_secret_access_key=secret\r\n`);
  await write(2);
  const fromFile = open({ ...aws.variables, AWS_SHARED_CREDENTIALS_FILE: file });
  await fromFile.put('c', BYTES);
  aws.pair = 3;
  await write(3);
  await fromFile.put('d', BYTES);
  assert.equal(aws.objects.size, 4);
});

test('the region comes from the environment, or else from the selected profile', async (context) => {
  const aws = await AwsMock.start(context);
  const config = '[default]\nregion = eu-west-1\n[profile backup]\nregion = ap-south-1\n';
  const variables = { ...aws.variables, ...STATIC_KEYS, AWS_CONFIG_FILE: await fileWith(context, config) };
  for (const [region, extraVariables] of [
    ['eu-west-1', {}],
    ['ap-south-1', { AWS_PROFILE: 'backup' }],
    ['us-west-1', { AWS_DEFAULT_REGION: 'us-west-1' }],
    ['us-west-2', { AWS_DEFAULT_REGION: 'us-west-1', AWS_REGION: 'us-west-2' }],
  ] as const) {
    aws.region = region;
    await putAndGet({ ...variables, ...extraVariables });
  }
  await assert.rejects(
    putAndGet(variables),
    /Wrong region \(the bucket is in us-west-2, not in eu-west-1: set/,
  );
});

test('a profile can hold keys, assume a role or run a program, and must exist', async (context) => {
  const aws = await AwsMock.start(context);
  const output = JSON.stringify({ Version: 1, AccessKeyId: 'KEY1', SecretAccessKey: 'secret' });
  const config = `[profile role]\nrole_arn = arn:aws:iam::1:role/x\nsource_profile = plain
[profile program]\ncredential_process = cat ${await fileWith(context, output)}\n`;
  const utf16 = Buffer.from(`\uFEFF[plain]\n${PROFILE_KEYS}`, 'utf16le');
  const variables = {
    ...aws.variables,
    AWS_CONFIG_FILE: await fileWith(context, config),
    AWS_SHARED_CREDENTIALS_FILE: await fileWith(context, utf16),
  };
  for (const AWS_PROFILE of ['plain', 'role', 'program']) await putAndGet({ ...variables, AWS_PROFILE });
  await assert.rejects(
    putAndGet({ ...variables, AWS_PROFILE: 'typo' }),
    /AWS_PROFILE=typo is not defined in/,
  );
  await putAndGet({ ...variables, ...STATIC_KEYS, AWS_PROFILE: 'typo' });
  assert.deepEqual(aws.credentialRequests, ['POST /']);
});

test('every credentials service is retried after a 503', async (context) => {
  const aws = await AwsMock.start(context);
  const token = await fileWith(context, 'a-token');
  const container = (url: string): Record<string, string> => ({
    AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/container`,
    AWS_CONTAINER_AUTHORIZATION_TOKEN: 'a-token',
  });
  for (const source of [
    {},
    container(aws.url),
    { AWS_CONTAINER_CREDENTIALS_FULL_URI: `${unrecognizedUrl(aws)}/sidecar` },
    { AWS_WEB_IDENTITY_TOKEN_FILE: token, AWS_ROLE_ARN: 'arn:aws:iam::1:role/x' },
  ]) {
    aws.outages = 3;
    await putAndGet({ ...aws.variables, ...source });
    assert.ok(aws.outages < 0);
  }
  aws.outages = 1000;
  await assert.rejects(putAndGet(aws.variables), /the instance metadata service returned none/);
});

test('a rejected web identity fails at once, with the reason', async (context) => {
  const aws = await AwsMock.start(context);
  const identity = { AWS_WEB_IDENTITY_TOKEN_FILE: await fileWith(context, 'forged'), AWS_ROLE_ARN: 'arn:x' };
  await assert.rejects(putAndGet({ ...aws.variables, ...identity }), /InvalidIdentityToken.*Unknown issuer/);
  assert.deepEqual(aws.credentialRequests, ['POST /']);
});

test('keys that are still valid stay in use while they cannot be renewed', async (context) => {
  const aws = await AwsMock.start(context);
  aws.credentialTtlMs = 200_000;
  const store = open(aws.variables);
  await store.put('a', BYTES);
  aws.outages = 1000;
  await store.put('b', BYTES);
  assert.ok(aws.outages < 1000);
  assert.equal(aws.objects.size, 2);
});

test("transient errors of S3 are retried, and the others keep S3's explanation", async (context) => {
  const aws = await AwsMock.start(context);
  const store = open({ ...aws.variables, ...STATIC_KEYS });
  aws.bucketErrors.push([503, s3Error('SlowDown', '')], [400, s3Error('RequestTimeout', 'Idle')]);
  await store.put('a', BYTES);
  aws.bucketErrors.push([403, s3Error('AccessDenied', 'No policy allows s3:PutObject')]);
  await assert.rejects(store.put('b', BYTES), /403 AccessDenied: No policy allows s3:PutObject$/);
  aws.bucketErrors.push([404, s3Error('NoSuchBucket', 'It was deleted')]);
  await assert.rejects(store.get('a'), /404 NoSuchBucket: It was deleted$/);
});

test('the bucket name is part of the host name only if the TLS certificate covers it', () => {
  const at = (bucket: string, region = 'eu-west-1'): string =>
    bucketUrl({ bucket, region, endpoint: undefined }).href;
  assert.equal(at('plain'), 'https://plain.s3.eu-west-1.amazonaws.com/');
  assert.equal(at('with.dots'), 'https://s3.eu-west-1.amazonaws.com/with.dots/');
  assert.equal(at('plain', 'cn-north-1'), 'https://plain.s3.cn-north-1.amazonaws.com.cn/');
});

test('an empty session token counts as none', async (context) => {
  const aws = await AwsMock.start(context);
  setAwsVariables({ ...aws.variables, ...STATIC_KEYS, AWS_SESSION_TOKEN: '' });
  assert.equal((await new AwsCredentials(realEnv).keys()).sessionToken, undefined);
});

test("a profile whose credentials cannot be loaded does not fall back to the machine's role", async (context) => {
  const aws = await AwsMock.start(context);
  for (const [settings, reason] of [
    ['credential_process = echo the vault is sealed >&2 && false', /the vault is sealed/],
    ['credential_process = echo nonsense', /invalid JSON/],
    ['role_arn = arn:aws:iam::1:role/x\nsource_profile = missing', /missing/],
    ['aws_access_key_id = KEY1', /failed to load S3 credentials/],
  ] as const) {
    const AWS_CONFIG_FILE = await fileWith(context, `[default]\n${settings}\n`);
    await assert.rejects(putAndGet({ ...aws.variables, AWS_CONFIG_FILE }), reason);
  }
  assert.deepEqual(aws.credentialRequests, []);
  await putAndGet({
    ...aws.variables,
    AWS_CONFIG_FILE: await fileWith(context, '[default]\noutput = json\n'),
  });
});

test("the container's token is not sent to another host over plain HTTP", async (context) => {
  const aws = await AwsMock.start(context);
  const variables = {
    ...aws.variables,
    AWS_CONTAINER_CREDENTIALS_FULL_URI: `${unrecognizedUrl(aws)}/container`,
  };
  for (const token of [
    { AWS_CONTAINER_AUTHORIZATION_TOKEN: 'a-token' },
    { AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: await fileWith(context, 'a-token') },
  ])
    await assert.rejects(putAndGet({ ...variables, ...token }), /use HTTPS/);
  assert.deepEqual(aws.credentialRequests, []);
});

test("the endpoint comes from the profile's services section, or else from the profile", async (context) => {
  const aws = await AwsMock.start(context);
  for (const settings of [
    `endpoint_url = ${aws.url}`,
    `endpoint_url = ${aws.url}/other\nservices = own\n[services own]\ns3 =\n  endpoint_url = ${aws.url}`,
  ]) {
    setAwsVariables({
      ...aws.variables,
      ...STATIC_KEYS,
      AWS_CONFIG_FILE: await fileWith(context, `[default]\n${settings}\n`),
    });
    // Nothing is sent, because a regression would send it to AWS.
    assert.equal(await resolveEndpoint(), aws.url);
  }
  process.env.AWS_IGNORE_CONFIGURED_ENDPOINT_URLS = 'true';
  assert.equal(await resolveEndpoint(), undefined);
});
