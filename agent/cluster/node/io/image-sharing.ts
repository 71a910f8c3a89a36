import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import {
  DispatcherService,
  ImageTicket,
  type LocateImageRequest,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import type { Log } from '../../../../shared/log.ts';
import { joinHostPort } from '../../../../shared/model/network/host-port.ts';
import { peerAddress } from '../../../../shared/model/network/mesh.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import {
  clusterCredentials,
  localCredentials,
  openChannel,
  unary,
} from '../../../../shared/rpc/io/client.ts';
import { managerControl } from '../../../api/engine/io/control-client.ts';
import { ImageFinder, type NodeImage } from '../../../image/peers/finder.ts';
import { PeerClient } from '../../../image/peers/io/peer-client.ts';
import { PeerServer, type PeerServerDeps } from '../../../image/peers/io/peer-server.ts';
import { PeerRequestHandler } from '../../../image/peers/request-handler.ts';
import type {
  ImagePeers,
  Located,
  PeerSignature,
  SharedImages,
} from '../../../image/peers/types.ts';
import type { ManagerDirectory } from '../../session/managers.ts';

const RESPONSE_TIMEOUT_MS = 2_000;
/**
 * Timeout for looking up a tag on a node. It is longer, because a service keeps the wrong image or no digest if a busy
 * node's build is missed. The connection to a host that is down fails earlier.
 */
const NAME_TIMEOUT_MS = 10_000;
/** Timeout for a search, for which the manager queries all nodes. */
const SEARCH_TIMEOUT_MS = 10_000;

export type ImageSharingDeps = Readonly<{
  nodeId: string;
  identity: IdentitySource;
  managers: ManagerDirectory;
  managerSocket: string;
  images: SharedImages;
  shipped: NonNullable<PeerServerDeps['shipped']>;
  packages: NonNullable<PeerServerDeps['packages']>;
  /** Returns the signatures that this host stores for an image. */
  signatures: (digest: string) => Promise<readonly PeerSignature[]>;
  /** Handles connections from managers to this host's tasks, which use the same port. */
  managerConnections: NonNullable<PeerServerDeps['managers']>;
  /** Handles the connections with which other nodes read a volume. */
  nodeConnections: NonNullable<PeerServerDeps['nodes']>;
  log: Log;
}>;

/**
 * Shares images between the nodes of a cluster. It serves this host's images and fetches images for its tasks from
 * other nodes.
 */
export class ImageSharing {
  readonly #deps: ImageSharingDeps;
  readonly #client: PeerClient;
  readonly #server: PeerServer;
  readonly #finder: ImageFinder;
  #control: ReturnType<typeof managerControl> | undefined;

