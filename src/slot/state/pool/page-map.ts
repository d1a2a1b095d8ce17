/** A map with pages as keys. It is much cheaper than building and hashing a string for each page. */
import type { PageId } from './page-pool.js';

export class PageMap<Value> {
  size = 0;
  /** The numbers of sparse pages are reduced to signed integers, which V8 does not allocate. */
  private readonly generations = new Map<string, Map<number, Value>>();

  get({ generation, page }: PageId): Value | undefined {
    return this.generations.get(generation.name)?.get(page | 0);
  }

  set({ generation, page }: PageId, value: Value): void {
    const pages = this.generations.get(generation.name) ?? new Map<number, Value>();
    const { size } = pages;
    if (size === 0) this.generations.set(generation.name, pages);
    this.size += pages.set(page | 0, value).size - size;
  }

  delete({ generation, page }: PageId): void {
    const pages = this.generations.get(generation.name);
    if (pages?.delete(page | 0)) this.size--;
    if (pages?.size === 0) this.generations.delete(generation.name);
  }

  deleteGeneration({ name }: PageId['generation']): void {
    this.size -= this.generations.get(name)?.size ?? 0;
    this.generations.delete(name);
  }
}
