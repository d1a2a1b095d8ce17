/** Wraps Node's `parseArgs` so that `--help` lists the options with their defaults. */
import { type ParseArgsConfig, parseArgs as parse } from 'node:util';

export function parseArgs<Config extends ParseArgsConfig>(config: Config): ReturnType<typeof parse<Config>> {
  const { args = [], options = {} } = config;
  if (args.includes('--help')) {
    for (const [name, { type, default: fallback }] of Object.entries(options))
      console.log(`--${name}${type === 'boolean' ? '' : ` ${fallback ?? '...'}`}`);
    process.exit(0);
  }
  return parse(config);
}

export function isUsageError(error: unknown): error is Error {
  return error instanceof TypeError && 'code' in error && /^ERR_PARSE_ARGS_/.test(String(error.code));
}

/** Creates a usage error for an option whose value is not valid. */
export function invalidOption(name: string, value: string, expected: string): Error {
  const error = new TypeError(`--${name} ${value}: expected ${expected}`);
  return Object.assign(error, { code: 'ERR_PARSE_ARGS_INVALID_OPTION_VALUE' });
}

const UNITS: Readonly<Record<string, number>> = {
  ...{ '': 1, kb: 1e3, mb: 1e6, gb: 1e9, tb: 1e12 },
  ...{ kib: 2 ** 10, mib: 2 ** 20, gib: 2 ** 30, tib: 2 ** 40 },
};

/** Converts the values of string options. Each method throws a usage error if the value is not valid. */
export class OptionValues<Name extends string> {
  constructor(private readonly values: { readonly [name in Name]?: string | undefined }) {}

  /** Parses a size such as `4096`, `256MiB` or `1.5GB`. */
  bytes(name: Name): number {
    const [, amount, unit = ''] = /^([\d.]+) ?([kmgt]i?b)?$/i.exec(this.text(name)) ?? [];
    const bytes = Math.round(Number(amount) * UNITS[unit.toLowerCase()]!);
    if (!(bytes > 0)) throw invalidOption(name, this.text(name), 'a size, such as 256MiB or 3GB');
    return bytes;
  }

  number(name: Name, min = 0): number {
    const value = Number.parseFloat(this.text(name));
    if (!(value >= min) || value !== Number(this.text(name)))
      throw invalidOption(name, this.text(name), `a number of at least ${min}`);
    return value;
  }

  count(name: Name): number {
    if (!/^[1-9]\d*$/.test(this.text(name))) throw invalidOption(name, this.text(name), 'a positive integer');
    return Number(this.text(name));
  }

  choice<Choice extends string>(name: Name, choices: readonly Choice[]): Choice {
    const chosen = choices.find((choice) => choice === this.text(name));
    if (chosen === undefined) throw invalidOption(name, this.text(name), `one of ${choices.join(', ')}`);
    return chosen;
  }

  /** Parses a comma-separated list, and returns its items in the order of `choices`. */
  optionalBytes(name: Name): number | undefined {
    return this.values[name] === undefined ? undefined : this.bytes(name);
  }

  list<Choice extends string>(name: Name, choices: readonly Choice[]): Choice[] {
    const items = new Set(this.text(name).split(',').filter(Boolean));
    const chosen = choices.filter((choice) => items.has(choice));
    if (chosen.length < items.size)
      throw invalidOption(name, this.text(name), `some of ${choices.join(', ')}`);
    return chosen;
  }

  private text(name: Name): string {
    return this.values[name] ?? '';
  }
}
