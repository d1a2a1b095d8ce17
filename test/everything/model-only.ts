/** Plays the workload's rounds on the model alone, for the tests of the generator and of the model. */
import { seededRandom } from '../../src/runtime/random.js';
import { Model } from './model.js';
import type { Operation } from './operations.js';
import type { Plan } from './plan.js';
import { DATABASES, RoundGenerator } from './rounds.js';

export function playOnModel(plan: Plan): {
  readonly model: Model;
  readonly operations: readonly Operation[];
} {
  const generator = new RoundGenerator(plan, seededRandom(plan.seed));
  const model = new Model(Date.now());
  const tables = [...DATABASES, 'named'];
  for (const table of tables) model.addEmptyTable(table);
  const operations: Operation[] = [];
  for (let at = 0; at < plan.rounds; at++) {
    const context = { model, tables, table: at % 2 === 0 ? 'default' : 'named' };
    for (const operation of (at % 20 === 0 ? generator.redefining(context) : generator.mixed(context)).flat(
      2,
    )) {
      model.run({ number: 1, isRestricted: false }, operation);
      operations.push(operation);
    }
  }
  return { model, operations };
}
