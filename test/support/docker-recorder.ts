import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Limiter } from '../../shared/async/limiter.ts';

const run = promisify(execFile);
const API = '1.48';

/** A fake daemon that records the docker CLI's container create requests, to show what each flag sends. */
export class DockerRecorder {
  /** Temporary directory. It also holds the CLI's configuration, so that the current user's logins have no effect. */
  readonly folder: string;
  readonly #server: Server;
  /** Runs one command at a time, because a request does not identify the command that sent it. */
  readonly #turns = new Limiter(1);
  #created: { url: string; body: unknown } | undefined;

  private constructor(folder: string) {
    this.folder = folder;
    this.#server = createServer((request, response) => {
      const parts: Buffer[] = [];
      request.on('data', (part: Buffer) => parts.push(part));
      request.on('end', () => {
        response.setHeader('Api-Version', API);
        response.setHeader('Ostype', 'linux');
        response.setHeader('Content-Type', 'application/json');
        const url = request.url ?? '';
        if (url.includes('/_ping')) return response.end(request.method === 'HEAD' ? '' : 'OK');
        if (!url.includes('/containers/create')) {
          response.statusCode = 404;
          return response.end('{"message":"only containers are created here"}');
        }
        this.#created = { url, body: JSON.parse(Buffer.concat(parts).toString()) };
        response.statusCode = 201;
        return response.end('{"Id":"made","Warnings":[]}');
      });
    });
  }

  static async start(): Promise<DockerRecorder> {
    const recorder = new DockerRecorder(await mkdtemp(join(tmpdir(), 'shoal-cli-')));
    await new Promise<void>((done) => recorder.#server.listen(recorder.#socket, done));
    return recorder;
  }

  async stop(): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((done) => this.#server.close(done));
    await rm(this.folder, { recursive: true, force: true });
  }

  /** Writes a file for flags that read one, and returns its path. */
  async file(name: string, text: string): Promise<string> {
    const path = join(this.folder, name);
    await writeFile(path, text);
    return path;
  }

  /** Returns the request that `docker create FLAGS IMAGE COMMAND` sends. Throws the CLI's error if it sends none. */
  create(
    flags: readonly string[],
    command: readonly string[] = ['true'],
  ): Promise<{ url: string; body: unknown }> {
    return this.#turns.run(() => this.#create(flags, command));
  }

  async #create(flags: readonly string[], command: readonly string[]) {
    this.#created = undefined;
    const args = ['-H', `unix://${this.#socket}`, 'create', ...flags, 'box:1', ...command];
    const env = { ...process.env, DOCKER_CONFIG: this.folder, DOCKER_CONTENT_TRUST: '0' };
    await run('docker', args, { env, timeout: 30_000 });
    if (this.#created === undefined) throw new Error('docker created nothing');
    return this.#created;
  }

  get #socket(): string {
    return join(this.folder, 'docker.sock');
  }
}
