/**
 * Sequential specifications for the linearizability checker: a register with read, write, compare-and-set and
 * delete, and a string with get, put and append.
 *
 * An action includes its recorded result. If the result is `undefined` (unknown), `step` returns the state
 * that the action produces if it takes effect. Models are pure and stateless. They do not cover TTLs or
 * collections, which have their own linear-time checkers.
 */

/** The object's value, or `null` if it is absent. States are compared with `===`. */
export type State = string | null;

export interface Model<Action> {
  readonly initial: State;
  /** Returns the next state, or undefined if the recorded result is impossible in `state`. */
  step(state: State, action: Action): State | undefined;
  /**
   * Returns true if the action, with this result, changes nothing in *any* state where it is legal. A write
   * of the current value is not pure, because it would change other states.
   */
  isPure(action: Action): boolean;
  /**
   * Returns a string that identifies the input. Two actions with an unknown outcome and the same input are
   * interchangeable.
   */
  inputOf(action: Action): string;
  /**
   * Returns true if every linearizable history of the action and `others` stays linearizable without the
   * action. Minimization may only drop such actions; otherwise the minimized history would prove nothing
   * about the original.
   */
  mayDrop(action: Action, others: readonly Action[]): boolean;
  /**
   * Returns a less constrained action that has the same effect and is legal wherever the given one is, or
   * undefined if there is none.
   */
  weaken(action: Action): Action | undefined;
  describe(action: Action): string;
}

export type RegisterAction =
  | { readonly kind: 'read'; readonly found: State | undefined }
  | { readonly kind: 'write'; readonly value: string }
  | {
      readonly kind: 'cas';
      readonly expected: string;
      readonly value: string;
      readonly swapped: boolean | undefined;
    }
  | { readonly kind: 'delete'; readonly removed: boolean | undefined };

export const registerModel: Model<RegisterAction> = {
  initial: null,
  step: stepRegister,
  isPure: (action) =>
    action.kind === 'read' ||
    (action.kind === 'cas' && action.swapped === false) ||
    (action.kind === 'delete' && action.removed === false),
  inputOf(action) {
    switch (action.kind) {
      case 'read':
      case 'delete':
        return action.kind;
      case 'write':
        return `write ${JSON.stringify(action.value)}`;
      case 'cas':
        return `cas ${JSON.stringify([action.expected, action.value])}`;
    }
  },
  mayDrop: mayDropFromRegister,
  weaken: (action) =>
    action.kind === 'delete' && action.removed !== undefined ? { ...action, removed: undefined } : undefined,
  describe(action) {
    const input = registerModel.inputOf(action);
    if (action.kind === 'read') return `${input} -> ${resultText(action.found)}`;
    if (action.kind === 'cas') return `${input} -> ${resultText(action.swapped)}`;
    if (action.kind === 'delete') return `${input} -> ${resultText(action.removed)}`;
    return input;
  },
};

function stepRegister(state: State, action: RegisterAction): State | undefined {
  switch (action.kind) {
    case 'read':
      return action.found === undefined || action.found === state ? state : undefined;
    case 'write':
      return action.value;
    case 'cas': {
      const swaps = state === action.expected;
      if (action.swapped !== undefined && action.swapped !== swaps) return undefined;
      return swaps ? action.value : state;
    }
    case 'delete':
      if (action.removed !== undefined && action.removed !== (state !== null)) return undefined;
      return null;
  }
}

/**
 * A blind write or delete may be dropped if no other action depends on the value that it leaves or on the
 * fact that the value changed. Any action that was legal right after it must also be legal right before it.
 */
function mayDropFromRegister(action: RegisterAction, others: readonly RegisterAction[]): boolean {
  if (registerModel.isPure(action)) return true;
  if (action.kind === 'cas' || (action.kind === 'delete' && action.removed)) return false;
  const left = action.kind === 'write' ? action.value : null;
  return others.every((other) => {
    if (other.kind === 'read') return other.found !== left;
    return other.kind === 'write' || (other.kind === 'delete' && other.removed === undefined);
  });
}

export type TextAction =
  | { readonly kind: 'get'; readonly found: string | undefined }
  | { readonly kind: 'put'; readonly value: string }
  | { readonly kind: 'append'; readonly value: string };

/** A string that starts empty. */
export const textModel: Model<TextAction> = {
  initial: '',
  step(state, action) {
    if (action.kind === 'put') return action.value;
    if (action.kind === 'append') return (state ?? '') + action.value;
    return action.found === undefined || action.found === state ? state : undefined;
  },
  isPure: (action) => action.kind === 'get',
  inputOf: (action) => (action.kind === 'get' ? 'get' : `${action.kind} ${JSON.stringify(action.value)}`),
  mayDrop: (action) => action.kind === 'get',
  weaken: () => undefined,
  describe: (action) =>
    action.kind === 'get' ? `get -> ${resultText(action.found)}` : textModel.inputOf(action),
};

function resultText(result: string | boolean | null | undefined): string {
  if (result === undefined) return '?';
  return result === null ? 'nil' : JSON.stringify(result);
}
