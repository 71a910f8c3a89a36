import { ShoalError } from '../../../../shared/errors.ts';
import { parseJson } from '../../../../shared/json/fields.ts';
import { unframedArchive } from '../../../../shared/volumes/backup-stream.ts';
import { COPY_PATHS, volumeFactsJson } from '../../../../shared/volumes/copy-protocol.ts';
import {
  bodyOf,
  checkResponse,
  locationOf,
  type NodeGet,
} from '../../../../shared/volumes/node-report.ts';
import type { ReadView } from '../../../store/types.ts';
import type { VolumeCopier } from '../copier.ts';

export type VolumeCopierDeps = Readonly<{ store: Pick<ReadView, 'get'>; getFromNode: NodeGet }>;

/** Returns the client for the nodes' volume copy routes. The files travel directly between the two nodes. */
export function openVolumeCopier({ store, getFromNode }: VolumeCopierDeps): VolumeCopier {
  const locate = (nodeId: string) => {
    const node = store.get('node', nodeId);
    if (node === undefined) throw new ShoalError('not-found', `node ${nodeId} not found`);
    return locationOf(node);
  };
  const call = async (
    nodeId: string,
    path: string,
    query: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ) => {
    const target = `${path}?${new URLSearchParams(query)}`;
    const method = path === COPY_PATHS.facts ? 'GET' : 'POST';
    const response = await getFromNode(locate(nodeId), target, signal, method);
    await checkResponse(response);
    return response;
  };
  /** Returns the messages of a streamed response. Node.js reports a lost connection only as "aborted". */
  const stream = async function* (...request: Parameters<typeof call>): AsyncGenerator<string> {
    const { chunks } = await call(...request);
    try {
      for await (const message of unframedArchive(chunks as AsyncIterable<Uint8Array>))
        yield Buffer.from(message).toString();
    } catch (error) {
      if (!(error instanceof Error && 'code' in error && error.code === 'ECONNRESET')) throw error;
      throw new ShoalError(
        'unavailable',
        `the connection to ${locate(request[0]).nodeName} was lost`,
      );
    }
  };
  return {
    async inspect(nodeId, volume, signal) {
      const body = await bodyOf(await call(nodeId, COPY_PATHS.facts, { volume }, signal));
      return volumeFactsJson.decode(parseJson(body), '');
    },

    async copy({ volume, fromNodeId, toNodeId, copyId, isFinal }, onProgress, signal) {
      const done = new AbortController();
      const open = AbortSignal.any([signal, done.signal]);
      try {
        // The source honors the token only while this response is open.
        const wanted = { volume, to: toNodeId, final: String(isFinal) };
        const grant = stream(fromNodeId, COPY_PATHS.grant, wanted, open);
        const token = String((await grant.next()).value ?? '');
        const revoked = async () => {
          while (!(await grant.next()).done);
          throw new ShoalError('unavailable', 'the source node ended the copy');
        };
        const received = async () => {
          const { nodeName, address } = locate(fromNodeId);
          const query = { volume, copyId, token, from: fromNodeId, fromName: nodeName, address };
          for await (const bytes of stream(toNodeId, COPY_PATHS.receive, query, open))
            onProgress(Number(bytes));
        };
        await Promise.race([received(), revoked()]);
      } finally {
        done.abort();
      }
    },

    async fetchImage(nodeId, taskId, signal) {
      // The messages only keep the connection alive. The stream throws if the fetch fails.
      const messages = stream(nodeId, COPY_PATHS.image, { task: taskId }, signal);
      while (!(await messages.next()).done);
    },

    async activate({ nodeId, volume, copyId }, signal) {
      await bodyOf(await call(nodeId, COPY_PATHS.activate, { volume, copyId }, signal));
    },

    async retire({ nodeId, volume, copyId, movedTo }, signal) {
      await bodyOf(await call(nodeId, COPY_PATHS.retire, { volume, copyId, movedTo }, signal));
    },

    async delete(nodeId, volume, createdAtMs, signal) {
      const query = { volume, createdAtMs: String(createdAtMs) };
      await bodyOf(await call(nodeId, COPY_PATHS.delete, query, signal));
    },

    async collect(nodeId, volume, signal) {
      await bodyOf(await call(nodeId, COPY_PATHS.collect, { volume }, signal));
    },

    async discard({ nodeId, volume, copyId }, signal) {
      await bodyOf(await call(nodeId, COPY_PATHS.discard, { volume, copyId }, signal));
    },
  };
}
