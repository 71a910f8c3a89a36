// Fuzzes the Engine API of a real host. Each seed sends one mutated request to one route.
import { connect } from 'node:net';
import type { EngineDeps } from '../../agent/api/engine/deps.ts';
import { engineRoutes } from '../../agent/api/engine/routes/all.ts';
import { volumeRoutes } from '../../agent/api/relay/volume-routes.ts';
import { type FuzzedRequest, fuzzedRequest, type Variables } from './api-requests.ts';
import { SAMPLES, TARGET } from './api-samples.ts';
import { Dice } from './dice.ts';
import type { SealedHost } from './sealed-host.ts';

const ENGINE_ROUTES = engineRoutes({} as EngineDeps);
export const ALL_ROUTES = [
  ...ENGINE_ROUTES.map(([route]) => route),
  ...volumeRoutes(ENGINE_ROUTES).map(([route]) => route.replace(' ', ' /nodes/{node}')),
];
/** Consecutive seeds go through this list: every route once, then more requests for the routes with large inputs. */
const ROUTES = [
  ...ALL_ROUTES,
  ...ALL_ROUTES.flatMap((route) => {
    const samples = SAMPLES[route] ?? [];
    const size = samples.some(({ archive }) => archive) ? 1_200 : JSON.stringify(samples).length;
    return Array<string>(Math.floor(size / 100)).fill(route);
  }),
];

const HANG_MS = 120_000;
const WAITING_MS = 500;
/** Responses with status 500 that are not caused by invalid input. */
const EXPECTED_500 = [/127\.0\.0\.1:9\b/, /update out of sequence/];
/** Messages of JavaScript's and Node's own errors, which show that input was used without validation. */
const PROGRAMMING_ERROR =
  /is not a function|is not iterable|Cannot read properties|Cannot convert|Cannot destructure|call stack size|Invalid (time value|array length|string length)|must be of type|without null bytes|It must be [<>]=|invalid u?int ?(32|64)/;

export type ApiResult = Readonly<{
  statuses: Readonly<Record<string, number>>;
  findings: readonly string[];
}>;

/** `only` restricts the run to routes that contain this string. */
export async function fuzzApi(
  host: SealedHost,
  firstSeed: number,
  count: number,
  only = '',
): Promise<ApiResult> {
  const routes = ROUTES.filter((route) => route.includes(only));
  const statuses: Record<string, number> = {};
  const findings: string[] = [];
  const daemons = await host.daemons();
  await host.createTargets();
  for (let seed = firstSeed; seed < firstSeed + count; seed++) {
    const route = routes[seed % routes.length] ?? '';
    const request = fuzzedRequest(new Dice(seed), route, await variablesOf(host, route));
    const report = (problem: string) =>
      findings.push(`seed ${seed}: ${problem}\n  ${request.summary.slice(0, 2_500)}`);
    try {
      const response = await send(host.host.socket, request);
      const status = /^HTTP\/1\.1 (\d+)/.exec(response)?.[1] ?? 'none';
      const body = response.slice(response.indexOf('\r\n\r\n')).trim();
      statuses[status] = (statuses[status] ?? 0) + 1;
      // A client that disconnects early can miss the body.
      const isUnexpected =
        status === '500'
          ? body !== '' && !EXPECTED_500.some((each) => each.test(body))
          : status === 'none' && request.disconnect === 'at-end';
      if (isUnexpected || PROGRAMMING_ERROR.test(body))
        report(`status ${status} ${body.slice(0, 400)}`);
      await host.read('/_ping');
      const created = route === 'POST /containers/create' && /"Id":"(\w+)"/.exec(body)?.[1];
      if (created) {
        // As in Docker, the OCI runtime's errors have status 500.
        const { text } = await host.call('POST', `/containers/${created}/start`);
        if (PROGRAMMING_ERROR.test(text)) report(`start: ${text.slice(0, 400)}`);
      }
      if (!/^(GET|HEAD) /.test(route) && !/^[45]/.test(status)) await restore(host, route);
    } catch (error) {
      report(String(error));
      if (String(await host.daemons()) !== String(daemons)) break;
    }
  }
  if (String(await host.daemons()) !== String(daemons))
    findings.push('shoald or the manager was restarted');
  const lines = (await host.log()).split('\n').filter((line) => PROGRAMMING_ERROR.test(line));
  return {
    statuses,
    findings: [...findings, ...lines.map((line) => `log: ${line.slice(0, 600)}`)],
  };
}

/** Removes what a request created and recreates what it removed, so that a seed rarely depends on earlier ones. */
async function restore(host: SealedHost, route: string): Promise<void> {
  const first = route.replace('/nodes/{node}', '').split('/')[1] ?? '';
  const kind = first === 'commit' || first === 'build' ? 'images' : first;
  await host.removeCreated(kind);
  await host.createTarget(kind);
}

async function variablesOf(host: SealedHost, route: string): Promise<Variables> {
  type Stored = { ID: string; Version: { Index: number } };
  const kind = route.split('/')[1];
  const variables: Record<string, string> = {};
  if (kind === 'exec') {
    const { body } = await host.call('POST', `/containers/${TARGET}/exec`, {
      Cmd: ['cat'],
      AttachStdin: true,
      AttachStdout: true,
    });
    variables.exec = (body as { Id: string }).Id;
  }
  if (!/nodes|tasks|services|secrets|configs|swarm/.test(kind ?? '')) return variables;
  const first = async (path: string) => (await host.read<Stored[]>(path))[0];
  variables.node = (await first('/nodes'))?.ID ?? '';
  // A mutated name such as `0` can be a prefix of the service's random ID, so a request can have removed the service.
  const isRemoved = (await host.call('GET', '/services/running')).status === 404;
  const filter = isRemoved ? '' : '?filters={"service":["running"]}';
  variables.task = (await first(`/tasks${filter}`))?.ID ?? '';
  variables.secret = (await first(`/secrets?filters={"name":["${TARGET}"]}`))?.ID ?? '';
  const path =
    { swarm: '/swarm', nodes: `/nodes/${variables.node}` }[kind ?? ''] ?? `/${kind}/${TARGET}`;
  const { body } = await host.call('GET', path);
  variables.version = String((body as Partial<Stored>).Version?.Index ?? 1);
  return variables;
}

/** Returns the start of the response. Rejects if the server neither responds nor closes the connection. */
function send(
  socketPath: string,
  { bytes, disconnect, afterUpgrade }: FuzzedRequest,
): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(socketPath);
    let response = '';
    socket.setTimeout(disconnect === 'at-end' ? HANG_MS : WAITING_MS, () => {
      if (disconnect === 'at-end') reject(new Error('the response did not end'));
      socket.destroy();
    });
    socket.on('data', (chunk) => {
      const isFirst = response === '';
      if (response.length < 20_000) response += chunk;
      if (isFirst && response.startsWith('HTTP/1.1 101'))
        socket.write(afterUpgrade, () => socket.destroy());
      else if (disconnect !== 'at-end') socket.destroy();
    });
    // A reset shows as a missing response.
    socket.on('error', () => undefined);
    socket.on('close', () => resolve(response));
    socket.write(bytes, () => {
      if (disconnect === 'at-once') socket.destroy();
      if (disconnect === 'half-close') socket.end();
    });
  });
}
