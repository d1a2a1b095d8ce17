/**
 * Keys and values that a careless page would execute, garble or hide. They are written with an ordinary
 * client.
 */
import { Redis } from 'ioredis';

export const SCRIPT_KEY = `<img src=x onerror="document.title='broken'">`;
const SCRIPT_VALUE = `<script>document.title='broken'</script> "quoted" & 'so'`;
export const BYTES_KEY = 'all-bytes';

/** The values as the page displays them. */
export const DISPLAYED = {
  value: SCRIPT_VALUE,
  /** Non-text bytes are shown as hex escapes. */
  bytes: '\\x00\\x01\\x02',
  lastBytes: '\\xfd\\xfe\\xff',
};

export async function writeUnsafeKeys(port: number): Promise<void> {
  const client = new Redis(port, '127.0.0.1');
  try {
    await client.set(SCRIPT_KEY, SCRIPT_VALUE);
    await client.hset('profile', '<b>name</b>', 'Zoë \u202egnp.exe');
    await client.set(BYTES_KEY, Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)));
  } finally {
    client.disconnect();
  }
}