  constructor(deps: ImageSharingDeps) {
    this.#deps = deps;
    const { identity, managers, images, log } = deps;
    const clock = systemClock;
    this.#client = new PeerClient(identity, () => this.#server.port);
    this.#finder = new ImageFinder({
      nodes: (signal) => this.#nodes(signal),
      has: (address, digest, signal) =>
        this.#queryWithTimeout(
          signal,
          (limited) => this.#client.has(address, digest, limited),
          false,
        ),
      named: (address, name, signal) =>
        this.#queryWithTimeout(
          signal,
          (limited) => this.#client.named(address, name, limited),
          undefined,
          NAME_TIMEOUT_MS,
        ),
      signatures: (address, digest, signal) =>
        this.#queryWithTimeout(
          signal,
          (limited) => this.#client.signatures(address, digest, '', limited),
          [],
        ),
      clock,
    });
    const finder = () => this.#ownFinder();
    this.#server = new PeerServer({
      identity,
      images,
      signatures: deps.signatures,
      shipped: deps.shipped,
      packages: deps.packages,
      finder,
      desk: new PeerRequestHandler({ images, finder, clock }),
      isManager: (nodeId) => managers.all().some((each) => each.nodeId === nodeId),
      managers: deps.managerConnections,
      nodes: deps.nodeConnections,
      clock,
      log,
    });
  }

  /** The port on which this host serves images, or undefined if it does not. */
  get port(): number | undefined {
    return this.#server.port || undefined;
  }

  /**
   * Starts the image server. A failure is only logged, because tasks can still run and other nodes can get images
   * elsewhere.
   */
  async listen(host: string, port: number): Promise<void> {
    if (port === 0) return;
    await this.#server.listen(host, port).catch((error: unknown) => {
      const why = 'cannot serve images to other nodes';
      this.#deps.log.warn(why, { port, error: messageOf(error) });
    });
  }

  neighboursOf(taskId: string): ImagePeers {
    return this.#neighbours({ taskId });
  }

  /** Returns the peers for an image that the managers have asked this node to copy. */
  sourcesOfCopy(digest: string): ImagePeers {
    return this.#neighbours({ taskId: '', digest });
  }

  /** Streams the package of a cluster upgrade from another node. */
  fetchPackage(address: string, digest: string, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return this.#client.package(address, digest, signal);
  }

  /** Searches all nodes for an image by name. This works only on a manager. */
  findByName(name: string, signal: AbortSignal): Promise<NodeImage | undefined> {
    return this.#finder.byName(name, signal);
  }

  async close(): Promise<void> {
    this.#control?.close();
    await this.#server.close();
  }

  #neighbours(request: LocateImageRequest): ImagePeers {
    return {
      peers: this.#client,
      locate: (timeoutMs, signal) => this.#locate(request, timeoutMs, signal),
      finder: this.#ownFinder(),
      signatures: (digest, signal) => this.#signatures(request, digest, signal),
    };
  }

  #ownFinder(): ImageFinder | undefined {
    return this.#deps.managers.hasLocal ? this.#finder : undefined;
  }

  async #signatures(
    request: LocateImageRequest,
    digest: string,
    signal: AbortSignal,
  ): Promise<readonly PeerSignature[]> {
    const finder = this.#ownFinder();
    if (finder !== undefined) return finder.signatures(digest, signal);
    const located = await this.#locate(request, SEARCH_TIMEOUT_MS, signal);
    if (located === undefined) return [];
    for (const manager of located.managers) {
      const found = await this.#queryWithTimeout(
        signal,
        (limited) => this.#client.signatures(manager, digest, located.ticket, limited),
        [],
        SEARCH_TIMEOUT_MS,
      );
      if (found.length > 0) return found;
    }
    return [];
  }

  /** Asks the managers which nodes have an image. Returns undefined if no manager answers. */
  async #locate(
    request: LocateImageRequest,
    deadlineMs: number,
    signal: AbortSignal,
  ): Promise<Located | undefined> {
    const { managers, identity, log } = this.#deps;
    for (const target of managers.targets()) {
      const credentials = target.startsWith('unix:')
        ? localCredentials()
        : clusterCredentials(identity);
      const channel = openChannel(target, credentials, { 'grpc.use_local_subchannel_pool': 1 });
      try {
        const options = { signal, deadlineMs };
        const found = await unary(channel, DispatcherService.locateImage, request, options);
        if (found.ticket === undefined) return undefined;
        const ticket = Buffer.from(ImageTicket.encode(found.ticket).finish()).toString('base64');
        return { ...found, ticket };
      } catch (error) {
        signal.throwIfAborted();
        log.debug('failed to look up image locations on a manager', {
          target,
          error: messageOf(error),
        });
      } finally {
        channel.close();
      }
    }
    return undefined;
  }

  async #nodes(signal: AbortSignal): Promise<readonly string[]> {
    this.#control ??= managerControl(this.#deps.managerSocket);
    const reads = { stale: true, note: () => undefined };
    const { objects } = await this.#control.by(SOCKET_CALLER).list('node', {}, signal, reads);
    return objects.flatMap((node) => {
      const { id, description, status } = node;
      const port = description?.imagePort ?? 0;
      const isCandidate =
        id !== this.#deps.nodeId &&
        port !== 0 &&
        status !== undefined &&
        status.address !== '' &&
        status.state !== NodeState.DOWN;
      return isCandidate ? [joinHostPort(peerAddress(node), port)] : [];
    });
  }

  /** Queries another node with a timeout. Returns the fallback value `nothing` if that node is unreachable or slow. */
  async #queryWithTimeout<T>(
    signal: AbortSignal,
    query: (signal: AbortSignal) => Promise<T>,
    nothing: T,
    withinMs = RESPONSE_TIMEOUT_MS,
  ): Promise<T> {
    try {
      return await query(AbortSignal.any([signal, AbortSignal.timeout(withinMs)]));
    } catch (error) {
      signal.throwIfAborted();
      const isLate = error instanceof DOMException && error.name === 'TimeoutError';
      if (error instanceof ShoalError || isLate) return nothing;
      throw error;
    }
  }
}
