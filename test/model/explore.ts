/** A breadth-first checker for explicit-state models whose states are JSON values. */

export type Step<State> = readonly [label: string, change: (state: State) => void];

export interface Model<State> {
  readonly initial: State;
  steps(state: State): Iterable<Step<State>>;
  findViolation(state: State): string | undefined;
  outcomesOf(state: State): Iterable<string>;
}

export interface Result {
  readonly states: number;
  /** The outcomes that were reached, which shows that the model is not vacuous. */
  readonly outcomes: ReadonlySet<string>;
  /** A shortest sequence of steps that violates an invariant, followed by the violation. */
  readonly counterexample: readonly string[] | undefined;
}

export function explore<State>(model: Model<State>): Result {
  // A map iterates in insertion order, so it also serves as the queue.
  const origins = new Map<string, readonly [previous: string, label: string] | undefined>([
    [JSON.stringify(model.initial), undefined],
  ]);
  const outcomes = new Set<string>();
  for (const key of origins.keys()) {
    const state: State = JSON.parse(key);
    for (const outcome of model.outcomesOf(state)) outcomes.add(outcome);
    const violation = model.findViolation(state);
    if (violation !== undefined) {
      const counterexample = [violation];
      for (let origin = origins.get(key); origin !== undefined; origin = origins.get(origin[0]))
        counterexample.unshift(origin[1]);
      return { states: origins.size, outcomes, counterexample };
    }
    for (const [label, change] of model.steps(state)) {
      const next: State = JSON.parse(key);
      change(next);
      const nextKey = JSON.stringify(next);
      if (!origins.has(nextKey)) origins.set(nextKey, [key, label]);
    }
  }
  return { states: origins.size, outcomes, counterexample: undefined };
}
