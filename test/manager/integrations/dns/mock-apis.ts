// Mocks of the DNS APIs of Cloudflare and Hetzner Cloud, with the limits and errors of their documentation. The real ones were not run.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';

export const TOKEN = 'the-api-token';

export type MockRecord = {
  id: string;
  name: string;
  type: string;
  value: string;
  ttl: number;
  proxied?: boolean;
};
type Body = Record<string, never>;
type Reply = readonly [status: number, body: unknown];
type Api = Readonly<{
  error(status: number, message: string): Reply;
  serve(zone: MockZone, request: string, query: URLSearchParams, body: Body): Reply;
}>;

export class MockZone {
  records: MockRecord[] = [];
  /** The replies for the next requests. */
  readonly failures: (readonly [status: number, headers: Record<string, string>])[] = [];
  /** The addresses of all names after each request. */
  readonly history: string[][] = [];
  #ids = 0;

  add(record: Omit<MockRecord, 'id'>): void {
    this.records.push({ ...record, id: String(++this.#ids) });
  }

  of(name: string, type?: string): MockRecord[] {
    return this.records.filter((one) => one.name === name && (type ?? one.type) === one.type);
  }

  remove(records: readonly MockRecord[]): void {
    this.records = this.records.filter((one) => !records.includes(one));
  }
}

const cloudflareError = (status: number, message: string): Reply => [
  status,
  { success: false, errors: [{ code: 1000, message }], result: null },
];

export const CLOUDFLARE: Api = {
  error: cloudflareError,
  serve(zone, request, query, { deletes = [], patches = [], posts = [] }) {
    const name = query.get('name') ?? '';
    if (request === 'GET /zones')
      return [200, { result: name === 'example.com' ? [{ id: 'z' }] : [] }];
    if (request === 'GET /zones/z/dns_records')
      return [
        200,
        { result: zone.of(name).map(({ value, ...rest }) => ({ ...rest, content: value })) },
      ];
    if (request !== 'POST /zones/z/dns_records/batch') return cloudflareError(404, 'No route');
    const byId = ({ id }: Body) => zone.records.find((one) => one.id === id);
    if (![...deletes, ...patches].every(byId))
      return cloudflareError(404, 'Record does not exist.');
    if ([...patches, ...posts].some(({ ttl }) => ttl !== 1 && ttl < 60))
      return cloudflareError(
        400,
        'Invalid TTL. Must be between 60 and 86400 seconds, or 1 for Automatic.',
      );
    zone.remove(deletes.flatMap((one) => byId(one) ?? []));
    for (const { id, ttl } of patches) Object.assign(byId({ id }) ?? {}, { ttl });
    for (const { content: value, ...rest } of posts as (MockRecord & { content: string })[]) {
      if (zone.of(rest.name, rest.type).some((one) => one.value === value))
        return cloudflareError(400, 'An identical record already exists.');
      zone.add({ ...rest, value });
    }
    return [200, { success: true, result: {} }];
  },
};

const hetznerError = (status: number, code: string): Reply => [
  status,
  { error: { code, message: '' } },
];

export const HETZNER: Api = {
  error: hetznerError,
  serve(zone, request, query, body) {
    if (request === 'GET /actions/1') return [200, { action: { id: 1, status: 'success' } }];
    const [, method, relative = body.name ?? query.get('name'), type = body.type, action] =
      /^(\w+) \/zones\/example\.com\/rrsets(?:\/([^/]+)\/(\w+)(?:\/actions\/(\w+))?)?$/.exec(
        request,
      ) ?? [];
    if (method === undefined) return hetznerError(404, 'not_found');
    const name = relative === '@' ? 'example.com' : `${relative}.example.com`;
    const present = zone.of(name, type);
    if (method === 'GET') {
      const sets = [...Map.groupBy(present, (one) => one.type)];
      return [
        200,
        { rrsets: sets.map(([type, records]) => ({ type, ttl: records[0]?.ttl, records })) },
      ];
    }
    const isCreation = method === 'POST' && action === undefined;
    if (isCreation === present.length > 0)
      return isCreation ? hetznerError(409, 'uniqueness_error') : hetznerError(404, 'not_found');
    const { records, ttl = present[0]?.ttl ?? 0 } = body as Partial<{
      records: MockRecord[];
      ttl: number;
    }>;
    if (ttl < 60 || records?.length === 0) return hetznerError(400, 'invalid_input');
    if (method === 'DELETE' || action === 'set_records') zone.remove(present);
    if (action === 'change_ttl') for (const one of present) one.ttl = ttl;
    for (const { value } of records ?? []) {
      if (action === 'remove_records') zone.remove(present.filter((one) => one.value === value));
      else zone.add({ name, type: type ?? '', value, ttl });
    }
    return [201, { action: { id: 1, status: 'running' } }];
  },
};

export async function startMock(api: Api) {
  const zone = new MockZone();
  zone.add({ name: 'alias.example.com', type: 'CNAME', value: 'example.org', ttl: 60 });
  const server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://mock');
    const body = JSON.parse((await text(request)) || '{}');
    const { authorization = '' } = request.headers;
    const [failure, headers] = zone.failures.shift() ?? [];
    const [status, reply] =
      failure !== undefined || authorization !== `Bearer ${TOKEN}`
        ? api.error(failure ?? 401, `refused ${authorization}`)
        : api.serve(zone, `${request.method} ${pathname}`, searchParams, body);
    zone.history.push(zone.records.flatMap(({ type, value }) => (type === 'A' ? value : [])));
    response.writeHead(status, headers).end(JSON.stringify(reply));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { zone, base, close: () => void server.close() };
}
