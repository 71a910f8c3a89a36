import { isShoalError, messageOf } from '../../../../shared/errors.ts';
import { ContentService } from '../../../../shared/gen/containerd/content.ts';
import { ClientFailure } from '../builds.ts';
import type { Blob, BuildHistory } from '../history/build-history.ts';
import { timestamp } from '../progress-log.ts';
import { type Route, serverStream, unary } from './grpc-service.ts';

const CHUNK_BYTES = 1024 * 1024;
const NOT_FOUND = 5;

/**
 * Read-only content service through which clients fetch logs, errors and attestations of the build history. It serves
 * no other content.
 */
export function contentService(history: BuildHistory): readonly Route[] {
  const find = async (digest: string): Promise<Blob> => {
    try {
      return await history.blob(digest);
    } catch (error) {
      // Clients of containerd's content API check the gRPC status code, so report a missing blob as NOT_FOUND.
      if (!isShoalError(error, 'not-found')) throw error;
      throw new ClientFailure({ code: NOT_FOUND, message: messageOf(error), details: [] });
    }
  };
  return [
    unary(ContentService.info, async ({ digest }) => {
      const { size } = (await find(digest)).descriptor;
      const time = timestamp(0);
      return { info: { digest, size, createdAt: time, updatedAt: time, labels: {} } };
    }),
    serverStream(ContentService.read, async function* ({ digest, offset, size }) {
      const { bytes } = await find(digest);
      const end = size > 0 ? Math.min(bytes.length, offset + size) : bytes.length;
      for (let at = offset; at < end; at += CHUNK_BYTES) {
        const data = Buffer.from(bytes.subarray(at, Math.min(end, at + CHUNK_BYTES)));
        yield { offset: at, data };
      }
    }),
  ];
}
