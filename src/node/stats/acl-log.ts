/**
 * The log of failed logins and denied commands, for ACL LOG and INFO. It keeps the newest `acllog-max-len`
 * entries. Entries contain user names and keys, but never passwords.
 */
import type { DeniedAccess, DeniedAccesses } from '../../commands/server/node-admin.js';

export interface AclLogSettings {
  readonly acllogMaxLen: number;
}

interface Entry extends DeniedAccess {
  readonly id: number;
  readonly firstAtMs: number;
  lastAtMs: number;
  count: number;
  client: string;
}

/**
 * A repeated denial within this time is counted in the existing entry, if that is among the newest
 * `GROUPING_ENTRIES_MAX`.
 */
const GROUPING_WINDOW_MS = 60_000;
const GROUPING_ENTRIES_MAX = 10;
const OBJECT_LENGTH_MAX = 1024;

export class AclLog implements DeniedAccesses {
  /** The entries, newest first. */
  private entries: Entry[] = [];
  private nextId = 0;
  private readonly counts = { auth: 0, command: 0, key: 0, channel: 0 };

  constructor(
    private readonly settings: AclLogSettings,
    private readonly wallMs: () => number,
  ) {}

  newest(count: number): readonly Entry[] {
    return this.entries.slice(0, Math.min(count, this.settings.acllogMaxLen));
  }

  reset(): void {
    this.entries = [];
  }

  add(denied: DeniedAccess): void {
    this.counts[denied.reason]++;
    const nowMs = this.wallMs();
    const object = denied.object.slice(0, OBJECT_LENGTH_MAX);
    const existing = this.entries.slice(0, GROUPING_ENTRIES_MAX).find((entry) => {
      const isSame =
        entry.reason === denied.reason && entry.context === denied.context && entry.object === object;
      return isSame && entry.user === denied.user && nowMs - entry.lastAtMs <= GROUPING_WINDOW_MS;
    });
    const entry = existing ?? {
      ...denied,
      object,
      id: this.nextId++,
      firstAtMs: nowMs,
      lastAtMs: nowMs,
      count: 0,
    };
    entry.count++;
    entry.lastAtMs = nowMs;
    entry.client = denied.client;
    const others = this.entries.filter((other) => other !== existing);
    this.entries = [entry, ...others].slice(0, this.settings.acllogMaxLen);
  }

  /** Denial counts since startup, for the Stats section of INFO. */
  get stats(): Readonly<Record<string, number>> {
    const { auth, command, key, channel } = this.counts;
    return {
      acl_access_denied_auth: auth,
      acl_access_denied_cmd: command,
      acl_access_denied_key: key,
      acl_access_denied_channel: channel,
    };
  }
}
