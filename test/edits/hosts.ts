import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { pack } from 'tar-stream';
import { BOUNDS, type Host, type TestCluster } from '../e2e/support/cluster.ts';
import { stateDirectory } from '../e2e/support/disks.ts';
import { FakeRegistry, sha256 } from '../support/fake-registry.ts';
import { testProgram } from '../support/programs.ts';
import { until } from '../support/until.ts';
import { PORTS_PER_STACK, REGISTRY } from './author.ts';
import { FAULT_VARIABLE, SEED_FILE, SETTINGS as SETTINGS_DIRECTORY } from './project.ts';

/** Nothing listens on this port, so the hosts cannot reach an external server. */
const CLOSED = 'http://127.0.0.1:9';
const SETTINGS = {
  dns: ['127.0.0.1'],
  'registry-mirrors': [`http://${REGISTRY}`],
  proxies: {
    'http-proxy': CLOSED,
    'https-proxy': CLOSED,
    'no-proxy': 'localhost,127.0.0.0/8,10.0.0.0/8',
  },
};
const FIRST_PORT = 10_000;
/** The number of port ranges below the cluster's dynamic ports. Later stacks use them again. */
const PORT_RANGES = 200;

/**
 * The program of every service. It serves its host name over HTTP and UDP on the port in its first argument, appends each row that it receives to the file `rows`
 * in the given directory, and then records the write in its journal. For the directory `report`, it writes its build, its
 * variables and its files to `/dev/shm/report`.
 */
const PROGRAM = `
: >/journal
case "$${FAULT_VARIABLE}" in
  exit) exit 1 ;;
  hang | error) /busybox mkdir -p /etc/cgi-bin && /busybox cp "/$${FAULT_VARIABLE}" /etc/cgi-bin/index.cgi ;;
esac
/udp-server "\${2:-80}" &
/busybox httpd -h /etc -p "\${2:-80}"
/busybox mkfifo /requests
while read -r directory row; do
  if [ "$directory" = report ]; then
    {
      echo "build=$1"
      /busybox env
      for file in ${SETTINGS_DIRECTORY}/* /run/secrets/* /data*/${SEED_FILE}; do
        [ -f "$file" ] && { read -r text <"$file"; echo "$file=$text"; }
      done
      echo "end=$row"
    } >/dev/shm/report
  else
    echo "$row" >>"$directory/rows" && echo "$row" >>/journal
  fi
done <>/requests
`;

/** `limited` is a registry at its pull limit, which still responds to HEAD. `down` also rejects those requests. */
export type RegistryFault = 'limited' | 'down';

type Layer = Readonly<{ tar: Buffer; gzip: Buffer }>;
export type Result = Readonly<{ code: number; output: string }>;

/** Writes the settings that the hosts need. Call it before the cluster is created. */
export function configureHosts(cluster: TestCluster): void {
  const directory = dirname(dirname(stateDirectory(cluster, 'h1')));
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'daemon.json'), JSON.stringify(SETTINGS));
  writeFileSync(join(directory, 'shoald.args'), `--config-file\n${directory}/daemon.json\n`);
}

/** A running cluster with a registry. Several stacks use it at the same time. */
export class EditHosts {
  readonly cluster: TestCluster;
  readonly manager: Host;
  readonly #projects: string;
  readonly #registry: FakeRegistry;
  readonly #layer: Layer;
  /** The stack that each tag and each digest belongs to. */
  readonly #owners = new Map<string, string>();
  /** By stack. */
  readonly faults = new Map<string, RegistryFault>();
  /** The status with which the download of a layer fails, by its digest. */
  readonly #brokenLayers = new Map<string, number>();
  #tokenApi: Promise<unknown> | undefined;
  #stacks = 0;
  #builds = 0;

  /** `projects` is an empty directory for the projects. It is hidden from the hosts, like a directory on a laptop. */
  static async open(cluster: TestCluster, projects: string): Promise<EditHosts> {
    const machine = cluster.host(1).address.replace(/\d+$/, '254');
    const registry = await new FakeRegistry().start(machine);
    const forward = `busybox nc -ll -p ${REGISTRY.replace(/.*:/, '')} -e busybox nc ${registry.host.replace(':', ' ')}`;
    const script = `mount -t tmpfs none "$0" && { setsid ${forward} </dev/null >/dev/null 2>&1 & }`;
    for (const host of cluster.hosts) {
      const { code, stderr } = await cluster.exec(host, 'sh', '-c', script, projects);
      if (code !== 0) throw new Error(`cannot prepare ${host.name}: ${stderr}`);
    }
    return new EditHosts(cluster, projects, registry, await serviceLayer(projects));
  }

