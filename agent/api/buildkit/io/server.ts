import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';
import type { Clock } from '../../../../shared/clock.ts';
import { newId } from '../../../../shared/ids.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Random } from '../../../../shared/random.ts';
import { SHOAL_VERSION } from '../../../../shared/version.ts';
import type { Builder } from '../../../builder/types.ts';
import type { DiskMonitor } from '../../../containers/disk/monitor.ts';
import type { EventBus } from '../../../containers/events/events.ts';
import { diskSpace } from '../../../host/disk/io/disk-space.ts';
import { limitBytes } from '../../../host/disk/limits.ts';
import type { FileTool } from '../../../host/file-tool/io/file-tool.ts';
import { sha256 } from '../../../image/io/digest.ts';
import type { Images } from '../../../image/types.ts';
import type { Http2Handler } from '../../http/io/http2.ts';
import { Builds } from '../builds.ts';
import { BuildHistory } from '../history/build-history.ts';
import { HistoryDirectory } from '../history/io/history-directory.ts';
import type { SessionInputs } from '../session-inputs.ts';
import type { Sessions } from '../sessions.ts';
import { exportCache } from './cache-exports.ts';
import { contentService } from './content-service.ts';
import { controlService } from './control-service.ts';
import { exportResult } from './exports.ts';
import { gatewayService } from './gateway-service.ts';
import { serveCalls } from './grpc-service.ts';
import { SessionConnection, type SessionHeaders } from './session-connection.ts';

const SESSION = '/session';
const CALLS = '/grpc';

export type BuildkitServerOptions = Readonly<{
  deps: Readonly<{
    builder?: Builder;
    disk: DiskMonitor;
    events: EventBus;
    images: Images;
    sessions: Sessions;
    sessionInputs: SessionInputs;
    host: Readonly<{ architecture: string; hostname: string }>;
    clock: Clock;
    random: Random;
    log: Log;
  }>;
  tool: FileTool;
  /** Dedicated directory for the build history. */
  historyDir: string;
  /** Address that `--add-host NAME:host-gateway` resolves to. Empty if it is not configured. */
  hostGateway: string;
}>;

/** Endpoint for BuildKit clients such as buildx, compose and bake. */
export class BuildkitServer implements Http2Handler {
  readonly #options: BuildkitServerOptions;
  #calls: ((socket: Socket) => void) | undefined;
  readonly #history: BuildHistory;

  constructor(options: BuildkitServerOptions) {
    this.#options = options;
    const { clock, log } = options.deps;
    const files = new HistoryDirectory(options.historyDir);
    const maxBytes = () => limitBytes('build-history', diskSpace(options.historyDir).totalBytes);
    this.#history = new BuildHistory({ files, maxBytes, digest: sha256, clock, log });
  }

  serves(path: string): boolean {
    return path === SESSION || path === CALLS;
  }

  accept(path: string | undefined, headers: SessionHeaders, socket: Socket): void {
    const { log } = this.#options.deps;

    socket.on('error', (error) =>
      log.debug('BuildKit connection failed', { error: error.message }),
    );
    // Clients upgrade to HTTP/2 with an HTTP/1.1 request, after TLS has already negotiated HTTP/1.1.
    if (socket instanceof TLSSocket) socket.alpnProtocol = 'h2';
    if (path === SESSION) this.#acceptSession(headers, socket);
    else this.#acceptCalls(socket);
  }

  close(): Promise<void> {
    return this.#history.close();
  }

  /** Starts HTTP/2 only when the first bytes arrive, because buildx closes most of its connections unused. */
  #acceptCalls(socket: Socket): void {
    socket.once('data', (first: Buffer) => {
      socket.pause().unshift(first);
      this.#calls ??= this.#serve();
      this.#calls(socket);
    });
    socket.resume();
  }

  #acceptSession(headers: SessionHeaders, connection: Socket | Duplex): void {
    this.#options.deps.sessions.add(new SessionConnection(headers, connection));
  }

  /** Creates the gRPC server. This is deferred until the first client connects, because most hosts never build. */
  #serve(): (socket: Socket) => void {
    const { deps, tool, hostGateway } = this.#options;
    const { builder, events, sessionInputs, images, sessions, host, clock, random, log } = deps;
    const history = this.#history;
    const builds = new Builds({
      history,
      disk: deps.disk,
      builder,
      sessions,
      inputs: sessionInputs.open,
      export: (built, output, target) =>
        exportResult({ images, events, inputs: sessionInputs, tool, clock }, built, output, target),
      exportCache: (built, entry, target) =>
        exportCache({ inputs: sessionInputs, clock }, built, entry, target),
      digest: sha256,
      newId: () => newId(random),
      clock,
      log,
    });
    const worker = {
      id: host.hostname,
      labels: {
        'org.mobyproject.buildkit.worker.executor': 'oci',
        'org.mobyproject.buildkit.worker.hostname': host.hostname,
        // The snapshotter label signals to clients that this builder can export images to them.
        'org.mobyproject.buildkit.worker.snapshotter': 'overlayfs',
        ...(hostGateway !== '' && {
          'org.mobyproject.buildkit.worker.moby.host-gateway-ip': hostGateway,
        }),
      },
      platforms: [{ architecture: host.architecture, os: 'linux', variant: '' }],
      buildkitVersion: { package: 'shoal', version: `v${SHOAL_VERSION}`, revision: '' },
    };
    return serveCalls([
      ...gatewayService(builds, worker),
      ...controlService({
        builds,
        history,
        builder,
        worker,
        acceptSession: (headers, connection) => this.#acceptSession(headers, connection),
        now: () => clock.now(),
      }),
      ...contentService(history),
    ]);
  }
}
