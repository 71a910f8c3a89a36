import { createHash } from 'node:crypto';
import { closeSync, read, readSync, write, writeSync } from 'node:fs';
import { promisify } from 'node:util';
import {
  clearVolatile,
  generationRequest,
  parseGeneration,
  ROUTING_DUMPS,
  routingDumpRequest,
} from '../change-detection.ts';
import { DATAGRAM_BYTES, errnoOf } from '../netlink.ts';
import { openSockets, systemError } from './namespace-sockets.ts';

const GENERATION_REPLY_BYTES = 256;
const readAsync = promisify(read);
const writeAsync = promisify(write);

/** Returns the number that the kernel increments for each nftables transaction in the network namespace at `path`. */
export function rulesetGeneration(path: string): number {
  const [socket] = openSockets(path, ['netfilter']);
  try {
    writeSync(socket, generationRequest());
    const reply = new Uint8Array(GENERATION_REPLY_BYTES);
    readSync(socket, reply);
    if (errnoOf(reply) !== 0) throw systemError('read the nftables generation', errnoOf(reply));
    return parseGeneration(reply);
  } finally {
    closeSync(socket);
  }
}

/**
 * Returns a hash of the links, addresses, routes, neighbors, routing rules and forwarding settings of the network
 * namespace at `path`. Traffic does not affect the hash.
 */
export async function routingDigest(path: string): Promise<string> {
  const hash = createHash('sha256');
  const buffer = new Uint8Array(DATAGRAM_BYTES);
  const [socket] = openSockets(path, ['route']);
  try {
    for (const [name, dump] of Object.entries(ROUTING_DUMPS)) {
      await writeAsync(socket, routingDumpRequest(dump));
      // Each read makes the kernel queue the next datagram.
      for (let isDone = false; !isDone; ) {
        const { bytesRead } = await readAsync(socket, buffer, 0, buffer.length, null);
        const datagram = buffer.subarray(0, bytesRead);
        if (errnoOf(datagram) !== 0) throw systemError(`list ${name}`, errnoOf(datagram));
        isDone = clearVolatile(datagram, dump);
        hash.update(datagram);
      }
    }
    return hash.digest('base64');
  } finally {
    closeSync(socket);
  }
}
