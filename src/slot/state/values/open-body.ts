/**
 * Opens a body as its trees, to read or edit them, and makes a body of them again.
 *
 * `body()` is the very body that was opened if nothing was changed. One that has grown beyond what may be inline comes out paged.
 */
import { invariant } from '../../../util/assert.js';
import {
  type Body,
  type FieldTimes,
  type Generation,
  type InlineBody,
  isInlineSized,
  NO_PAIRS,
  type PagedBody,
  type SortedBody,
} from '../../model/value-body.js';
import type { EditableItems, EditableOrdered } from '../../model/value-handles.js';
import { allPages, EMPTY_ROOT, type TreeRoot } from '../../tree/tree.js';
import { EXPIRING_TREES, type ExpiringTrees, fieldTimes } from '../expiry/field-expiry.js';
import { InlineList, InlineOrdered } from './inline-collections.js';
import { InlineScores } from './inline-scores.js';
import {
  PagedItems,
  PagedOrdered,
  type PageHandle,
  type PageReader,
  PagesOfGeneration,
} from './paged-collections.js';

/** The trees of a body. The collection's kind decides which ones exist; using another one is a bug. */
export interface OpenBody {
  readonly members: EditableOrdered;
  readonly scores: EditableOrdered;
  readonly items: EditableItems;
  /** Trees of a hash whose fields have ever had an expiry. */
  readonly expiring: ExpiringTrees | undefined;
}

export interface EditedBody extends OpenBody {
  /** The body as it is now. `key` is the key that it belongs to. */
  body(key: Buffer): Body;
}

type InlineTree = InlineOrdered | InlineScores | InlineList;
type PagedTree = PagedOrdered | PagedItems;

export function openToRead(body: Body, isList: boolean, host: PageReader): OpenBody {
  return body.form === 'paged' ? openPaged(body, isList, host) : new OpenTrees(inlineTrees(body));
}

export function openToEdit(body: Body, isList: boolean, host: PageHandle): EditedBody {
  return body.form === 'paged'
    ? openPaged(body, isList, host)
    : new OpenInline(body, inlineTrees(body), host);
}

/** Opens a hash with the trees of its fields' expiries, even if they are empty. */
export function openWithExpiries(body: Body, host: PageHandle): EditedBody {
  if (body.form === 'paged') {
    const roots = body.roots.length > 1 ? body.roots : [...body.roots, EMPTY_ROOT, EMPTY_ROOT];
    return openPaged({ ...body, roots }, false, host);
  }
  const trees = inlineTrees(body);
  const more = trees.length > 1 ? [] : [new InlineOrdered(NO_PAIRS), new InlineOrdered(NO_PAIRS)];
  return new OpenInline(body, [...trees, ...more], host);
}

/** Copies a body's pages, with the same numbers, under a generation of their own. Pages never change, so both generations share their content. */
export function copyPaged(body: PagedBody, key: Buffer, host: PageHandle): PagedBody {
  const generation = host.newGeneration(key);
  const source = new PagesOfGeneration(host, body.generation, body.roots);
  for (const root of body.roots) {
    for (const [page, content] of allPages(source, root)) host.writePage({ generation, page }, content, 1);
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
    if (this.trees.length !== EXPIRING_TREES) return undefined;
    return { members: this.ordered(0), expiries: this.ordered(1), deaths: this.ordered(2) };
  }

  get items(): EditableItems {
    const [list] = this.trees;
    invariant(list instanceof InlineList || list instanceof PagedItems, 'not a list');
    return list;
  }

  private ordered(at: number): EditableOrdered {
    const tree = this.trees[at];
    invariant(
      tree !== undefined && !(tree instanceof InlineList || tree instanceof PagedItems),
      'no such tree',
    );
    return tree;
  }
}

class OpenInline extends OpenTrees<InlineTree> implements EditedBody {
  constructor(
    private readonly before: InlineBody,
    trees: readonly InlineTree[],
    private readonly host: PageHandle,
  ) {
    super(trees);
  }

  body(key: Buffer): Body {
    if (staysQuiet(this.before, this.trees)) return this.before;
    const times = this.expiring && fieldTimes(this.expiring);
    const trees = this.expiring !== undefined && times === undefined ? this.trees.slice(0, 1) : this.trees;
    const body = inlineBody(trees, times);
    if (isInlineSized(body, this.host.limits)) return body;
    return buildPaged(trees, times, this.host.newGeneration(key), this.host);
  }
}

class OpenPaged extends OpenTrees<PagedTree> implements EditedBody {
  constructor(
    private readonly before: PagedBody,
    private readonly pages: PagesOfGeneration,
    trees: readonly PagedTree[],
  ) {
    super(trees);
  }

  body(): Body {
    if (!this.pages.changed) return this.before;
    const times = this.expiring && fieldTimes(this.expiring);
    return { ...this.before, roots: this.trees.map(({ root }) => root), times };
  }
}

function openPaged(body: PagedBody, isList: boolean, host: PageReader): OpenPaged {
  const pages = new PagesOfGeneration(host, body.generation, body.roots);
  const { pageBytesTarget } = host.limits;
  const tree = (root: TreeRoot): PagedTree =>
    isList ? new PagedItems(pages, root, pageBytesTarget) : new PagedOrdered(pages, root, pageBytesTarget);
  return new OpenPaged(body, pages, body.roots.map(tree));
}

function buildPaged(
  trees: readonly InlineTree[],
  times: FieldTimes | undefined,
  generation: Generation,
  host: PageHandle,
): PagedBody {
  const pages = new PagesOfGeneration(host, generation, []);
  const { pageBytesTarget } = host.limits;
  const roots = trees.map((tree) => {
    const Paged = tree instanceof InlineList ? PagedItems : PagedOrdered;
    const built = new Paged(pages, EMPTY_ROOT, pageBytesTarget);
    built.build(tree.texts);
    return built.root;
  });
  return { form: 'paged', generation, roots, times };
}

/** Whether nothing was changed. */
function staysQuiet(before: InlineBody, [first, second]: readonly InlineTree[]): boolean {
  if (second instanceof InlineOrdered) {
    const expiries = before.form === 'expiring' ? before.expiries : NO_PAIRS;
    if (second.root !== expiries) return false;
  }
  return first!.root === (before.form === 'items' ? before.list : before.members);
}

function inlineTrees(body: InlineBody): readonly InlineTree[] {
  switch (body.form) {
    case 'pairs':
      return [new InlineOrdered(body.members)];
    case 'sorted':
      return sortedTrees(body);
    case 'expiring':
      return [body.members, body.expiries, body.deaths].map((pairs) => new InlineOrdered(pairs));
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
  times: FieldTimes | undefined,
): InlineBody {
  if (first instanceof InlineList) return { form: 'items', list: first.root };
  invariant(first instanceof InlineOrdered, 'no members');
  const members = first.root;
  if (second instanceof InlineOrdered && third instanceof InlineOrdered && times !== undefined) {
    return { form: 'expiring', members, expiries: second.root, deaths: third.root, times };
  }
  return second instanceof InlineScores
    ? { form: 'sorted', members, scores: second.root }
    : { form: 'pairs', members };
}
