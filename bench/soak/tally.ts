/** Counts problems of one kind, and keeps the first few as evidence. */
const EXAMPLES_MAX = 10;
/** More are logged than kept, so that one early burst does not hide later problems. */
const LOGGED_MAX = 1000;
const EXAMPLE_LENGTH_MAX = 400;

export class Tally {
  count = 0;
  private readonly examples: string[] = [];

  constructor(private readonly log: (text: string) => void = () => {}) {}

  add(text: string): void {
    if (++this.count > LOGGED_MAX) return;
    const example = text.slice(0, EXAMPLE_LENGTH_MAX);
    if (this.count <= EXAMPLES_MAX) this.examples.push(example);
    this.log(example);
  }

  toString(): string {
    return [this.count, ...this.examples].join('\n          ');
  }
}
