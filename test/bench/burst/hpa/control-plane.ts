// Runs Kubernetes' control plane in the namespaces of a cluster's first host. Its processes stop with that host.
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, request } from 'node:http';
import { json, text } from 'node:stream/consumers';
import { messageOf } from '../../../../shared/errors.ts';
import { type TestCluster, until } from '../../../e2e/support/cluster.ts';
import { fetchPrograms } from '../containers.ts';

const GATEWAY = '127.0.0.1:8001';
const API_SERVER_PORT = 6443;

/** Starts a program in the background on the first host. Its output goes to the file `log`. */
export async function startOnHost(cluster: TestCluster, log: string, ...command: string[]) {
  const script = '"$@" >"$0" 2>&1 </dev/null &';
  const { code, stderr } = await cluster.exec(cluster.host(1), 'sh', '-c', script, log, ...command);
  if (code !== 0) throw new Error(`cannot start ${command[0]}: ${stderr}`);
}

export class ControlPlane {
  /** The stand-in for metrics-server calls these functions, which return the PodMetrics of a label selector. */
  readonly metrics = new Map<string, () => Promise<unknown[]>>();
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  async start(cluster: TestCluster, flags: readonly string[]): Promise<void> {
    const directory = this.#directory;
    const programs = await fetchPrograms('hpa/kubernetes.sh');
    const start = (name: string, ...args: string[]) =>
      startOnHost(cluster, `${directory}/${name}.log`, `${programs}/${name}`, ...args);
    const token = randomUUID();
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    await writeFile(`${directory}/key.pem`, privateKey.export({ type: 'sec1', format: 'pem' }));
    await writeFile(`${directory}/tokens.csv`, `${token},admin,admin,system:masters\n`);
    await writeFile(`${directory}/gateway.cfg`, gatewayConfig(directory, token));
    await this.#serveMetrics();
    await startOnHost(
      cluster,
      `${directory}/gateway.log`,
      'haproxy',
      '-f',
      `${directory}/gateway.cfg`,
    );
    await start('etcd', `--data-dir=${directory}/etcd`);
    await start(
      'kube-apiserver',
      '--etcd-servers=http://127.0.0.1:2379',
      '--bind-address=127.0.0.1',
      `--secure-port=${API_SERVER_PORT}`,
      `--advertise-address=${cluster.host(1).address}`,
      `--cert-dir=${directory}/certificates`,
      `--token-auth-file=${directory}/tokens.csv`,
      `--service-account-key-file=${directory}/key.pem`,
      `--service-account-signing-key-file=${directory}/key.pem`,
      '--service-account-issuer=https://kubernetes.test',
      '--service-cluster-ip-range=10.0.0.0/24',
      '--disable-admission-plugins=ServiceAccount',
    );
    await until('kube-apiserver', () => this.call('GET', '/api/v1/namespaces/default')).catch(
      async (error) => {
        const log = await readFile(`${directory}/kube-apiserver.log`, 'utf8');
        throw new Error(`${messageOf(error)}\n${log.slice(-2_000)}`);
      },
    );
    await start(
      'kube-controller-manager',
      `--master=http://${GATEWAY}`,
      '--controllers=deployment,replicaset,horizontalpodautoscaling',
      '--leader-elect=false',
      '--secure-port=0',
      ...flags,
    );
  }

  async call<T>(method: string, path: string, body?: unknown): Promise<T> {
    return (await json(await this.open(method, path, body))) as T;
  }

  /** Returns a successful response whose body has not been read. */
  async open(method: string, path: string, body?: unknown): Promise<IncomingMessage> {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const socketPath = `${this.#directory}/api.sock`;
    const sent = request({ socketPath, method, path, headers: { 'content-type': type } });
    const [response] = (await once(sent.end(JSON.stringify(body)), 'response')) as [
      IncomingMessage,
    ];
    if ((response.statusCode ?? 0) < 300) return response;
    throw new Error(`${method} ${path}: ${response.statusCode} ${await text(response)}`);
  }

  async #serveMetrics(): Promise<void> {
    const server = createServer(async ({ url = '' }, response) => {
      const selector = new URL(url, 'http://metrics').searchParams.get('labelSelector') ?? '';
      try {
        const items = (await this.metrics.get(selector)?.()) ?? [];
        const list = { kind: 'PodMetricsList', apiVersion: 'metrics.k8s.io/v1beta1', items };
        response.setHeader('content-type', 'application/json').end(JSON.stringify(list));
      } catch (error) {
        response.writeHead(500).end(messageOf(error));
      }
    });
    await once(server.listen(`${this.#directory}/metrics.sock`).unref(), 'listening');
  }
}

/** Returns the configuration of a proxy that authenticates to the API server, and replaces its aggregation layer. */
function gatewayConfig(directory: string, token: string): string {
  return `defaults
  mode http
  timeout connect 5s
  timeout client 1h
  timeout server 1h
listen api
  bind ${GATEWAY}
  bind unix@${directory}/api.sock
  http-request set-header authorization "Bearer ${token}"
  use_backend metrics if { path_beg /apis/metrics.k8s.io/ }
  server api 127.0.0.1:${API_SERVER_PORT} ssl verify none
backend metrics
  server metrics unix@${directory}/metrics.sock
`;
}
