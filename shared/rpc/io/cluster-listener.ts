import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { connect, createServer, type PeerCertificate, type TLSSocket } from 'node:tls';
import { messageOf, ShoalError } from '../../errors.ts';
import { systemClock } from '../../io/system.ts';
import type { Log } from '../../log.ts';
import type { IdentitySource } from '../../pki/identity.ts';
import { toPem } from '../../pki/pem.ts';
import { holderOf, peerRefusal } from '../../pki/roles.ts';
import { stallAwareClock } from '../../stall-aware-clock.ts';
import type { Caller } from '../caller.ts';
import { clientContext, contextOptions } from './credentials.ts';
import { HandshakeQueue } from './handshake-queue.ts';
import { LinkClient } from './link-client.ts';

/**
 * The ALPN protocol name with which a client requests the lightweight link protocol (shared/rpc/link-frames.ts) instead
 * of gRPC.
 */
const LINK_PROTOCOL = 'shoal-calls';
const GRPC_PROTOCOL = 'h2';
/** The connect timeout. A host that is off or hung must not block a call until its deadline. */
const CONNECT_TIMEOUT_MS = 3_000;
/** The server's handshake timeout. With a backlog, a handshake can take a few hundred milliseconds. */
const HANDSHAKE_TIMEOUT_MS = 10_000;
/** Number of connections that the kernel queues while this process is busy. Node's default is 511. */
const BACKLOG = 4_096;
/**
 * Idle time after which the kernel probes a connection. It closes the connection if ten probes, one second apart, are
 * not answered. A connection that carries heartbeats is never idle, and the probes cost this process nothing.
 */
const KEEPALIVE_IDLE_MS = 5_000;

export type ClusterListener = Readonly<{ port: number; close: () => void }>;

/**
 * Listens for both gRPC and link connections on one address, with mutual TLS 1.3. A client certificate is requested but
 * not required, because a joining node has none. If the certificate is expired or not signed by a current root, the
 * connection is closed before anything is read, unless `mayRecover` accepts it. A renewed server certificate applies to
 * new connections.
 */
export async function listenForCluster(
  options: Readonly<{
    host: string;
    port: number;
    identity: IdentitySource;
    log: Log;
    /** Reports whether a node is allowed to use this rejected PEM certificate to obtain a new one. */
    mayRecover: (certificatePem: string) => boolean;
    /** Called for each TCP connection, before its handshake. */
    accepted: () => void;
    grpc: (socket: TLSSocket) => void;
    link: (socket: TLSSocket) => void;
  }>,
): Promise<ClusterListener> {
  const { host, port, identity, log } = options;
  const tls = createServer(
    {
      ...contextOptions(identity.current()),
      requestCert: true,
      rejectUnauthorized: false,
      ALPNProtocols: [LINK_PROTOCOL, GRPC_PROTOCOL],
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
    },
    (socket) => {
      if (!isAccepted(socket, options.mayRecover)) {
        const { remoteAddress: peer, authorizationError } = socket;
        log.debug('rejected client certificate', { peer, error: String(authorizationError) });
        socket.destroy();
        return;
      }
      socket.setNoDelay(true);
      if (socket.alpnProtocol === LINK_PROTOCOL) options.link(socket);
      else options.grpc(socket);
    },
  );
  tls.on('tlsClientError', (error, socket) => {
    log.debug('TLS handshake failed', { error: error.message });
    socket.destroy(); // Node leaves the socket open after a handshake timeout, which would leak its descriptor.
  });
  const queue = new HandshakeQueue(systemClock, (socket) => tls.emit('connection', socket));
  const server = createTcpServer(
    { pauseOnConnect: true, keepAlive: true, keepAliveInitialDelay: KEEPALIVE_IDLE_MS },
    (socket) => {
      options.accepted();
      queue.add(socket);
    },
  );
  const stop = identity.onChange((next) => tls.setSecureContext(contextOptions(next)));
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause) => {
      stop();
      const why = `cannot listen on ${host}:${port}: ${messageOf(cause)}`;
      reject(new ShoalError('failed-precondition', why, { cause }));
    });
    server.listen({ host, port, backlog: BACKLOG }, resolve);
  });
  return {
    port: (server.address() as AddressInfo).port,
    close: () => {
      stop();
      server.close();
      queue.close();
    },
  };
}

/**
 * Reports whether to accept a connection. A client without a certificate is accepted, so that it can fetch the root
 * certificate and join.
 */
function isAccepted(socket: TLSSocket, mayRecover: (certificatePem: string) => boolean): boolean {
  if (socket.authorized) return true;
  const { raw } = socket.getPeerCertificate() as Partial<PeerCertificate>;
  return raw === undefined || mayRecover(toPem('CERTIFICATE', raw));
}

/**
 * Returns a client of the link protocol for the manager at `address`. The server must have a manager certificate of the
 * same cluster.
 */
export function clusterLink(address: string, identity: IdentitySource): LinkClient {
  const peer = {
    name: `the manager at ${address}`,
    remedy: 'try again, and check that host with "shoal node ls"',
  };
  const open = () => {
    const { host, port } = parseTarget(address);
    const own = identity.current();
    const socket = connect({
      secureContext: clientContext(own),
      host,
      port,
      ALPNProtocols: [LINK_PROTOCOL],
      servername: 'swarm-manager', // SNI does not allow an IP address.
      checkServerIdentity: (_name, { subject }) => {
        const why = peerRefusal(subject, 'manager', own.holder.clusterId);
        return why === undefined ? undefined : new Error(why);
      },
    });
    socket.setNoDelay(true);
    // Use the stall-aware clock, because the response may already be in the socket while this process is starved of
    // CPU.
    const timer = stallAwareClock(systemClock).after(CONNECT_TIMEOUT_MS, () =>
      socket.destroy(new Error(`no connection to ${address} within ${CONNECT_TIMEOUT_MS} ms`)),
    );
    const done = () => timer.cancel();
    socket.once('secureConnect', done);
    socket.once('close', done);
    return socket;
  };
  return new LinkClient(open, { peer });
}

/** Parses `host:port` or `[v6]:port`. */
export function parseTarget(address: string): { host: string; port: number } {
  const colon = address.lastIndexOf(':');
  const port = Number(address.slice(colon + 1));
  const host = address.slice(0, colon).replace(/^\[(.*)\]$/, '$1');
  if (colon < 1 || !Number.isInteger(port) || port < 0 || port > 65_535) {
    throw new ShoalError('invalid-argument', `"${address}" is not host:port`);
  }
  return { host, port };
}

/**
 * Returns the caller for a certificate whose chain TLS has verified, or undefined if it has expired or is not a node
 * certificate.
 */
export function callerOf(certificate: PeerCertificate | undefined): Caller | undefined {
  if (certificate === undefined) return undefined;
  // The handshake also checks the expiry, but a connection can outlive its certificate.
  if (Date.parse(certificate.valid_to) < Date.now()) return undefined;
  const holder = holderOf(certificate.subject);
  return holder === undefined ? undefined : { ...holder, local: false };
}
