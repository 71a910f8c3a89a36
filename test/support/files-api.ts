// Serves the Engine API's container file endpoints to the docker CLI, backed by a real containerd.
import { spawn } from 'node:child_process';
import { rmSync } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { engineDispatch } from '../../agent/api/engine/dispatch.ts';
import { EngineServer } from '../../agent/api/engine/io/server.ts';
import { archiveRoutes } from '../../agent/api/engine/routes/archive.ts';
import { changeRoutes } from '../../agent/api/engine/routes/changes.ts';
import { commitRoutes } from '../../agent/api/engine/routes/commit.ts';
import { exportRoutes } from '../../agent/api/engine/routes/export.ts';
import { empty } from '../../agent/api/http/http.ts';
import { LocalEventBus } from '../../agent/containers/events/events.ts';
import { ContainerFiles } from '../../agent/containers/files/container-files.ts';
import { ContainerLayers } from '../../agent/containers/files/io/container-layers.ts';
import { FileTool } from '../../agent/host/file-tool/io/file-tool.ts';
import { systemClock } from '../../shared/io/system.ts';
import { silentLog } from '../../shared/log.ts';
import { TestHost } from './container-host.ts';

export class FilesApi {
  readonly host: TestHost;
  readonly events = new LocalEventBus(systemClock);
  readonly files: ContainerFiles;
  /** Temporary directory for the test's files. */
  readonly folder: string;
  readonly #server: EngineServer;

  /** `version` selects the containerd version, as in `containerdPath`. */
  static async start(version = ''): Promise<FilesApi> {
    const host = await TestHost.start({}, version);
    const api = new FilesApi(host, await mkdtemp(join(tmpdir(), 'shoal-files-')));
    await api.#server.listen();
    return api;
  }

  private constructor(host: TestHost, folder: string) {
    this.host = host;
    this.folder = folder;
    this.files = new ContainerFiles({
      runtime: host.runtime,
      tool: new FileTool(join(host.daemon.folder, 'bin/shoal-files')),
      layers: new ContainerLayers(host.daemon.client()),
    });
    const { files, events } = this;
    const { runtime, images } = host;
    const deps = { runtime, images, files, events, log: silentLog };
    const routes = [
      ['HEAD /_ping', () => empty(200)] as const,
      ...archiveRoutes(deps),
      ...changeRoutes(deps),
      ...exportRoutes(deps),
      ...commitRoutes(deps),
    ];
    this.#server = new EngineServer(engineDispatch(routes), {
      socketPath: join(folder, 'd.sock'),
      log: silentLog,
    });
  }

  /** Runs the docker CLI in the test's directory. */
  docker(args: readonly string[], input: Uint8Array = new Uint8Array()) {
    return new Promise<{ code: number; stdout: Buffer; stderr: string }>((resolve, reject) => {
      const child = spawn('docker', ['-H', `unix://${this.folder}/d.sock`, ...args], {
        cwd: this.folder,
        timeout: 60_000,
        env: { PATH: process.env.PATH, HOME: this.folder },
      });
      const stdout: Buffer[] = [];
      let stderr = '';
      child.stdout.on('data', (chunk) => stdout.push(chunk));
      child.stderr.on('data', (chunk) => {
        stderr += chunk;
      });
      child.stdin.on('error', () => undefined); // The process can exit before it reads all input.
      child.stdin.end(input);
      child.once('error', reject);
      child.once('close', (code) =>
        resolve({ code: code ?? -1, stdout: Buffer.concat(stdout), stderr }),
      );
    });
  }

  /** Shuts down and returns any leaked resources. */
  async close(): Promise<string[]> {
    await this.#server.close();
    rmSync(this.folder, { recursive: true, force: true });
    return this.host.daemon.stop();
  }
}
