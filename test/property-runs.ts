/**
 * Returns the number of runs for a property test: TALUS_PROPERTY_RUNS if it is set, or else the test's own
 * default. The long tests (properties.long.ts in `slot` and `storage`) run the same properties ten thousand
 * times.
 */
export function runs(short: number): number {
  return Number(process.env.TALUS_PROPERTY_RUNS ?? short);
}
