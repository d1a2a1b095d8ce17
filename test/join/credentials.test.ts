/** Tests admin tokens, the order of CA rotation states, and the certificates that Talus issues. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Metadata } from '@grpc/grpc-js';
import { clientTlsSettings } from '../../src/cli/config/trust-settings.js';
import { crossCertificates } from '../../src/join/ca-history.js';
import {
  createCa,
  issueAdminCertificate,
  issueServerCertificate,
} from '../../src/join/certificate-authority.js';
import {
  createRotation,
  PHASE,
  phaseCredentials,
  supersedes,
  type TrustState,
} from '../../src/join/rotation/trust-state.js';
import { createAdminToken } from '../../src/rpc/security/admin-token.js';
import { loadSecurity } from '../../src/rpc/security/credentials.js';
import { reasonMissing } from '../../testkit/debian.js';
import { temporaryDirectory } from '../../testkit/directories.js';

const NOW_MS = Date.now();
const HOUR_MS = 3_600_000;

async function initialState(): Promise<TrustState> {
  const ca = await createCa(NOW_MS);
  return { phase: PHASE.complete, ca, token: 'first', history: '', memberIds: [], memberCertificates: [] };
}

const rotateFrom = async (state: TrustState, phase: number = PHASE.complete): Promise<TrustState> => ({
  ...(await createRotation(state, [], NOW_MS)),
  phase,
});

test('an admin token is accepted until it expires or the cluster token is replaced', () => {
  const security = loadSecurity({ clusterToken: 'first' });
  const accepts = (token: string): boolean => {
    const metadata = new Metadata();
    metadata.set('authorization', `Bearer ${token}`);
    return security.isAuthorized(metadata);
  };
  const token = createAdminToken('first', NOW_MS + HOUR_MS);
  assert.equal(accepts(token), true);
  assert.equal(accepts(createAdminToken('first', NOW_MS - 1000)), false);
  assert.equal(accepts(token.replace(/^a1_\d/, 'a1_9')), false, 'a later expiry with the same MAC');
  assert.equal(
    accepts(createAdminToken(token, NOW_MS + HOUR_MS)),
    false,
    'an admin token cannot issue another',
  );
  security.renewToken('second');
  assert.equal(accepts(token), false);
});

test('nodes in adjacent phases accept each other, and the new token is never sent while the old CA is trusted', async () => {
  const initial = await initialState();
  const rotation = await rotateFrom(initial);
  const phases = [initial, ...Object.values(PHASE).map((phase) => ({ ...rotation, phase }))].map(
    phaseCredentials,
  );
  for (const [index, caller] of phases.entries()) {
    for (const server of phases.slice(Math.max(0, index - 1), index + 2)) {
      assert.ok(server.trusted.includes(caller.signer.certificate), `phase ${index}`);
      assert.ok(server.tokens.includes(caller.tokens[0]!), `phase ${index}`);
    }
    assert.ok(caller.tokens[0] === initial.token || !caller.trusted.includes(initial.ca.certificate));
  }
  assert.deepEqual(phases.at(-1), {
    signer: rotation.ca,
    trusted: rotation.ca.certificate,
    tokens: [rotation.token],
  });
});

test('a node adopts only successors of its CA, and one of two competing rotations wins', async () => {
  const initial = await initialState();
  const first = await rotateFrom(initial);
  const second = await rotateFrom(first);
  assert.ok(supersedes(first, initial) && supersedes(second, initial) && supersedes(second, first));
  assert.ok(
    !supersedes(initial, first) && !supersedes(first, first) && !supersedes(await initialState(), first),
  );
  const fromRevokedKey = await rotateFrom(await rotateFrom(initial));
  for (const phase of [PHASE.revokeOldCa, PHASE.useNewToken, PHASE.complete])
    assert.equal(supersedes(fromRevokedKey, { ...first, phase }), false);
  const [a, b] = [await rotateFrom(initial, PHASE.trustNewCa), await rotateFrom(initial, PHASE.trustNewCa)];
  assert.notEqual(supersedes(a, b), supersedes(b, a));
  assert.ok(supersedes({ ...a, phase: PHASE.useNewCa }, b) && supersedes({ ...b, phase: PHASE.useNewCa }, a));
  assert.equal(supersedes(initial, a), false);
});

test('server and admin certificates pass strict verification, also against a retired CA', {
  skip: reasonMissing('openssl'),
}, async (t) => {
  const directory = temporaryDirectory(t);
  const initial = await initialState();
  const current = await rotateFrom(await rotateFrom(initial));
  writeFileSync(join(directory, 'chain'), crossCertificates(current.history).join(''));
  const verifies = (certificate: string, trusted: TrustState, ...flags: readonly string[]): boolean => {
    writeFileSync(join(directory, 'ca'), trusted.ca.certificate);
    const args = ['verify', '-x509_strict', '-CAfile', 'ca', '-untrusted', 'chain', ...flags];
    return spawnSync('openssl', args, { cwd: directory, input: certificate }).status === 0;
  };
  const names = ['db.example.com', '10.0.0.1', 'fd00::1'];
  const { certificate } = await issueServerCertificate(current.ca, 'db', names, NOW_MS);
  for (const trusted of [initial, current]) {
    assert.ok(verifies(certificate, trusted, '-purpose', 'sslserver', '-verify_hostname', 'db.example.com'));
    for (const address of names.slice(1)) assert.ok(verifies(certificate, trusted, '-verify_ip', address));
  }
  assert.ok(!verifies(certificate, current, '-verify_hostname', 'other.example.com'));
  assert.ok(!verifies(certificate, current, '-purpose', 'sslclient'));
  const admin = await issueAdminCertificate(current.ca, NOW_MS, NOW_MS + HOUR_MS);
  assert.ok(verifies(admin.certificate, current, '-purpose', 'sslclient'));
  assert.ok(!verifies(admin.certificate, current, '-purpose', 'sslserver'));
  assert.ok(!verifies(admin.certificate, current, '-attime', String(Math.ceil(NOW_MS / 1000) + 7200)));
});

test('--client-tls accepts an optional list of names', () => {
  assert.deepEqual(clientTlsSettings(undefined), {});
  assert.deepEqual(clientTlsSettings(true), { 'resp-tls-auto': true });
  assert.deepEqual(clientTlsSettings('*.example.com, ::1')['resp-tls-names'], ['*.example.com', '::1']);
  assert.throws(() => clientTlsSettings('db:9221'), /"db:9221" is not valid/);
});
