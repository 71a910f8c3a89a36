import { chmod, mkdir, mkdtemp, rm } from 'node:fs/promises';
import { createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import { BytesMessage } from '../../../../shared/gen/buildkit/common.ts';
import {
  CheckAgentRequest,
  CredentialsRequest,
  CredentialsResponse,
  FetchTokenRequest,
  FetchTokenResponse,
  GetSecretRequest,
  GetSecretResponse,
} from '../../../../shared/gen/buildkit/session.ts';
import { drained } from '../../../../shared/io/drained.ts';
import type { Log } from '../../../../shared/log.ts';
import type { ClientSecrets } from '../../../builder/types.ts';
import type { RegistryAuth } from '../../../image/types.ts';
import { callClient, type Session } from '../sessions.ts';

const GET_SECRET = '/moby.buildkit.secrets.v1.Secrets/GetSecret';
const CREDENTIALS = '/moby.filesync.v1.Auth/Credentials';
const FETCH_TOKEN = '/moby.filesync.v1.Auth/FetchToken';
const CHECK_AGENT = '/moby.sshforward.v1.SSH/CheckAgent';
const FORWARD_AGENT = '/moby.sshforward.v1.SSH/ForwardAgent';
const DEFAULT_AGENT = 'default';
/** Connection limit per build. ssh opens one connection for each command. */
const MAX_AGENT_CONNECTIONS = 32;
/** Names of Docker Hub. Clients look up its credentials under `DOCKER_HUB_HOST`. */
const DOCKER_HUB = ['docker.io', 'index.docker.io'];
const DOCKER_HUB_HOST = 'registry-1.docker.io';

/** Fetches secrets and credentials from a session's client, and forwards its SSH agents. */
export class SessionClient implements ClientSecrets {
  readonly #session: Session;
  readonly #directory: string;
  readonly #log: Log;
  readonly #agents = new Map<string, Promise<string | undefined>>();
  readonly #closing: (() => Promise<void>)[] = [];

  /** Creates agent sockets in `folder`, whose path must be short enough for a Unix socket address. */
  constructor(session: Session, options: Readonly<{ folder: string; log: Log }>) {
    this.#session = session;
    this.#directory = options.folder;
    this.#log = options.log;
  }

  async secret(id: string, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const request = GetSecretRequest.encode({ id }).finish();
    const answer = await this.#callClient(GET_SECRET, request, signal);
    return answer && GetSecretResponse.decode(answer).data;
  }

  async credentials(registry: string, signal: AbortSignal): Promise<RegistryAuth | undefined> {
    const host = DOCKER_HUB.includes(registry) ? DOCKER_HUB_HOST : registry;
    const request = CredentialsRequest.encode({ host }).finish();
    const answer = await this.#callClient(CREDENTIALS, request, signal);
    if (answer === undefined) return undefined;
    const { username, secret } = CredentialsResponse.decode(answer);
    if (secret === '') return this.#registryToken(host, signal);
    // An identity token from `docker login` has no username.
    return username === ''
      ? { username, password: '', identityToken: secret }
      : { username, password: secret, identityToken: '' };
  }

  sshSocket(id: string, signal: AbortSignal): Promise<string | undefined> {
    const name = id || DEFAULT_AGENT;
    const known = this.#agents.get(name) ?? this.#openAgent(name, signal);
    this.#agents.set(name, known);
    return known;
  }

  async close(): Promise<void> {
    for (const close of this.#closing.splice(0)) await close();
  }

  /**
   * Returns the `registrytoken` value from the client's Docker configuration, which the client reveals only through the
   * FetchToken call. The request names no token server, so a client without such a token returns an error immediately
   * and makes no network request.
   */
  async #registryToken(host: string, signal: AbortSignal): Promise<RegistryAuth | undefined> {
    const request = FetchTokenRequest.encode({ host }).finish();
    const answer = await this.#callClient(FETCH_TOKEN, request, signal).catch((error: unknown) => {
      if (signal.aborted || this.#session.closed.aborted || !isShoalError(error)) throw error;
      return undefined;
    });
    const registryToken = answer && FetchTokenResponse.decode(answer).token;
    return registryToken
      ? { username: '', password: '', identityToken: '', registryToken }
      : undefined;
  }

  /** Calls a method on the client. Returns undefined if the client lacks the method or the requested item. */
  async #callClient(
    method: string,
    request: Uint8Array,
    signal: AbortSignal,
  ): Promise<Uint8Array | undefined> {
    if (!this.#session.offers(method)) return undefined;
    try {
      return await callClient(this.#session, method, request, signal);
    } catch (error) {
      if (isShoalError(error, 'not-found') || isShoalError(error, 'unimplemented'))
        return undefined;
      throw error;
    }
  }

  async #openAgent(id: string, signal: AbortSignal): Promise<string | undefined> {
    const request = CheckAgentRequest.encode({ id }).finish();
    const answer = await this.#callClient(CHECK_AGENT, request, signal).catch((error: unknown) => {
      // buildx rejects an unknown SSH agent id without a specific status code, so treat any error from the client as
      // "no such agent".
      if (signal.aborted || this.#session.closed.aborted || !isShoalError(error)) throw error;
      return undefined;
    });
    if (answer === undefined) return undefined;
    await mkdir(this.#directory, { recursive: true, mode: 0o711 });
    const directory = await mkdtemp(join(this.#directory, 'ssh-'));
    const path = join(directory, 'agent');
    // A client can half-close the connection and wait for the response.
    const server = createServer({ allowHalfOpen: true }, (socket) => this.#forward(id, socket));
    server.maxConnections = MAX_AGENT_CONNECTIONS;
    this.#closing.push(() => closeAgent(server, directory));
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen(path, resolve);
    });
    await chmod(path, 0o600);
    return path;
  }

  #forward(id: string, socket: Socket): void {
    const gone = new AbortController();
    socket.once('close', () =>
      gone.abort(new ShoalError('cancelled', 'the SSH agent connection was closed')),
    );
    socket.on('error', () => socket.destroy());
    this.#exchange(id, socket, gone.signal).catch((error: unknown) => {
      if (!gone.signal.aborted) {
        this.#log.warn("failed to forward a connection to the client's SSH agent", {
          error: messageOf(error),
        });
      }
      socket.destroy();
    });
  }

  async #exchange(id: string, socket: Socket, signal: AbortSignal): Promise<void> {
    const metadata = [['buildkit.ssh.id', id]] as const;
    const call = this.#session.call(FORWARD_AGENT, { metadata, signal });
    const send = async () => {
      for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
        await call.send(BytesMessage.encode({ data: chunk as Buffer }).finish());
      }
      call.end();
    };
    const receive = async () => {
      for await (const message of call.messages) {
        const { data } = BytesMessage.decode(message);
        if (!socket.write(data)) await drained(socket);
      }
      socket.end();
    };
    await Promise.all([send(), receive()]);
  }
}

async function closeAgent(server: Server, directory: string): Promise<void> {
  server.close();
  await rm(directory, { recursive: true, force: true });
}
