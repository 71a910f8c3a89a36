import { sendRequest } from '../../../../shared/io/http-request.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import { connectToNode } from '../../../../shared/rpc/io/node-connection.ts';
import type { NodeGet } from '../../../../shared/volumes/node-report.ts';

/** A node can be silent for long while it compresses the holes of a sparse file or waits for another backup. */
const SILENCE_MS = 300_000;

/** Returns a client for the server that nodes run for managers. Each request has its own connection. */
export function nodeClient(identity: IdentitySource, silenceMs = SILENCE_MS): NodeGet {
  return async (node, path, signal, method = 'GET', sent = undefined) => {
    signal.throwIfAborted();
    const socket = await connectToNode(identity, node, signal);
    try {
      const request = {
        createConnection: () => socket,
        method,
        path,
        headers: { host: 'shoal' },
        body: sent,
        signal,
        timeouts: { responseMs: silenceMs, idleMs: silenceMs },
      };
      const { status, body } = await sendRequest(request);
      // The node is not silent while its data waits for the reader, as it does during the upload of a part to S3.
      const extension = setInterval(() => {
        if (body.readableLength > 0) socket.setTimeout(silenceMs);
      }, silenceMs / 10).unref();
      body.once('close', () => {
        clearInterval(extension);
        socket.destroy();
      });
      return { status, chunks: body };
    } catch (error) {
      socket.destroy();
      throw error;
    }
  };
}
