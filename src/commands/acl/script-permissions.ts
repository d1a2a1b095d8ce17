/** Scripts of users that have limits: what they call is decided where they run, by the rights that came with the call. */
import { error, type Reply } from '../../resp/reply.js';
import type { ScriptUser } from '../../slot/model/txn.js';
import type { Catalogue } from '../core/command-registry.js';
import type { Args } from '../core/command-spec.js';
import type { ScriptEngine } from '../scripts/script-engine.js';
import { Permissions } from './permissions.js';
import { rightsText, type User, userOf } from './user.js';

/** Users' rights that were worked out. */
const KNOWN_MAX = 1000;

export function scriptUser(name: string, user: User): ScriptUser {
  return { name, rights: rightsText(user) };
}

const known = new Map<string, Permissions>();

/** What runs scripts, with no more rights than the user of the call has. */
export function scriptsAs(user: ScriptUser, scripts: ScriptEngine, catalogue: Catalogue): ScriptEngine {
  const permissions = permissionsOf(user, catalogue);
  const refuses = (called: Args): Reply | undefined => {
    const denial = permissions.denialOf({ row: catalogue.find(called)!, argv: called });
    return denial && error(`ERR ACL failure in script: ${denial.text.slice(denial.text.indexOf(' ') + 1)}`);
  };
  return {
    version: scripts.version,
    check: (text) => scripts.check(text),
    digest: (text) => scripts.digest(text),
    library: (code) => scripts.library(code),
    run: (text, input, place) => scripts.run(text, input, { ...place, refuses }),
    call: (code, name, input, place) => scripts.call(code, name, input, { ...place, refuses }),
  };
}

function permissionsOf({ name, rights }: ScriptUser, catalogue: Catalogue): Permissions {
  const key = `${name} ${rights}`;
  let permissions = known.get(key);
  if (permissions === undefined) {
    if (known.size >= KNOWN_MAX) known.clear();
    permissions = new Permissions(name, userOf({ name, rules: rights }), catalogue);
    known.set(key, permissions);
  }
  return permissions;
}
