// Serves the node on this manager's host after a reboot without a leader. The node runs the tasks of its saved assignments.
// This replica can be older or newer than those, so it never supplies a task, and can only keep one from starting.

import { ShoalError } from '../../../shared/errors.ts';
import type { OwnItem, OwnItemsRequest } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { keyOf, parseKey } from '../../../shared/topics/keys.ts';
import { type Item, isAwaited, isKnown, needsOf } from '../../model/nodes/items.ts';
import { servedCertificate } from '../../model/routes/certificates.ts';
import type { ConsensusStatus } from '../../raft/client/consensus.ts';
import type { ReadView } from '../../store/types.ts';
import { itemOf } from './item-of.ts';
import { ProxyItems } from './proxy-items.ts';

type Replica = Readonly<{
  view: ReadView;
  status: Pick<ConsensusStatus, 'appliedIndex' | 'commitIndex'>;
  nowMs: number;
}>;

/** Returns the messages of `Dispatcher.ReadOwnItems`. Throws ShoalError `unavailable` until the committed log is applied. */
export function ownItems(
  { view, status, nowMs }: Replica,
  nodeId: string,
  { taskIds, revision }: OwnItemsRequest,
): OwnItem[] {
  if (status.appliedIndex < status.commitIndex)
    throw new ShoalError('unavailable', 'this manager is still applying its log');
  const items = proxyItemsOf(view, nodeId);
  const stoppedTaskIds: string[] = [];
  for (const id of taskIds) {
    const task = view.get('task', id);
    if (task?.nodeId === nodeId && isAwaited(task)) {
      const { secrets, configs } = needsOf(task);
      for (const key of [...[...secrets].map(keyOf.secret), ...[...configs].map(keyOf.config)]) {
        const item = itemOf(view, parseKey(key));
        if (item !== undefined) items.set(key, item);
      }
    } else if (view.index >= revision || (task !== undefined && isKnown(task))) {
      // An older replica may merely lack the task's assignment.
      stoppedTaskIds.push(id);
    }
  }
  const expiredHosts = [...items.values()].flatMap((item) => {
    if (item.$case !== 'certificate') return [];
    const served = servedCertificate(view.get('certificate', item.value.host));
    return served !== undefined && served.notAfterMs <= nowMs ? item.value.host : [];
  });
  return [
    { kind: { $case: 'summary', value: { revision: view.index, stoppedTaskIds, expiredHosts } } },
    ...Array.from(
      items,
      ([key, item]): OwnItem => ({ kind: { $case: 'change', value: { key, item: { item } } } }),
    ),
  ];
}

/** Returns the items that a session would send to the node's proxy. */
function proxyItemsOf(view: ReadView, nodeId: string): Map<string, Item> {
  const ignore = () => undefined;
  const proxies = new ProxyItems(view, { itemChanged: ignore, followerChanged: ignore });
  const items = proxies.topic(proxies.topicOf(nodeId) ?? '')?.items ?? [];
  return new Map([...items].filter(([, { $case }]) => $case !== 'challenge'));
}
