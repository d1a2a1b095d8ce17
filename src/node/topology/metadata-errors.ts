/**
 * The errors of commands that change the cluster's metadata through the placement manager. As for writes,
 * `ERR` means that nothing was changed, and `UNCERTAIN` that the change may be in effect.
 */
import { UnknownOutcome } from '../../cluster/topology.js';
import { CommandError } from '../../commands/core/command-spec.js';

export function throwRequestFailure(cause: Error): never {
  throw new CommandError(
    cause instanceof UnknownOutcome
      ? `UNCERTAIN the placement manager may or may not have made the change: ${cause.message}`
      : `ERR placement manager request failed: ${cause.message}`,
  );
}

export function notYetReceived(subject: string): CommandError {
  return new CommandError(
    `UNCERTAIN the ${subject} was changed, but this node has not received the update yet`,
  );
}
