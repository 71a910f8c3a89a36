import { SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { type Clock, sleep } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import { type Node, NodeRole } from '../../../shared/gen/shoal/v1/objects.ts';
import { SHIPPED_BLOB_LABEL } from '../../../shared/labels/names.ts';
import type { Log } from '../../../shared/log.ts';
import { isDown } from '../../../shared/model/node/down.ts';
import { checkResponse, locationOf } from '../../../shared/volumes/node-report.ts';
import type { Blobs } from '../../containers/shipped/types.ts';
import { withDeadline } from '../engine/routes/common.ts';
import type { ControlClient } from '../engine/types.ts';
import { empty, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import type { TaskHosts } from '../relay/relayed-routes.ts';

const NODE_PATH = '/shipped-blobs';
const RECONCILE_INTERVAL_MS = 60_000;
const TRANSFER_TIMEOUT_MS = 300_000;

export type BlobReplicaDeps = Readonly<{
  blobs: Blobs;
  /** Returns a client for the local manager, or undefined if this host is not a manager. */
  manager: () => Pick<ControlClient, 'list'> | undefined;
  /** Reports whether this host is outside of any cluster. */
  hasLeft: () => boolean;
  hosts: TaskHosts;
  nodeId: () => string;
  clock: Clock;
  log: Log;
}>;

/** Keeps a copy of every blob that a secret refers to on every manager node. */
export class BlobReplicas {
  readonly #deps: BlobReplicaDeps;

  constructor(deps: BlobReplicaDeps) {
    this.#deps = deps;
  }

  /** Returns the routes that other managers call on this node. */
  nodeRoutes(): Route[] {
    const { blobs } = this.#deps;
    const contentType = 'application/octet-stream';
    return [
      [
        `GET ${NODE_PATH}/{digest}`,
        ({ params: { digest = '' } }) => {
          return { kind: 'stream', status: 200, contentType, chunks: blobs.read(digest) };
        },
      ],
      [
        `POST ${NODE_PATH}/{digest}`,
        async ({ params: { digest = '' }, body, signal }) => {
          await this.store(digest, body(), signal);
          return empty(204);
        },
      ],
    ];
  }

  /** Stores a blob. The unused blobs are removed first, so that they do not count toward the limit. */
  async store(
    digest: string,
    chunks: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<void> {
    await this.removeUnused(signal);
    await this.#deps.blobs.write(digest, chunks);
  }

  /** Sends a stored blob to the other managers, and returns a warning for each manager that did not store it. */
  async replicate(digest: string, signal: AbortSignal): Promise<string[]> {
    const send = async (node: Node) => {
      try {
        await this.#transfer(node, digest, 'POST', signal, async (reply) => {
          if (reply.kind === 'stream') await checkResponse(reply);
        });
        return [];
      } catch (error) {
        return `manager ${locationOf(node).nodeName} has no copy yet: ${messageOf(error)}`;
      }
    };
    return (await Promise.all((await this.#otherManagers(signal)).map(send))).flat();
  }

  /** Reconciles periodically until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    for (;;) {
      await sleep(this.#deps.clock, RECONCILE_INTERVAL_MS, signal);
      await this.reconcile(signal).catch((error: unknown) =>
        this.#deps.log.debug('failed to reconcile shipped files', { error: messageOf(error) }),
      );
    }
  }

  /** Removes the blobs that no secret refers to, and fetches the missing ones from other managers. */
  async reconcile(signal: AbortSignal): Promise<void> {
    for (const digest of await this.removeUnused(signal)) {
      if (/^[0-9a-f]{64}$/.test(digest) && !this.#deps.blobs.has(digest))
        await this.#fetch(digest, signal);
    }
  }

  /** Removes the blobs that no secret refers to. Returns the digests that secrets refer to. */
  async removeUnused(signal: AbortSignal): Promise<ReadonlySet<string>> {
    const { blobs, manager, hasLeft } = this.#deps;
    // List the blobs first. A blob is uploaded after its secret is created, so a new blob never looks unused.
    const stored = blobs.names();
    const secrets = await manager()?.list('secret', { labels: [SHIPPED_BLOB_LABEL] }, signal);
    if (secrets === undefined && !hasLeft()) return new Set();
    const wanted = new Set(
      secrets?.objects.map(({ spec }) => spec?.labels[SHIPPED_BLOB_LABEL] ?? ''),
    );
    for (const name of stored) if (!wanted.has(name)) await blobs.remove(name);
    return wanted;
  }

  async #fetch(digest: string, signal: AbortSignal): Promise<void> {
    const { blobs, log } = this.#deps;
    for (const node of await this.#otherManagers(signal)) {
      try {
        return await this.#transfer(node, digest, 'GET', signal, async (reply) => {
          if (reply.kind !== 'stream') throw new Error('the response is empty');
          await checkResponse(reply);
          await blobs.write(digest, reply.chunks);
        });
      } catch (error) {
        log.debug('failed to fetch shipped files', { node: node.id, error: messageOf(error) });
      }
    }
  }

  async #transfer(
    node: Node,
    digest: string,
    method: 'GET' | 'POST',
    outer: AbortSignal,
    read: (reply: Reply) => Promise<void>,
  ): Promise<void> {
    const { blobs, hosts, clock } = this.#deps;
    if (isDown(node)) throw new Error('it is down');
    const body = method === 'POST' ? () => blobs.read(digest) : undefined;
    const call = { caller: SOCKET_CALLER, method, target: `${NODE_PATH}/${digest}`, body };
    await withDeadline(clock, TRANSFER_TIMEOUT_MS, outer, async (signal) =>
      read(await hosts.send(locationOf(node), { ...call, isStream: false, signal })),
    );
  }

  async #otherManagers(signal: AbortSignal): Promise<Node[]> {
    const { manager, nodeId } = this.#deps;
    const found = await manager()?.list('node', { roles: [NodeRole.MANAGER] }, signal);
    return (found?.objects ?? []).filter(({ id }) => id !== nodeId());
  }
}
