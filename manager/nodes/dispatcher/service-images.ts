import type { ServiceImage } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { imageKeys, retainedImageKeys } from '../../store/image-keys.ts';
import type { ChangeBatch, ReadView } from '../../store/types.ts';
import { copiesPulled, copyFactsOf, planImage } from './image-copies.ts';
import { encodeMessage } from './wire.ts';

/** Maximum number of changes in the log. A session that is further behind receives the complete list. */
const MAX_LOG_ENTRIES = 2_048;
const IMAGES_PER_MESSAGE = 1_000;

/**
 * Derives the list of images that services and releases need from the store, and encodes its changes for the sessions. The cost of a
 * commit is proportional to the images that it affects, and sessions at the same position share the encoded messages.
 */
export class ServiceImageFeed {
  readonly #view: ReadView;
  readonly #images = new Map<string, ServiceImage>();
  /** The images that lack copies. Any node that becomes available can affect them. */
  readonly #lackingCopies = new Set<string>();
  /** The keys of the most recent changes. The last entry has the position `#position`. */
  readonly #log: string[] = [];
  #position = 0;
  #copiesPulled: boolean;
  readonly #encoded = new Map<number | undefined, readonly Uint8Array[]>();

  constructor(view: ReadView) {
    this.#view = view;
    this.#copiesPulled = copiesPulled(view);
    const keys = [
      ...[...view.all('service')].flatMap(imageKeys),
      ...[...view.all('releaseSpec')].flatMap(retainedImageKeys),
    ];
    for (const key of new Set(keys)) this.#refresh(key);
  }

  /** Must be called for every commit, while the view is at that commit's index. Reports whether the list changed. */
  committed({ changes }: ChangeBatch): boolean {
    const keys: string[][] = [];
    let haveNodesChanged = false;
    for (const { table, action, object, previous } of changes) {
      if (table === 'service') {
        keys.push(imageKeys(object), previous === undefined ? [] : imageKeys(previous));
      } else if (table === 'releaseSpec') {
        keys.push(retainedImageKeys(object));
      } else if (table === 'node') {
        const after = action === 'remove' ? undefined : object;
        const [was, is] = [imagesOfNode(previous), imagesOfNode(after)];
        const isSame = sameValue(copyFactsOf(previous), copyFactsOf(after));
        keys.push(
          [...was.keys(), ...is.keys()].filter((key) => !isSame || was.get(key) !== is.get(key)),
        );
        haveNodesChanged ||= !isSame;
      }
    }
    if (haveNodesChanged) keys.push([...this.#lackingCopies]);
    if (
      changes.some(({ table }) => table === 'node') &&
      this.#copiesPulled !== copiesPulled(this.#view)
    ) {
      this.#copiesPulled = !this.#copiesPulled;
      keys.push([...this.#images.keys()]);
    }
    const before = this.#position;
    for (const key of new Set(keys.flat())) this.#refresh(key);
    return this.#position !== before;
  }

  /** Returns a function that yields one session's next encoded message, or undefined if its agent is up to date. */
  reader(): () => Uint8Array | undefined {
    let position: number | undefined;
    let unsent: Uint8Array[] = [];
    return () => {
      if (unsent.length === 0 && position !== this.#position) {
        unsent = [...this.#since(position)];
        position = this.#position;
      }
      return unsent.shift();
    };
  }

  #refresh(key: string): void {
    const { image, lacksCopies = false } = planImage(this.#view, key) ?? {};
    if (lacksCopies) this.#lackingCopies.add(key);
    else this.#lackingCopies.delete(key);
    if (sameValue(image, this.#images.get(key))) return;
    if (image === undefined) this.#images.delete(key);
    else this.#images.set(key, image);
    this.#position += 1;
    if (this.#log.push(key) > MAX_LOG_ENTRIES) this.#log.splice(0, MAX_LOG_ENTRIES / 2);
    this.#encoded.clear();
  }

  #since(position: number | undefined): readonly Uint8Array[] {
    const behind = this.#position - (position ?? Number.NEGATIVE_INFINITY);
    const complete = behind > this.#log.length;
    const cacheKey = complete ? undefined : position;
    const known = this.#encoded.get(cacheKey);
    if (known !== undefined) return known;
    const keys = [...(complete ? this.#images.keys() : new Set(this.#log.slice(-behind)))];
    const messages: Uint8Array[] = [];
    do {
      const part = keys.splice(0, IMAGES_PER_MESSAGE);
      const changed = part.flatMap((key) => this.#images.get(key) ?? []);
      const removed = part.filter((key) => !this.#images.has(key));
      const value = { complete, changed, removed, more: keys.length > 0 };
      messages.push(encodeMessage({ $case: 'images', value }));
    } while (keys.length > 0);
    this.#encoded.set(cacheKey, messages);
    return messages;
  }
}

/** Maps each key in a node's report to the names of the lists that have it. */
function imagesOfNode(node: Node | undefined): ReadonlyMap<string, string> {
  const lists = new Map<string, string>();
  for (const list of ['unpublished', 'disposable', 'stored', 'failedCopies'] as const)
    for (const key of node?.description?.images?.[list] ?? [])
      lists.set(key, `${lists.get(key) ?? ''} ${list}`);
  return lists;
}
