/**
 * Enforces ACL rules inside scripts. The permissions of a restricted user are sent along with the script
 * call, and each command that the script calls is checked on the replica that runs it.
 */
import { error, type Reply } from '../../resp/reply.js';
import type { ScriptUser } from '../../slot/model/txn.js';
import type { CommandRegistry } from '../core/command-registry.js';
import type { Args } from '../core/command-spec.js';
import type { ScriptEngine } from '../scripts/script-engine.js';
import { Permissions } from './permissions.js';
import { formatSelectors, parseUser, type User } from './user.js';

/** Maximum number of compiled permission sets in the cache. */
const CACHE_SIZE_MAX = 1000;

export function toScriptUser(name: string, user: User): ScriptUser {
  return { name, permissions: formatSelectors(user) };
}

const permissionsCache = new Map<string, Permissions>();

/** Wraps a script engine so that scripts run with the permissions of the calling user. */
export function restrictScripts(
  user: ScriptUser,
  scripts: ScriptEngine,
  registry: CommandRegistry,
): ScriptEngine {
  const permissions = getPermissions(user, registry);
  const checkPermission = (argv: Args): Reply | undefined => {
    const denial = permissions.check({ spec: registry.find(argv)!, argv });
    return denial && error(`ERR ACL failure in script: ${denial.text.slice(denial.text.indexOf(' ') + 1)}`);
  };
  return {
    version: scripts.version,
    check: (text) => scripts.check(text),
    digest: (text) => scripts.digest(text),
    library: (code) => scripts.library(code),
    run: (script, input, scope) => scripts.run(script, input, { ...scope, checkPermission }),
    runSuspendable: (script, input, scope, suspension) =>
      scripts.runSuspendable(script, input, { ...scope, checkPermission }, suspension),
  };
}

function getPermissions({ name, permissions }: ScriptUser, registry: CommandRegistry): Permissions {
  const key = `${name} ${permissions}`;
  let compiled = permissionsCache.get(key);
  if (compiled === undefined) {
    if (permissionsCache.size >= CACHE_SIZE_MAX) permissionsCache.clear();
    compiled = new Permissions(name, parseUser({ name, rules: permissions }), registry);
    permissionsCache.set(key, compiled);
  }
  return compiled;
}
