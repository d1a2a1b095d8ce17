/** The id of an attempt: `process.number`. If it may use several tables, their ids follow as `/table/table...`. */
export function formatTables(tableIds: ReadonlySet<number>): string {
  return tableIds.size > 1 ? ['', ...tableIds].join('/') : '';
}

export function tablesOfTxn(txnId: string): readonly number[] {
  return txnId.split('/').slice(1).map(Number);
}

export function spansTables(txnId: string): boolean {
  return txnId.includes('/');
}