  private constructor(
    cluster: TestCluster,
    projects: string,
    registry: FakeRegistry,
    layer: Layer,
  ) {
    this.cluster = cluster;
    this.manager = cluster.host(1);
    this.#projects = projects;
    this.#registry = registry;
    this.#layer = layer;
    registry.fault = ({ method, url = '' }, response) => {
      const status = this.#brokenLayers.get(url.split('/blobs/')[1] ?? '');
      if (status !== undefined) return Boolean(response.writeHead(status).end());
      const fault = this.faults.get(this.#owners.get(url.split('/manifests/')[1] ?? '') ?? '');
      if (fault === undefined || (fault === 'limited' && method === 'HEAD')) return false;
      const errors = [{ code: 'TOOMANYREQUESTS', message: 'the pull limit is reached' }];
      response.writeHead(429).end(JSON.stringify({ errors }));
      return true;
    };
  }

  close(): Promise<void> {
    return this.#registry.stop();
  }

  /** Returns a name, a directory and a range of ports that no running stack has. */
  allocate(): Readonly<{ stack: string; directory: string; firstPort: number }> {
    const stack = `shop${++this.#stacks}`;
    const firstPort = FIRST_PORT + (this.#stacks % PORT_RANGES) * PORTS_PER_STACK;
    return { stack, directory: join(this.#projects, stack), firstPort };
  }

  /** Pushes a new build, and returns its number. */
  push(stack: string, tag: string, volume: string | undefined, layerStatus?: number): string {
    const build = String(++this.#builds);
    const layers = [this.#layer];
    if (layerStatus !== undefined) {
      // No host has this layer, and none gets as far as unpacking it.
      const tar = Buffer.from(tag);
      const gzip = gzipSync(tar);
      this.#brokenLayers.set(sha256(gzip), layerStatus);
      layers.push({ tar, gzip });
    }
    const { digest } = this.#registry.image(tag, layers, {
      Entrypoint: ['/busybox', 'sh', '/program', build],
      ...(volume !== undefined && { Volumes: { [volume]: {} } }),
    });
    this.#owners.set(tag, stack).set(digest, stack);
    return build;
  }

  /** Creates the user of the CI guide for a stack, and returns its token. */
  async createToken(cli: string, stack: string, directory: string): Promise<string> {
    const run = async (command: string, token?: string) => {
      const { code, output } = await this.shoal(cli, directory, command.split(' '), token);
      if (code !== 0) throw new Error(`shoal ${command}: ${output}`);
      return output;
    };
    this.#tokenApi ??= run('cluster update --token-api');
    await this.#tokenApi;
    await run(`user add ${stack}-ci --role operator --prefix ${stack}_ --prefix ${stack}-`);
    const output = await run(`token create ${stack} --user ${stack}-ci`);
    const token = /^\S+$/m.exec(output)?.[0] ?? '';
    await until('the token to be accepted', () => run('stack ls', token), BOUNDS.timeout);
    return token;
  }

  /** Sends a request to a host's API. Throws unless it succeeds. */
  async request<T>(host: Host, method: string, path: string, body?: unknown): Promise<T> {
    const answer = await this.cluster.api(host, method, path, body);
    if (answer.status >= 300) throw new Error(`${method} ${path}: ${answer.status} ${answer.text}`);
    return answer.body as T;
  }

  /** Runs the client `cli` without a terminal. Both streams go to one file, which keeps the order of their lines. */
  async shoal(
    cli: string,
    directory: string,
    args: readonly string[],
    token?: string,
  ): Promise<Result> {
    const file = `${directory}.output`;
    const fd = openSync(file, 'w');
    const child = spawn(process.execPath, [cli, ...args], {
      cwd: directory,
      env: {
        HOME: this.#projects,
        DOCKER_HOST: token
          ? `https://${this.manager.address}:2378`
          : `unix://${this.manager.socket}`,
        SHOAL_TOKEN: token,
        NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
      },
      stdio: ['ignore', fd, fd],
      timeout: BOUNDS.timeout,
    });
    closeSync(fd);
    const [code] = (await once(child, 'exit')) as [number | null];
    return { code: code ?? 1, output: readFileSync(file, 'utf8') };
  }
}

async function serviceLayer(directory: string): Promise<Layer> {
  const server = join(directory, 'udp-server');
  execFileSync('cc', ['-static', '-s', '-o', server, join(import.meta.dirname, 'udp-server.c')]);
  const archive = pack();
  archive.entry({ name: 'busybox', mode: 0o755 }, readFileSync(testProgram('busybox')));
  archive.entry({ name: 'udp-server', mode: 0o755 }, readFileSync(server));
  archive.entry({ name: 'program' }, PROGRAM);
  archive.entry({ name: 'hang', mode: 0o755 }, '#!/busybox sh\nexec /busybox sleep 600\n');
  archive.entry(
    { name: 'error', mode: 0o755 },
    '#!/busybox sh\nprintf "Status: 500 Error\\r\\n\\r\\n"\n',
  );
  archive.finalize();
  const tar = Buffer.concat(await Array.fromAsync(archive as AsyncIterable<Buffer>));
  return { tar, gzip: gzipSync(tar) };
}
