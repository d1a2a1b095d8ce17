/**
 * Implements `talus user drop`. Clients manage users with ACL SETUSER, and this command lets an operator
 * regain access after being locked out by an ACL change.
 */
import type { Command } from 'commander';
import { addClientOptions, withAdminClient } from '../common/admin-client.js';

export function registerUser(program: Command): void {
  const user = program.command('user').description('manage users created with ACL SETUSER');
  const description = "delete a user; for 'default', reset the default user's permissions instead";
  addClientOptions(user.command('drop <name>').description(description)).action(drop);
}

async function drop(name: string, options: Readonly<Record<string, unknown>>): Promise<void> {
  await withAdminClient(options, (client) => client.dropUser(name));
  process.stdout.write(`user ${name} dropped\n`);
}
