import { createHash } from 'node:crypto';
import { closeSync, readSync, writeSync } from 'node:fs';
import {
  clearVolatile,
  generationRequest,
  parseGeneration,
  ROUTING_DUMPS,
  routingDumpRequest,
} from '../change-detection.ts';
import { errnoOf } from '../netlink.ts';
import { openSockets, systemError } from './namespace-sockets.ts';
import { dumpFrom } from './netlink-socket.ts';

const GENERATION_REPLY_BYTES = 256;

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
  const [socket] = openSockets(path, ['route']);
  try {
    for (const [name, dump] of Object.entries(ROUTING_DUMPS)) {
      const parse = (datagram: Uint8Array) => ({
        items: [datagram],
        isDone: clearVolatile(datagram, dump),
      });
      for await (const datagrams of dumpFrom(socket, name, routingDumpRequest(dump), parse))
        for (const datagram of datagrams) hash.update(datagram);
    }
    return hash.digest('base64');
  } finally {
    closeSync(socket);
  }
}
