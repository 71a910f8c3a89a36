import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import type {
  AttachNetworkRequest,
  AttachNetworkResponse,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { type Network, Node, Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { isId } from '../../../../shared/ids.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import {
  ADDRESS_OPTION,
  ADDRESS6_OPTION,
  ATTACHMENT_RUNTIME,
  isAttachment,
} from '../../../../shared/model/network/attachment.ts';
import { missingCapability } from '../../../../shared/model/network/capabilities.ts';
import { isNodeLocal } from '../../../../shared/model/network/node-local.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { find } from '../../../model/find.ts';
import { networkNeeds } from '../../../model/services/network-needs.ts';
import { createAction, removeAction, updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ControlDeps } from '../deps.ts';

/** Maximum number of attachments per node. The limit is higher than a node's kernel can support in practice. */
const MAX_ATTACHMENTS = 4096;
const MAX_ALIASES = 128;
const MAX_NAME_LENGTH = 255;

type Deps = Pick<ControlDeps, 'store' | 'writer' | 'clock'>;

/**
 * Records that a standalone container on this node is attached to a network, so that the allocator assigns it an
 * address. Removes any earlier attachment of the same container to that network, which remains if the node lost power
 * or never received the response.
 */
export async function createAttachment(
  { store, writer, clock }: Deps,
  nodeId: string,
  request: AttachNetworkRequest,
  signal: AbortSignal,
): Promise<void> {
  checkRequest(request);
  const network = attachable(store, request.network);
  const needs = networkNeeds(store, { networks: [{ networkId: network.id }] });
  const node = store.get('node', nodeId) ?? Node.fromPartial({ id: nodeId });
  const missing = missingCapability(node, needs);
  if (missing !== undefined) throw precondition(missing);
  const task = taskFor(nodeId, network, request, clock.now());
  const known = store.get('task', request.id);
  if (known !== undefined) {
    if (!isAttachment(known) || known.nodeId !== nodeId) {
      throw new ShoalError(
        'permission-denied',
        `${request.id} is not a network attachment of this node`,
      );
    }
    const [before, after] = [known.spec?.networks, task.spec?.networks];
    if (sameValue(before, after)) return;
    const aliases = after?.[0]?.aliases ?? [];
    const networks = known.networks.map((one) => ({ ...one, aliases }));
    await writer.write([updateAction('task', { ...known, spec: task.spec, networks })], signal);
    return;
  }
  const own = [...store.tasksOfNode(nodeId)].filter(isAttachment);
  if (own.length >= MAX_ATTACHMENTS) {
    throw new ShoalError(
      'resource-exhausted',
      `this node has reached the limit of ${own.length} container attachments to swarm networks`,
    );
  }
  const former = own.filter(
    ({ status, spec }) =>
      status?.container?.containerId === request.containerId &&
      spec?.networks[0]?.target === network.id,
  );
  await writer.write(
    [...former.map(({ id }) => removeAction('task', id)), createAction('task', task)],
    signal,
  );
}

/**
 * Waits for the allocator and returns the addresses of the attachment. If allocation fails, removes the attachment and
 * throws the reason. Throws ShoalError `unavailable` if the attachment is removed during the wait.
 */
export async function attachmentReady(
  { store, writer }: Deps,
  id: string,
  signal: AbortSignal,
): Promise<AttachNetworkResponse> {
  const task = await settled(store, id, signal);
  const [attachment] = task?.networks ?? [];
  const network = attachment && store.get('network', attachment.networkId);
  if (attachment !== undefined && network !== undefined) {
    return { network, addresses: attachment.addresses, revision: store.index };
  }
  if (task !== undefined) await removeAttachments({ store, writer }, task.nodeId, [id], signal);
  throw task === undefined
    ? new ShoalError(
        'unavailable',
        'the network attachment was removed while it was being created: try again',
      )
    : precondition(task.status?.err ?? '');
}

/** Removes the given attachments. Ignores ids that no longer exist or belong to another node. */
export async function removeAttachments(
  { store, writer }: Pick<Deps, 'store' | 'writer'>,
  nodeId: string,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const own = [...new Set(ids)].filter((id) => {
    const task = store.get('task', id);
    return task !== undefined && isAttachment(task) && task.nodeId === nodeId;
  });
  if (own.length === 0) return;
  try {
    await writer.write(
      own.map((id) => removeAction('task', id)),
      signal,
    );
  } catch (error) {
    // Some attachments were removed concurrently. Retry with the remaining ones.
    if (!isShoalError(error, 'not-found')) throw error;
    const left = own.filter((id) => store.get('task', id) !== undefined);
    if (left.length < own.length) await removeAttachments({ store, writer }, nodeId, left, signal);
  }
}

/** Resolves when the task has an address, has an allocation error, or has been removed. */
function settled(
  store: ControlDeps['store'],
  id: string,
  signal: AbortSignal,
): Promise<Task | undefined> {
  const { promise, resolve, reject } = Promise.withResolvers<Task | undefined>();
  const check = () => {
    const task = store.get('task', id);
    if (task === undefined || task.networks.length > 0 || task.status?.err) resolve(task);
  };
  const onAbort = () => reject(signal.reason);
  const unsubscribe = store.onCommit(check);
  signal.addEventListener('abort', onAbort, { once: true });
  if (signal.aborted) onAbort();
  check();
  return promise.finally(() => {
    unsubscribe();
    signal.removeEventListener('abort', onAbort);
  });
}

function checkRequest({ id, containerId, containerName, aliases }: AttachNetworkRequest): void {
  if (!isId(id)) throw invalid(`invalid attachment ID ${JSON.stringify(id)}`);
  if (!/^[0-9a-f]{64}$/.test(containerId))
    throw invalid('container_id: must be 64 hexadecimal digits');
  const names = [containerName, ...aliases];
  if (names.length > MAX_ALIASES)
    throw invalid(`a container can have at most ${MAX_ALIASES} aliases`);
  if (names.some((name) => name === '' || name.length > MAX_NAME_LENGTH)) {
    throw invalid(`container names and aliases must be 1 to ${MAX_NAME_LENGTH} characters long`);
  }
}

/**
 * Returns the network if standalone containers can attach to it. Otherwise throws, with Docker's message where one
 * exists.
 */
function attachable(view: ReadView, reference: string): Network {
  const network = find(view, 'network', reference);
  if (network.spec?.attachable && isNodeLocal(network.spec)) {
    throw new ShoalError(
      'failed-precondition',
      `the ${network.spec.driver} network ${network.spec.name} is for services only: to attach containers, create a network without --scope swarm`,
    );
  }
  if (network.spec?.attachable && !network.spec.ingress) return network;
  const name = network.spec?.name ?? reference;
  throw new ShoalError('permission-denied', `network ${name} not manually attachable`);
}

function taskFor(
  nodeId: string,
  { id: networkId }: Network,
  { id, containerId, containerName, aliases, address, address6 }: AttachNetworkRequest,
  nowMs: number,
): Task {
  return Task.fromPartial({
    id,
    nodeId,
    spec: {
      runtime: ATTACHMENT_RUNTIME,
      networks: [
        {
          target: networkId,
          aliases: [...new Set([containerName, ...aliases])],
          driverOptions: {
            ...(address && { [ADDRESS_OPTION]: address }),
            ...(address6 && { [ADDRESS6_OPTION]: address6 }),
          },
        },
      ],
    },
    desiredState: TaskState.RUNNING,
    status: {
      atMs: nowMs,
      state: TaskState.NEW,
      message: 'created',
      container: { containerId, hostname: containerName },
    },
  });
}
