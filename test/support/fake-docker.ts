// A fake single-host Docker Swarm on a Unix socket, with the API calls that `shoal migrate` uses. A service has a task
// as long as it has replicas.
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { pack } from 'tar-stream';
import { frame } from '../../shared/docker/stream-frames.ts';

type Service = { ID: string; Version: { Index: number }; Spec: Record<string, unknown> };
type Answer = Readonly<{ status?: number; body?: unknown; bytes?: Uint8Array }>;

const HOST = 'h1';
const IMAGE = `sha256:${'c'.repeat(64)}`;

export class FakeDocker {
  readonly address: string;
  readonly services = new Map<string, Service>();
  readonly secrets = new Map<string, string>();
  readonly configs: object[] = [];
  readonly networks: object[] = [];
  readonly volumes = new Map<string, Readonly<Record<string, string>>>();
  /** Containers in the format of inspect. Start and stop requests update `State.Running`. */
  readonly containers = new Map<string, { State: { Running: boolean } }>();
  /** Every mutating call, in order. */
  readonly changes: string[] = [];
  /** Called when a volume's archive is requested. Returning false drops the connection. */
  onArchive: () => boolean = () => true;
  /** Returning true drops the connection of a request without applying it, as a restart of the daemon does. */
  restartsAt: (call: string) => boolean = () => false;
  /** Modification time of all files in volumes. */
  modifiedAt = new Date(1_000);
  /** Number of helper images that the command created and has not removed. */
  helperImages = 0;
  readonly #folder: string;
  readonly #server = createServer((request, response) => {
    this.#answer(request, response).catch((error: Error) => response.destroy(error));
  });
  readonly #made = new Map<string, Record<string, unknown>>();

  static async start(): Promise<FakeDocker> {
    const docker = new FakeDocker(await mkdtemp(join(tmpdir(), 'shoal-docker-')));
    await new Promise<void>((done) => docker.#server.listen(join(docker.#folder, 'sock'), done));
    return docker;
  }

  private constructor(folder: string) {
    this.#folder = folder;
    this.address = `unix://${join(folder, 'sock')}`;
  }

  async close(): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((done) => this.#server.close(done));
    await rm(this.#folder, { recursive: true });
  }

  addService(name: string, spec: object): void {
    this.services.set(`old-${name}`, {
      ID: `old-${name}`,
      Version: { Index: 1 },
      Spec: { Name: name, Mode: { Replicated: { Replicas: 1 } }, ...spec },
    });
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname: path, searchParams: query } = new URL(request.url ?? '', 'http://docker');
    const method = request.method ?? '';
    const sent = await buffer(request);
    if (this.restartsAt(`${method} ${path}`)) return void response.destroy();
    const isJson = request.headers['content-type'] === 'application/json' && sent.length > 0;
    const body = isJson ? (JSON.parse(sent.toString()) as Record<string, unknown>) : {};
    if (method !== 'GET' && !path.includes('exec')) this.changes.push(`${method} ${path}`);
    if (/^\/containers\/\w+\/archive$/.test(path)) return this.#archive(path, response);
    const found = this.#route(`${method} ${path}`, body, query);
    response.statusCode = found?.status ?? (found === undefined ? 404 : 200);
    response.end(found?.bytes ?? JSON.stringify(found?.body ?? { message: `no ${path}` }));
  }

  #route(call: string, body: Record<string, unknown>, query: URLSearchParams): Answer | undefined {
    const [, kind, id = '', action = ''] =
      /^\w+ \/(\w+)(?:\/([^/]+))?(?:\/(\w+))?/.exec(call) ?? [];
    switch (`${call.split(' ')[0]} ${kind} ${action}`.trim()) {
      case 'GET version':
        return { body: { Platform: { Name: 'Docker Engine' } } };
      case 'GET info':
        return {
          body: {
            Name: HOST,
            Swarm: { NodeID: 'n1', LocalNodeState: 'active', ControlAvailable: true },
          },
        };
      case 'GET swarm':
        return { body: { DefaultAddrPool: ['10.0.0.0/8'], SubnetSize: 24 } };
      case 'GET nodes': {
        const Spec = { Role: 'manager', Availability: 'active', Labels: { disk: 'ssd' } };
        const node = { ID: 'n1', Version: { Index: 1 }, Spec, Status: { Addr: '10.0.0.1' } };
        return { body: [{ ...node, Description: { Hostname: HOST } }] };
      }
      case 'GET services': {
        const { label } = JSON.parse(query.get('filters') ?? '{}') as { label?: string[] };
        const isWanted = ({ Spec }: Service) =>
          label === undefined || Object.hasOwn(Spec.Labels ?? {}, label[0] ?? '');
        const all = [...this.services.values()].filter(isWanted);
        return { body: id === '' ? all : this.services.get(id) };
      }
      case 'POST services':
        this.services.set('helper', { ID: 'helper', Version: { Index: 1 }, Spec: body });
        return { status: 201, body: { ID: 'helper' } };
      case 'POST services update': {
        const service = this.services.get(id);
        if (service?.Version.Index !== Number(query.get('version'))) return { status: 500 };
        this.services.set(id, {
          ID: id,
          Version: { Index: service.Version.Index + 1 },
          Spec: body,
        });
        return { body: {} };
      }
      case 'DELETE services':
        this.services.delete(id);
        return { body: {} };
      case 'GET tasks': {
        const { service = [] } = JSON.parse(query.get('filters') ?? '{}') as { service?: string[] };
        return { body: this.#tasks().filter((one) => !service[0] || one.ServiceID === service[0]) };
      }
      case 'GET secrets':
        return {
          body: [...this.secrets.keys()].map((Name) => ({ ID: `id-${Name}`, Spec: { Name } })),
        };
      case 'GET configs':
        return { body: this.configs };
      case 'GET networks':
        return id === '' ? { body: this.networks } : undefined;
      case 'GET volumes':
        return {
          body: { Volumes: [...this.volumes.keys()].map((Name) => ({ Name, Driver: 'local' })) },
        };
      case 'GET images':
        if (query.has('filters')) return { body: this.helperImages > 0 ? [{ Id: IMAGE }] : [] };
        return { body: [{ Id: `sha256:${'ab'.repeat(32)}`, RepoTags: ['web:1'], Size: 1 }] };
      case 'POST images':
        this.helperImages++;
        return { body: { status: IMAGE } };
      case 'DELETE images':
        this.helperImages--;
        return { body: [] };
      case 'GET containers':
        if (query.has('filters')) return { body: [] };
        return { body: [...this.containers.keys()].map((Id) => ({ Id, Labels: {} })) };
      case 'GET containers json':
        return { body: this.containers.get(id) };
      case 'POST containers':
        this.#made.set('helper', body);
        return { status: 201, body: { Id: 'helper' } };
      case 'POST containers start':
      case 'POST containers stop': {
        const container = this.containers.get(id);
        if (container) container.State.Running = action === 'start';
        return { body: {} };
      }
      case 'POST containers update':
      case 'DELETE containers':
        return { body: {} };
      case 'POST containers exec': {
        const [, path = ''] = body.Cmd as string[];
        return { status: 201, body: { Id: path.split('/').at(-1) } };
      }
      case 'POST exec start':
        return { bytes: frame(1, Buffer.from(this.#secretAt(Number(id)))) };
      case 'GET exec json':
        return { body: { ExitCode: 0 } };
      default:
        return undefined;
    }
  }

  #tasks() {
    return [...this.services.values()].flatMap(({ ID, Spec }) => {
      const { Replicated } = Spec.Mode as { Replicated?: { Replicas: number } };
      const Status = { State: 'running', ContainerStatus: { ContainerID: 'c1' } };
      return Replicated?.Replicas === 0 ? [] : [{ ServiceID: ID, NodeID: 'n1', Status }];
    });
  }

  /** Returns the value of the secret at this index in the helper service's spec. */
  #secretAt(index: number): string {
    const spec = this.services.get('helper')?.Spec as {
      TaskTemplate: { ContainerSpec: { Secrets: { SecretName: string }[] } };
    };
    const name = spec.TaskTemplate.ContainerSpec.Secrets[index]?.SecretName ?? '';
    return this.secrets.get(name) ?? '';
  }

  #archive(path: string, response: ServerResponse): void {
    const { HostConfig } = this.#made.get(path.split('/')[2] ?? '') as {
      HostConfig: { Mounts: { Source: string }[] };
    };
    const files = this.volumes.get(HostConfig.Mounts[0]?.Source ?? '') ?? {};
    const tar = pack();
    const mtime = this.modifiedAt;
    tar.entry({ name: 'data/', type: 'directory', mtime });
    for (const [name, text] of Object.entries(files))
      tar.entry({ name: `data/${name}`, mtime }, text);
    if (!this.onArchive()) {
      response.destroy();
      return;
    }
    tar.finalize();
    tar.pipe(response);
  }
}
