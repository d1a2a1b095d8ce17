/**
 * Opens the body of a collection as trees for reading or editing, and converts the edited trees back into a
 * body. This lets the code above it treat small and large collections alike.
 *
 * A *body* (`slot/model/value-body.ts`) is the immutable value that is stored with a key. A small one is
 * *inline* and holds its elements in arrays. A large one is *paged* and holds the roots of B+trees, whose
 * pages are stored under an id called the *generation*. A list has one tree (`items`), and so do a set and a
 * hash (`members`). A sorted set adds `scores`, and a hash with expiring fields adds two trees of expiry
 * times.
 *
 * If nothing changed, `body()` returns the same object that was opened. An inline body that has outgrown the
 * inline limits is converted to a paged body.
 */
import { invariant } from '../../../util/assert.js';
import {
  type Body,
  EMPTY_PAIRS,
  type FieldExpirySummary,
  fitsInline,
  type Generation,
  type InlineBody,
  type PagedBody,
  type SortedBody,
} from '../../model/value-body.js';
import type { EditableItems, EditableOrdered } from '../../model/value-handles.js';
import { allPages, EMPTY_ROOT, type TreeRoot } from '../../tree/tree.js';
import { EXPIRING_TREE_COUNT, type ExpiringTrees, summarizeFieldExpiry } from '../expiry/field-expiry.js';
import { InlineList, InlineOrdered } from './inline-collections.js';
import { InlineScores } from './inline-scores.js';
import {
  GenerationPages,
  PagedItems,
  PagedOrdered,
  type PageReader,
  type PageWriter,
} from './paged-collections.js';

/** The trees of a body. The collection's type determines which ones exist; accessing any other is a bug. */
export interface OpenBody {
  readonly members: EditableOrdered;
  readonly scores: EditableOrdered;
  readonly items: EditableItems;
  /** Set for a hash whose fields have ever had an expiry. */
  readonly expiring: ExpiringTrees | undefined;
}

export interface EditedBody extends OpenBody {
  /** Returns the current body. `key` is the key that it belongs to. */
  body(key: Buffer): Body;
}

type InlineTree = InlineOrdered | InlineScores | InlineList;
type PagedTree = PagedOrdered | PagedItems;

export function openToRead(body: Body, isList: boolean, deps: PageReader): OpenBody {
  return body.form === 'paged' ? openPaged(body, isList, deps) : new OpenTrees(inlineTrees(body));
}

export function openToEdit(body: Body, isList: boolean, deps: PageWriter): EditedBody {
  return body.form === 'paged'
    ? openPaged(body, isList, deps)
    : new OpenInline(body, inlineTrees(body), deps);
}

/** Opens a hash together with its field expiry trees, even if they are empty. */
export function openWithExpiries(body: Body, deps: PageWriter): EditedBody {
  if (body.form === 'paged') {
    const roots = body.roots.length > 1 ? body.roots : [...body.roots, EMPTY_ROOT, EMPTY_ROOT];
    return openPaged({ ...body, roots }, false, deps);
  }
  const trees = inlineTrees(body);
  const expiryTrees =
    trees.length > 1 ? [] : [new InlineOrdered(EMPTY_PAIRS), new InlineOrdered(EMPTY_PAIRS)];
  return new OpenInline(body, [...trees, ...expiryTrees], deps);
}

/**
 * Copies a body's pages to a new generation, keeping their page numbers. Pages are immutable, so both
 * generations share the contents in memory.
 */
export function copyPaged(body: PagedBody, key: Buffer, deps: PageWriter): PagedBody {
  const generation = deps.newGeneration(key);
  const source = new GenerationPages(deps, body.generation, body.roots);
  for (const root of body.roots) {
    for (const [page, content] of allPages(source, root)) deps.writePage({ generation, page }, content, 1);
  }
  return { ...body, generation };
}

class OpenTrees<Tree extends InlineTree | PagedTree> implements OpenBody {
  constructor(readonly trees: readonly Tree[]) {}

  get members(): EditableOrdered {
    return this.ordered(0);
  }

  get scores(): EditableOrdered {
    return this.ordered(1);
  }

  get expiring(): ExpiringTrees | undefined {
    if (this.trees.length !== EXPIRING_TREE_COUNT) return undefined;
    return { members: this.ordered(0), expiries: this.ordered(1), byExpiry: this.ordered(2) };
  }

  get items(): EditableItems {
    const [list] = this.trees;
    invariant(list instanceof InlineList || list instanceof PagedItems, 'value body is not a list');
    return list;
  }

  private ordered(at: number): EditableOrdered {
    const tree = this.trees[at];
    invariant(
      tree !== undefined && !(tree instanceof InlineList || tree instanceof PagedItems),
      'value body does not have the requested tree',
    );
    return tree;
  }
}

