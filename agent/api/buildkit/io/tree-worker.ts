import { parentPort } from 'node:worker_threads';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import { ReceivedTree } from './received-tree.ts';
import type { FromTreeThread, ToTreeThread } from './tree-thread.ts';

/** Entry point of the worker thread of `tree-thread.ts`. All of its file I/O is synchronous. */
const port = parentPort;
if (port === null) throw new Error('this module must run as a worker thread');

type Open = Readonly<{ tree: ReceivedTree; requests: number[] }>;
const open = new Map<number, Open>();
const post = (message: FromTreeThread, transfer: ArrayBuffer[] = []) =>
  port.postMessage(message, transfer);

port.on('message', (message: ToTreeThread) => {
  const { job } = message;
  try {
    if (message.kind === 'open') {
      const requests: number[] = [];
      const { folder, onlyAdds } = message;
      const tree = new ReceivedTree(folder, { onlyAdds, request: (id) => requests.push(id) });
      open.set(job, { tree, requests });
    } else if (message.kind === 'packets') handlePackets(job, message.packets);
    else if (message.kind === 'close') close(job);
    else if (open.has(job)) {
      throw new ShoalError(
        'unavailable',
        'the client closed the file transfer before it was complete',
      );
    }
  } catch (error) {
    close(job);
    const code = isShoalError(error) ? error.code : 'internal';
    post({ kind: 'failed', job, code, message: messageOf(error) });
  }
});

function handlePackets(job: number, packets: Uint8Array<ArrayBuffer>): void {
  const found = open.get(job);
  if (found === undefined) return; // This file transfer has already failed.
  const { tree, requests } = found;
  const lengths = new DataView(packets.buffer, packets.byteOffset, packets.length);
  for (let at = 0; at < packets.length; ) {
    const begin = at + 4;
    at = begin + lengths.getUint32(at);
    tree.take(packets.subarray(begin, at));
  }
  const { length, buffer } = packets;
  post({ kind: 'taken', job, bytes: length, requests: requests.splice(0), buffer }, [buffer]);
  if (!tree.isDone) return;
  const { files, bytes, allBytes, hasChanged } = tree;
  close(job);
  post({ kind: 'done', job, files, bytes, allBytes, hasChanged });
}

function close(job: number): void {
  open.get(job)?.tree.close();
  open.delete(job);
}
