/**
 * The id of an attempt: `process.number`. If it uses several tables, their ids follow as `/table/table...`. Parts name only
 * groups, so the id is what tells recovery that a group has disappeared with its table.
 */
export function formatTables(tableIds: ReadonlySet<number>): string {
  return tableIds.size > 1 ? ['', ...tableIds].join('/') : '';
}

export function tablesOfTxn(txnId: string): readonly number[] {
  return txnId.split('/').slice(1).map(Number);
}

export function spansTables(txnId: string): boolean {
  return txnId.includes('/');
}
