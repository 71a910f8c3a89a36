import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { IMAGE as DEMO_IMAGE, type Host, TestCluster } from '../e2e/support/cluster.ts';
import { IMAGE, TARGET } from './api-samples.ts';

const CLOSED_PORT = 'http://127.0.0.1:9';
const SETTINGS = {
  dns: ['127.0.0.1'],
  proxies: {
    'http-proxy': CLOSED_PORT,
    'https-proxy': CLOSED_PORT,
    'no-proxy': 'localhost,127.0.0.0/8',
  },
};
const KINDS = [
  'services',
  'containers',
  'networks',
  'volumes',
  'secrets',
  'configs',
  'users',
  'images',
] as const;

type Json = Record<string, unknown>;

/** A one-host cluster that can only reach itself: its link is down, it has no default route, and its proxy is a closed port. */
export class SealedHost {
  readonly #cluster: TestCluster;
  readonly #directory: string;

  constructor(name: string) {
    this.#cluster = new TestCluster(name);
    this.#directory = join(process.env.SHOAL_LOCAL_STATE ?? '/var/lib/shoal-local', name);
  }

  get host(): Host {
    return this.#cluster.host(1);
  }

  async up(): Promise<void> {
    const settings = join(this.#directory, 'sealed.json');
    await mkdir(this.#directory, { recursive: true });
    await writeFile(settings, JSON.stringify(SETTINGS));
    await writeFile(join(this.#directory, 'shoald.args'), `--config-file\n${settings}\n`);
    await this.#cluster.up(1, 1);
    await this.#cluster.local('partition', '--host', 'h1');
    await this.#cluster.local('exec', '--host', 'h1', '--', 'ip', 'route', 'del', 'default');
    const [node] = await this.#cluster.nodes(this.host);
    // One task runs for the routes that need one. Pausing the node then keeps fuzzed services from starting containers.
    await this.#cluster.create(this.host, 'running', '-d --no-resolve-image --stop-signal KILL');
    await this.#cluster.running(this.host, 'running', 1);
    await this.#cluster.ok(this.host, `node update --availability pause ${node?.ID}`);
  }

  down(): Promise<void> {
    return this.#cluster.down();
  }

  /** Returns the process IDs of shoald and the manager. */
  async daemons(): Promise<string[]> {
    const lines = (await this.#cluster.local('pids', '--host', 'h1')).split('\n');
    return lines.filter((line) => /^shoal(d|-manager) /.test(line)).sort();
  }

  log(): Promise<string> {
    return readFile(join(this.#directory, 'h1/shoald.log'), 'utf8');
  }

  call(method: string, path: string, body?: unknown) {
    return this.#cluster.api(this.host, method, path, body, { timeoutMs: 120_000 });
  }

  /** Throws unless the request succeeds. */
  async read<T = Json>(path: string): Promise<T> {
    const { status, body, text } = await this.call('GET', path);
    if (status !== 200) throw new Error(`GET ${path}: ${status} ${text.slice(0, 500)}`);
    return body as T;
  }

  /** Creates the target of a kind of route, if it does not exist. */
  async createTarget(kind: string): Promise<void> {
    const create = (body: object) =>
      this.call('POST', `/${kind}/create`, { Name: TARGET, ...body });
    if (kind === 'images')
      await this.call('POST', `/images/${DEMO_IMAGE}/tag?repo=${IMAGE.replace(':', '&tag=')}`);
    if (kind === 'networks' || kind === 'volumes') await create({});
    if (kind === 'secrets' || kind === 'configs') await create({ Data: 'dmFsdWU=' });
    if (kind === 'users') await create({ Role: 'viewer' });
    if (kind === 'services' && (await this.call('GET', `/services/${TARGET}`)).status === 404) {
      await create({ TaskTemplate: { ContainerSpec: { Image: IMAGE } } });
    }
    if (kind !== 'containers') return;
    const config = { Image: DEMO_IMAGE, StopSignal: 'KILL', HostConfig: { NetworkMode: 'bridge' } };
    await this.call('POST', `/containers/create?name=${TARGET}`, config);
    await this.call('POST', `/containers/${TARGET}/unpause`);
    await this.call('POST', `/containers/${TARGET}/start`);
  }

  async createTargets(): Promise<void> {
    for (const kind of KINDS.toReversed()) await this.createTarget(kind);
    const paths = [`/images/${IMAGE}/json`, `/containers/${TARGET}/top`, `/services/${TARGET}`];
    for (const path of paths) await this.read(path);
  }

  /** Lists, inspects and removes the objects of a kind that requests created. Throws if one of them broke these calls. */
  async removeCreated(kind: string): Promise<void> {
    if (!(KINDS as readonly string[]).includes(kind)) return;
    const listed = await this.read<Json[] | { Volumes: Json[] }>(
      /containers|images/.test(kind) ? `/${kind}/json?all=1` : `/${kind}`,
    );
    for (const object of Array.isArray(listed) ? listed : listed.Volumes) {
      const names = [
        object.Name,
        (object.Spec as Json | undefined)?.Name,
        object.Names,
        object.RepoTags,
      ].flat();
      const isKept = (name: unknown) =>
        [TARGET, `/${TARGET}`, DEMO_IMAGE, 'ingress', 'running'].includes(String(name));
      if (names.some(isKept) || (object.Labels as Json | null)?.['com.docker.swarm.task.id'])
        continue;
      const path = `/${kind}/${encodeURIComponent(String(object.ID ?? object.Id ?? object.Name))}`;
      const reads = {
        containers: ['/json', '/logs?stdout=1&details=1'],
        images: ['/json', '/history'],
        users: [],
      }[kind] ?? [''];
      for (const [method, suffix] of [
        ...reads.map((each) => ['GET', each] as const),
        ['DELETE', '?force=1&v=1'] as const,
      ]) {
        const { status, text } = await this.call(method, path + suffix);
        if (status === 500) throw new Error(`${method} ${path}${suffix}: ${text.slice(0, 500)}`);
      }
    }
  }
}
