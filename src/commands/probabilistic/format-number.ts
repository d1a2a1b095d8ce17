/** Formats a number with at most six significant digits, like C's `%g`. */
export function formatSixDigits(value: number): string {
  const [digits, power] = value.toExponential(5).split('e') as [string, string];
  const exponent = Number(power);
  const trimZeros = (text: string): string => (text.includes('.') ? text.replace(/\.?0+$/, '') : text);
  if (exponent >= -4 && exponent < 6) return trimZeros(value.toFixed(5 - exponent));
  const sign = exponent < 0 ? '-' : '+';
  return `${trimZeros(digits)}e${sign}${String(Math.abs(exponent)).padStart(2, '0')}`;
}