class OpenInline extends OpenTrees<InlineTree> implements EditedBody {
  constructor(
    private readonly original: InlineBody,
    trees: readonly InlineTree[],
    private readonly deps: PageWriter,
  ) {
    super(trees);
  }

  body(key: Buffer): Body {
    if (isUnchanged(this.original, this.trees)) return this.original;
    const fieldExpiry = this.expiring && summarizeFieldExpiry(this.expiring);
    const trees =
      this.expiring !== undefined && fieldExpiry === undefined ? this.trees.slice(0, 1) : this.trees;
    const body = inlineBody(trees, fieldExpiry);
    if (fitsInline(body, this.deps.limits)) return body;
    return buildPaged(trees, fieldExpiry, this.deps.newGeneration(key), this.deps);
  }
}

class OpenPaged extends OpenTrees<PagedTree> implements EditedBody {
  constructor(
    private readonly original: PagedBody,
    private readonly pages: GenerationPages,
    trees: readonly PagedTree[],
  ) {
    super(trees);
  }

  body(): Body {
    if (!this.pages.changed) return this.original;
    const fieldExpiry = this.expiring && summarizeFieldExpiry(this.expiring);
    const { original } = this;
    const roots = this.trees.map(({ root }) => root);
    if (original.bytes === undefined) return { ...original, roots, fieldExpiry };
    return {
      ...original,
      roots,
      fieldExpiry,
      bytes: this.pages.sizeAfter(original.bytes, roots),
    };
  }
}

function openPaged(body: PagedBody, isList: boolean, deps: PageReader & Partial<PageWriter>): OpenPaged {
  const pages = new GenerationPages(
    deps,
    body.generation,
    body.roots,
    body.bytes !== undefined && deps.measuresTrims,
  );
  const { pageBytesTarget } = deps.limits;
  const tree = (root: TreeRoot): PagedTree =>
    isList ? new PagedItems(pages, root, pageBytesTarget) : new PagedOrdered(pages, root, pageBytesTarget);
  return new OpenPaged(body, pages, body.roots.map(tree));
}

function buildPaged(
  trees: readonly InlineTree[],
  fieldExpiry: FieldExpirySummary | undefined,
  generation: Generation,
  deps: PageWriter,
): PagedBody {
  const pages = new GenerationPages(deps, generation, []);
  const { pageBytesTarget } = deps.limits;
  const roots = trees.map((tree) => {
    const Paged = tree instanceof InlineList ? PagedItems : PagedOrdered;
    const built = new Paged(pages, EMPTY_ROOT, pageBytesTarget);
    built.build(tree.texts);
    return built.root;
  });
  const size = deps.recordsSizes && { bytes: pages.sizeAfter(0, roots) };
  return { form: 'paged', generation, roots, fieldExpiry, ...size };
}

/**
 * Returns true if none of the trees has changed. The third tree of a hash changes only with the second, and
 * the score tree of a sorted set only with its members, so neither is compared.
 */
function isUnchanged(original: InlineBody, [first, second]: readonly InlineTree[]): boolean {
  if (second instanceof InlineOrdered) {
    const expiries = original.form === 'expiring' ? original.expiries : EMPTY_PAIRS;
    if (second.root !== expiries) return false;
  }
  return first!.root === (original.form === 'items' ? original.list : original.members);
}

function inlineTrees(body: InlineBody): readonly InlineTree[] {
  switch (body.form) {
    case 'pairs':
      return [new InlineOrdered(body.members)];
    case 'sorted':
      return sortedTrees(body);
    case 'expiring':
      return [body.members, body.expiries, body.byExpiry].map((pairs) => new InlineOrdered(pairs));
    case 'items':
      return [new InlineList(body.list)];
  }
}

function sortedTrees(body: SortedBody): readonly InlineTree[] {
  const members = new InlineOrdered(body.members);
  return [members, new InlineScores(body, members)];
}

function inlineBody(
  [first, second, third]: readonly InlineTree[],
  fieldExpiry: FieldExpirySummary | undefined,
): InlineBody {
  if (first instanceof InlineList) return { form: 'items', list: first.root };
  invariant(first instanceof InlineOrdered, 'value body has no member tree');
  const members = first.root;
  if (second instanceof InlineOrdered && third instanceof InlineOrdered && fieldExpiry !== undefined) {
    return { form: 'expiring', members, expiries: second.root, byExpiry: third.root, fieldExpiry };
  }
  return second instanceof InlineScores
    ? { form: 'sorted', members, scores: second.root }
    : { form: 'pairs', members };
}
