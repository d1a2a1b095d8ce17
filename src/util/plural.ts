/** English plurals for messages. */

/** Returns the count with its noun: `1 node`, `2 nodes`. Pass `pluralForm` if the plural is irregular. */
export function plural(count: number, singular: string, pluralForm = `${singular}s`): string {
  return `${count} ${count === 1 ? singular : pluralForm}`;
}
