/**
 * Redacts passwords from a command's arguments before they are stored or shown to other clients (SLOWLOG,
 * MONITOR).
 */
import { isKeyword } from '../core/arguments.js';
import type { Args } from '../core/command-spec.js';

const REDACTED = Buffer.from('(redacted)');

/** Redis settings that hold secrets. Talus supports none of them, but users may still try to set them. */
const SECRET_SETTINGS = ['requirepass', 'masterauth', 'masteruser', 'tls-key-file-pass'] as const;

/**
 * Returns the arguments with secrets redacted, or `argv` itself if the command has none. `name` is the name
 * in the command's spec.
 */
export function redactSecrets(name: string, argv: Args): Args {
  switch (name) {
    case 'auth':
      return redactArgs(argv, (at) => at > 0);
    case 'acl|setuser':
    case 'acl|getuser':
    case 'acl|deluser':
      return redactArgs(argv, (at) => at > 1);
    case 'hello':
      return redactArgs(
        argv,
        (at) => isKeyword(argv[at - 1]!, 'auth') || (at > 2 && isKeyword(argv[at - 2]!, 'auth')),
      );
    case 'config|set':
      return redactArgs(
        argv,
        (at) => at > 2 && at % 2 === 1 && SECRET_SETTINGS.some((secret) => isKeyword(argv[at - 1]!, secret)),
      );
    default:
      return argv;
  }
}

function redactArgs(argv: Args, isSecret: (at: number) => boolean): Args {
  return argv.map((arg, at) => (at > 0 && isSecret(at) ? REDACTED : arg));
}
