import type { AssignmentItem, Endpoint } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { malformedFrame } from '../../../shared/topics/bytes.ts';
import { HOSTS_TOPIC, keyOf, networkOfTopic } from '../../../shared/topics/keys.ts';
import { type RecordSink, readRecords } from '../../../shared/topics/record-reader.ts';
import { ShortIds } from '../../../shared/topics/short-ids.ts';

/** Receives each item that a frame changes. The item is undefined if it was removed. */
export type ChangeListener = (key: string, item: AssignmentItem | undefined) => void;

/** The agent's copy of one topic. */
export class TopicReplica {
  readonly #isHosts: boolean;
  readonly #networkId: string;
  readonly #items = new Map<string, AssignmentItem>();
  /** The node ids of the hosts topic, or the task ids of a network's endpoints. */
  readonly #ids = new ShortIds();

  constructor(topic: string) {
    this.#isHosts = topic === HOSTS_TOPIC;
    this.#networkId = networkOfTopic(topic);
  }

  get items(): ReadonlyMap<string, AssignmentItem> {
    return this.#items;
  }

  /** Applies the records of a frame. `hosts` is the copy of the hosts topic, if the node follows it. */
  apply(records: Buffer, hosts: TopicReplica | undefined, changed: ChangeListener): void {
    const [items, ids, networkId] = [this.#items, this.#ids, this.#networkId];
    const hostIds = hosts === undefined ? undefined : hosts.#ids;
    const put = (key: string, item: AssignmentItem) => {
      items.set(key, item);
      changed(key, item);
    };
    const removeKey = (key: string) => {
      if (items.delete(key)) changed(key, undefined);
    };
    const putEndpoint = (value: Endpoint) =>
      put(keyOf.endpoint(networkId, value.taskId), { item: { $case: 'endpoint', value } });
    const sink: RecordSink = {
      resolveNode: (shortNode) => hostIds?.resolve(shortNode),
      removeKey,
      removeId: (id) => {
        ids.delete(id);
        removeKey(this.#isHosts ? keyOf.host(id) : keyOf.endpoint(networkId, id));
      },
      network: (value) => put(keyOf.network(networkId), { item: { $case: 'network', value } }),
      vip: (value) => put(keyOf.vip(networkId, value.serviceId), { item: { $case: 'vip', value } }),
      host: (value) => {
        ids.add(value.nodeId);
        put(keyOf.host(value.nodeId), { item: { $case: 'host', value } });
      },
      endpoint: (value) => {
        ids.add(value.taskId);
        putEndpoint(value);
      },
      endpointState: (shortTask, state) => putEndpoint({ ...this.#endpoint(shortTask), ...state }),
    };
    readRecords(records, networkId, sink);
  }

  #endpoint(shortTask: number): Endpoint {
    const key = keyOf.endpoint(this.#networkId, this.#ids.resolve(shortTask) ?? '');
    const item = this.#items.get(key)?.item;
    if (item?.$case !== 'endpoint') throw malformedFrame('a record refers to an unknown endpoint');
    return item.value;
  }
}
