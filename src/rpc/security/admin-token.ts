/**
 * Admin tokens: bearer tokens that are accepted in place of the cluster token until they expire. A
 * workstation therefore never needs the cluster token itself.
 *
 * A token is `a1_<expiry in Unix seconds>_<MAC>`. The MAC is keyed with the cluster token, so no process has
 * to store admin tokens, and replacing the cluster token revokes all of them.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';

export function createAdminToken(clusterToken: string, untilMs: number): string {
  const expiry = String(Math.floor(untilMs / 1000));
  return `a1_${expiry}_${computeMac(expiry, clusterToken).toString('hex')}`;
}

export function isValidAdminToken(text: string, clusterTokens: readonly string[], nowMs: number): boolean {
  const [, expiry, mac] = /^a1_(\d{1,12})_([\da-f]{64})$/.exec(text) ?? [];
  if (expiry === undefined || mac === undefined || nowMs >= Number(expiry) * 1000) return false;
  return clusterTokens.some((token) => timingSafeEqual(Buffer.from(mac, 'hex'), computeMac(expiry, token)));
}

function computeMac(expiry: string, clusterToken: string): Buffer {
  return createHmac('sha256', clusterToken).update(`talus admin token ${expiry}`).digest();
}
