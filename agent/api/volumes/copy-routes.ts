import { BACKUP_CONTENT_TYPE } from '../../../shared/backups/wire.ts';
import type { TaskContainer } from '../../../shared/gen/shoal/v1/control.ts';
import { framedArchive } from '../../../shared/volumes/backup-stream.ts';
import { COPY_PATHS, volumeFactsJson } from '../../../shared/volumes/copy-protocol.ts';
import type { VolumeCopies } from '../../containers/volume/io/volume-copies.ts';
import { type Call, empty, isTrue, json, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import { type ReceiveDeps, receiveVolume, type Source } from './io/receive-volume.ts';
import type { VolumeSender } from './io/volume-sender.ts';
import { withKeepAlive } from './keep-alive.ts';

export type VolumeCopyDeps = ReceiveDeps &
  Readonly<{
    copies: VolumeCopies;
    sender: Pick<VolumeSender, 'grant'>;
    /** Connects to the `VolumeSender` of another node. */
    connect(node: TaskContainer, signal: AbortSignal): ReturnType<Source['connect']>;
    /** Fetches the image of a task whose volumes are moving to this node. */
    fetchImage(taskId: string, signal: AbortSignal): Promise<void>;
  }>;

/** Returns the routes with which the leader moves a local volume from or to this node. */
export function volumeCopyRoutes(deps: VolumeCopyDeps): Route[] {
  const { copies, sender } = deps;
  return [
    [
      `GET ${COPY_PATHS.facts}`,
      async (call) => {
        const facts = await copies.facts(keyOf(call).name, call.signal);
        return json(
          volumeFactsJson.encode({ ...facts, runningContainers: [...facts.runningContainers] }),
        );
      },
    ],
    [
      `POST ${COPY_PATHS.grant}`,
      (call) => {
        const isFinal = isTrue(call.query.get('final'));
        const grant = { name: keyOf(call).name, toNodeId: parameter(call, 'to'), isFinal };
        return messages(sender.grant(grant, call.signal));
      },
    ],
    [`POST ${COPY_PATHS.receive}`, (call) => receive(deps, call)],
    [`POST ${COPY_PATHS.image}`, (call) => messages(withKeepAlive(deps.clock, image(deps, call)))],
    [`POST ${COPY_PATHS.activate}`, (call) => copies.activate(keyOf(call)).then(() => empty())],
    [
      `POST ${COPY_PATHS.retire}`,
      (call) => copies.retire(keyOf(call), parameter(call, 'movedTo')).then(() => empty()),
    ],
    [`POST ${COPY_PATHS.discard}`, (call) => copies.discard(keyOf(call)).then(() => empty())],
    [
      `POST ${COPY_PATHS.delete}`,
      async (call) => {
        await copies.delete(keyOf(call).name, Number.parseInt(parameter(call, 'createdAtMs'), 10));
        return empty();
      },
    ],
    [`POST ${COPY_PATHS.collect}`, (call) => copies.collect(keyOf(call).name).then(() => empty())],
  ];
}

function receive(deps: VolumeCopyDeps, call: Call): Reply {
  const node = {
    nodeId: parameter(call, 'from'),
    nodeName: parameter(call, 'fromName'),
    address: parameter(call, 'address'),
    containerId: '',
  };
  const source: Source = {
    token: parameter(call, 'token'),
    connect: (signal) => deps.connect(node, signal),
  };
  return messages(receiveVolume(deps, keyOf(call), source, call.signal));
}

/** Yields one empty message, which sends the response's headers, and ends when the node has the image. */
async function* image(deps: VolumeCopyDeps, call: Call): AsyncGenerator<Uint8Array> {
  yield new Uint8Array();
  await deps.fetchImage(parameter(call, 'task'), call.signal);
}

function messages(chunks: AsyncIterable<Uint8Array>): Reply {
  return {
    kind: 'stream',
    status: 200,
    contentType: BACKUP_CONTENT_TYPE,
    chunks: framedArchive(chunks),
  };
}

function keyOf(call: Call) {
  return { name: parameter(call, 'volume'), copyId: parameter(call, 'copyId') };
}

function parameter({ query }: Call, name: string): string {
  return query.get(name) ?? '';
}
