import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { type Clock, sleep } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { newHexId } from '../../../../shared/ids.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Random } from '../../../../shared/random.ts';
import { framedArchive } from '../../../../shared/volumes/backup-stream.ts';
import { isPlainDirectory } from '../../../containers/volume/io/local-volumes.ts';
import {
  isRunning,
  SETTLE_MS,
  type VolumeCopies,
} from '../../../containers/volume/io/volume-copies.ts';
import type { Volumes } from '../../../containers/volume/types.ts';
import type { FileTool } from '../../../host/file-tool/io/file-tool.ts';

export type VolumeSenderDeps = Readonly<{
  volumes: Pick<Volumes, 'get'>;
  copies: Pick<VolumeCopies, 'usersOf'>;
  tool: FileTool;
  clock: Clock;
  random: Random;
  log: Log;
  /** Overrides `SETTLE_MS`. */
  settleMs?: number;
}>;

/** A manager's permission for one node to read one volume once. */
export type Grant = Readonly<{ name: string; toNodeId: string; isFinal: boolean }>;

const TOKEN_BYTES = 64;
const TOKEN_TIMEOUT_MS = 10_000;
const KEEP_ALIVE_MS = 30_000;

/** Sends volumes to the nodes that a manager has authorized. */
export class VolumeSender {
  readonly #deps: VolumeSenderDeps;
  readonly #grants = new Map<string, Grant & Readonly<{ revoked: AbortSignal }>>();

  constructor(deps: VolumeSenderDeps) {
    this.#deps = deps;
  }

  /** Yields a token, and then empty keepalive messages. Aborting the signal revokes the token and ends its transfer. */
  async *grant(grant: Grant, revoked: AbortSignal): AsyncGenerator<Uint8Array> {
    const token = newHexId(this.#deps.random);
    this.#grants.set(token, { ...grant, revoked });
    try {
      yield Buffer.from(token);
      for (;;) {
        await sleep(this.#deps.clock, KEEP_ALIVE_MS, revoked);
        yield new Uint8Array();
      }
    } finally {
      this.#grants.delete(token);
    }
  }

  /** Serves a connection from an authenticated node, which sends its token and then its index. */
  accept(socket: Duplex, nodeId: string): void {
    socket.on('error', () => socket.destroy());
    this.#serve(socket, nodeId).catch((error: unknown) => {
      this.#deps.log.debug('failed to send a volume', { node: nodeId, error: messageOf(error) });
      socket.destroy();
    });
  }

  async #serve(socket: Duplex, nodeId: string): Promise<void> {
    const token = await readToken(socket);
    const grant = this.#grants.get(token);
    if (grant?.toNodeId !== nodeId) throw new Error('no manager has authorized the request');
    this.#grants.delete(token);
    const closed = new AbortController();
    socket.once('close', () => closed.abort());
    const signal = AbortSignal.any([grant.revoked, closed.signal]);
    await pipeline(framedArchive(this.#messages(grant, socket, signal)), socket, { signal });
    socket.resume(); // Unread input would keep the connection open.
  }

  /** Yields a JSON header and then the output of the file tool. */
  async *#messages(grant: Grant, index: Duplex, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const { tool, settleMs = SETTLE_MS } = this.#deps;
    const { name, isFinal } = grant;
    const before = await this.#check(grant);
    yield Buffer.from(JSON.stringify({ isFinal, labels: before.volume.labels }));
    const args = ['sync-send', before.volume.mountpoint, isFinal ? 'final' : 'live', `${settleMs}`];
    yield* tool.start(args, signal, index).output;
    const after = await this.#check(grant);
    if (after.volume.createdAtMs !== before.volume.createdAtMs)
      throw refusal(name, 'it was replaced during the copy');
    const started = after.starts.find((start) => !before.starts.includes(start));
    if (isFinal && started !== undefined)
      throw refusal(name, 'a container used it during the final copy');
  }

  /** Throws unless the volume can be sent. Returns the volume and the last start of each container that mounts it. */
  async #check({ name, isFinal }: Grant) {
    const volume = await this.#deps.volumes.get(name);
    if (!isPlainDirectory(volume)) throw refusal(name, 'it is backed by a device or a plugin');
    const users = await this.#deps.copies.usersOf(name);
    const running = users.filter(isRunning).map(({ config }) => config.name);
    if (isFinal && running.length > 0)
      throw refusal(name, `it is in use by ${running.join(', ')}: stop these containers first`);
    const starts = users
      .filter(({ state }) => state.startedAtMs > 0)
      .map(({ config, state }) => `${config.id} ${state.startedAtMs}`);
    return { volume, starts };
  }
}

async function readToken(socket: Duplex): Promise<string> {
  const signal = AbortSignal.timeout(TOKEN_TIMEOUT_MS);
  for (;;) {
    const token: Buffer | null = socket.read(TOKEN_BYTES);
    if (token !== null) return token.toString();
    await once(socket, 'readable', { signal });
  }
}

function refusal(name: string, why: string): ShoalError {
  return new ShoalError('failed-precondition', `cannot copy volume ${name}: ${why}`);
}
