import { mkdir, rm } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import { join } from 'node:path';

type Request = Readonly<{ Name?: string; ID?: string; Opts?: Record<string, string> }>;

/**
 * A volume driver that speaks Docker's plugin protocol. Each volume is a directory and cannot be removed while it is
 * mounted.
 */
export class VolumePlugin {
  /** `Method name` of each call, in order. */
  readonly calls: string[] = [];
  readonly options = new Map<string, Record<string, string>>();
  readonly mounts = new Map<string, Set<string>>();
  /** If true, the plugin accepts requests but never responds. */
  isHanging = false;
  /** If undefined, the plugin does not implement `Capabilities`. */
  scope: string | undefined;
  readonly #folder: string;
  readonly #server: Server;

  constructor(folder: string) {
    this.#folder = folder;
    this.#server = createServer(async (request, response) => {
      let text = '';
      for await (const part of request) text += part;
      if (this.isHanging) return;
      const method = (request.url ?? '').slice(1);
      const body = JSON.parse(text || '{}') as Request;
      this.calls.push(`${method.replace('VolumeDriver.', '')} ${body.Name ?? ''}`.trim());
      const answer = await this.#answer(method, body).catch((error: Error) => ({
        Err: error.message,
      }));
      response.writeHead('Err' in answer && answer.Err !== '' ? 500 : 200);
      response.end(JSON.stringify(answer));
    });
  }

  listen(path: string): Promise<void> {
    return new Promise((resolve) => {
      this.#server.listen(path, resolve);
    });
  }

  close(): Promise<void> {
    this.#server.closeAllConnections();
    return new Promise((resolve) => {
      this.#server.close(() => resolve());
    });
  }

  async #answer(method: string, { Name: name = '', ID: id = '', Opts }: Request): Promise<object> {
    const path = join(this.#folder, name);
    const shown = (one: string) => ({ Name: one, CreatedAt: '2026-01-02T03:04:05Z' });
    if (method === 'Plugin.Activate') return { Implements: ['VolumeDriver'] };
    if (method === 'VolumeDriver.Capabilities' && this.scope !== undefined)
      return { Capabilities: { Scope: this.scope } };
    if (method === 'VolumeDriver.List') return { Volumes: [...this.options.keys()].map(shown) };
    if (method === 'VolumeDriver.Create') {
      if (Opts?.size === 'huge') throw new Error('no room for that');
      await mkdir(path, { recursive: true });
      this.options.set(name, Opts ?? {});
      return { Err: '' };
    }
    if (!this.options.has(name)) throw new Error(`no volume ${name}`);
    const mounts = this.mounts.get(name) ?? new Set();
    this.mounts.set(name, mounts);
    switch (method) {
      case 'VolumeDriver.Get':
        return { Volume: shown(name) };
      case 'VolumeDriver.Mount':
        mounts.add(id);
        return { Mountpoint: path };
      case 'VolumeDriver.Unmount':
        if (!mounts.delete(id)) throw new Error(`${id} has not mounted ${name}`);
        return { Err: '' };
      case 'VolumeDriver.Remove':
        if (mounts.size > 0) throw new Error(`volume ${name} is mounted`);
        this.options.delete(name);
        await rm(path, { recursive: true, force: true });
        return { Err: '' };
      default:
        throw new Error(`unknown method ${method}`);
    }
  }
}
