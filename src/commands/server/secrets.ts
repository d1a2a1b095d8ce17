/**
 * A command as others may see it: passwords are left out wherever it is kept or shown (SLOWLOG, MONITOR).
 */
import { isWord } from '../core/arguments.js';
import type { Args } from '../core/command-spec.js';

const REDACTED = Buffer.from('(redacted)');

/** Settings of Redis that are secrets: none of them can be set here, and people type them all the same. */
const SECRET_SETTINGS = ['requirepass', 'masterauth', 'masteruser', 'tls-key-file-pass'] as const;

/** `name`: of the command's row. The argv itself where nothing has to be hidden. */
export function withoutSecrets(name: string, argv: Args): Args {
  switch (name) {
    case 'auth':
      return redacted(argv, (at) => at > 0);
    case 'acl|setuser':
    case 'acl|getuser':
    case 'acl|deluser':
      return redacted(argv, (at) => at > 1);
    case 'hello':
      return redacted(
        argv,
        (at) => isWord(argv[at - 1]!, 'auth') || (at > 2 && isWord(argv[at - 2]!, 'auth')),
      );
    case 'config|set':
      return redacted(
        argv,
        (at) => at > 2 && at % 2 === 1 && SECRET_SETTINGS.some((secret) => isWord(argv[at - 1]!, secret)),
      );
    default:
      return argv;
  }
}

function redacted(argv: Args, isSecret: (at: number) => boolean): Args {
  return argv.map((word, at) => (at > 0 && isSecret(at) ? REDACTED : word));
}
