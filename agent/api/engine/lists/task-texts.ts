import type { Network, NetworkAttachment, Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { lacksSubnetOf } from '../../../../shared/model/network/subnets.ts';
import { unpooled } from '../../../../shared/unpooled.ts';
import { taskJson } from '../json/task.ts';
import { elementsText, joinElements } from './json-list.ts';
import { headOf, type ListPart } from './list-chunk.ts';

/** Returns a lookup function for the networks with these ids, which include the subnets of `attachments`. */
export type FindNetworks = (
  ids: ReadonlySet<string>,
  attachments: readonly NetworkAttachment[],
) => Promise<(id: string) => Network | undefined>;

/** Maximum size of the cache. It fits about 1,000 tasks. */
const MAX_CACHED_BYTES = 1024 * 1024;

type Cached = Readonly<{
  version: number;
  /** The networks that the text shows, and their versions. The version is undefined if the network was not found. */
  networks: readonly (readonly [id: string, version: number | undefined])[];
  text: Buffer;
}>;

/**
 * Converts task lists to JSON. Clients poll the tasks of a service many times a second while it converges, so the first
 * part of each list is cached. A text is valid until its task or one of the task's networks changes.
 */
export class TaskTexts {
  readonly #entries = new Map<string, Cached>();
  #bytes = 0;

  /** Returns a function that renders the parts of one list for `jsonList`. It looks up a network again only if it has grown. */
  renderer(findNetworks: FindNetworks): (part: ListPart<Task>) => Promise<Buffer> {
    const networks = new Map<string, Network | undefined>();
    const networkOf = (id: string) => networks.get(id);
    const load = async (ids: readonly string[], tasks: readonly Task[]) => {
      const attachments = tasks.flatMap((task) => task.networks);
      const missing = new Set(ids.filter((id) => !networks.has(id)));
      for (const one of attachments) {
        if (lacksSubnetOf(networkOf(one.networkId), one)) missing.add(one.networkId);
      }
      if (missing.size === 0) return;
      const found = await findNetworks(missing, attachments);
      for (const id of missing) networks.set(id, found(id));
    };
    let isFirst = true;
    return async ({ entries, decode }) => {
      if (!isFirst) {
        const tasks = entries.map(decode);
        await load(tasks.flatMap(networkIdsOf), tasks);
        return elementsText(tasks.map((task) => taskJson(task, networkOf)));
      }
      isFirst = false;
      const items = entries.map((entry) => ({ entry, known: this.#find(entry) ?? decode(entry) }));
      await load(
        items.flatMap(({ known }) =>
          'text' in known ? known.networks.map(([id]) => id) : networkIdsOf(known),
        ),
        items.flatMap(({ known }) => ('text' in known ? [] : [known])),
      );
      const texts = items.map(({ entry, known }) => {
        if (!('text' in known)) return this.#render(known, networkOf);
        const isCurrent = known.networks.every(([id, v]) => networkOf(id)?.meta?.version === v);
        return isCurrent ? known.text : this.#render(decode(entry), networkOf);
      });
      return joinElements(texts);
    };
  }

  #find(entry: Buffer): Cached | undefined {
    const { id, version } = headOf(entry);
    const cached = this.#entries.get(id);
    return cached?.version === version ? cached : undefined;
  }

  #render(task: Task, networkOf: (id: string) => Network | undefined): Buffer {
    const text = unpooled(JSON.stringify(taskJson(task, networkOf)));
    // Replaced texts count too, so the cache is also emptied when tasks change, and removed tasks do not stay in it.
    if (this.#bytes + text.length > MAX_CACHED_BYTES) {
      this.#entries.clear();
      this.#bytes = 0;
    }
    const networks = networkIdsOf(task).map((id) => [id, networkOf(id)?.meta?.version] as const);
    this.#entries.set(task.id, { version: task.meta?.version ?? 0, networks, text });
    this.#bytes += text.length;
    return text;
  }
}

export function networkIdsOf({ networks }: Task): string[] {
  return networks.map(({ networkId }) => networkId);
}
