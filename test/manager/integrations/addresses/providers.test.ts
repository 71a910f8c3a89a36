// The providers against mocks that follow the API references of Hetzner Cloud and DigitalOcean. The real APIs were not called.
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import {
  digitalOceanAddress,
  hetznerAddress,
} from '../../../../manager/integrations/addresses/io/clouds.ts';
import { programAddress } from '../../../../manager/integrations/addresses/io/program.ts';
import { ThrottledError } from '../../../../manager/integrations/dns/provider.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';

const TOKEN = 'the-api-token';
const [V4, V6] = ['203.0.113.10', '2001:db8:0:1::1'];
const { signal } = new AbortController();
const SERVER = { id: '42', nodeAddress: '203.0.113.2' };

type Reply = readonly [status: number, body: unknown];

/** One address. An action ends after two further requests. */
class Account {
  server: number | null = null;
  /** The number of requests that are rejected because of an earlier action. */
  busy = 0;
  failsAction = false;
  isThrottled = false;
  action = { id: 0, server: 0, left: 0 };

  start(server: number): void {
    this.action = { id: this.action.id + 1, server, left: 2 };
  }

  advance(): void {
    if (this.action.left > 0 && --this.action.left === 0 && !this.failsAction)
      this.server = this.action.server;
  }

  status(running: string, failed: string, done: string): string {
    return this.action.left > 0 ? running : this.failsAction ? failed : done;
  }
}

const APIS = {
  hetzner: {
    open: hetznerAddress,
    error: (code: string, message: string) => ({ error: { code, message } }),
    serve(account: Account, request: string, body: Record<string, number>): Reply | undefined {
      const action = () => ({
        id: account.action.id,
        command: 'assign_floating_ip',
        status: account.status('running', 'error', 'success'),
        error: account.failsAction ? { code: 'action_failed', message: 'Action failed' } : null,
      });
      const entry = (id: number, ip: string) => ({
        id,
        ip,
        server: account.server,
        blocked: false,
      });
      const page = (floating_ips: object[], next_page: number | null): Reply => [
        200,
        { floating_ips, meta: { pagination: { next_page } } },
      ];
      if (request === 'GET /floating_ips?per_page=50&page=1')
        return page([entry(5, '203.0.113.1')], 2);
      if (request === 'GET /floating_ips?per_page=50&page=2')
        return page([entry(6, V4), entry(7, '2001:db8:0:1::/64')], null);
      if (request === `GET /actions/${account.action.id}`) return [200, { action: action() }];
      if (!/^POST \/floating_ips\/[67]\/actions\/assign$/.test(request)) return undefined;
      if (account.busy-- > 0)
        return [423, this.error('locked', 'there is already an action running')];
      if (body.server !== 42) return [422, this.error('invalid_input', 'server not found')];
      account.start(body.server);
      return [201, { action: action() }];
    },
  },
  digitalocean: {
    open: digitalOceanAddress,
    error: (id: string, message: string) => ({ id, message }),
    serve(account: Account, request: string, body: Record<string, unknown>): Reply | undefined {
      const action = () => ({
        id: account.action.id,
        status: account.status('in-progress', 'errored', 'completed'),
      });
      const droplet = account.server && { id: account.server };
      const [v4, v6] = [`/reserved_ips/${V4}`, `/reserved_ipv6/${V6}`];
      if (request === `GET ${v4}`) return [200, { reserved_ip: { ip: V4, droplet } }];
      if (request === `GET ${v6}`) return [200, { reserved_ipv6: { ip: V6, droplet } }];
      if (request === `GET ${v4}/actions/${account.action.id}`) return [200, { action: action() }];
      if (![v4, v6].some((path) => request === `POST ${path}/actions`)) return undefined;
      if (account.busy-- > 0)
        return [422, this.error('unprocessable_entity', 'Droplet already has a pending event.')];
      if (body.type !== 'assign' || body.droplet_id !== 42)
        return [422, this.error('unprocessable_entity', 'Droplet not found')];
      account.start(body.droplet_id);
      return [201, { action: action() }];
    },
  },
};

async function mock(
  t: ExecutionContext,
  api: (typeof APIS)[keyof typeof APIS],
  address: string,
  token = TOKEN,
) {
  const account = new Account();
  const reply = (request: string, authorization: unknown, body: string): Reply => {
    account.advance();
    if (authorization !== `Bearer ${TOKEN}`)
      return [401, api.error('unauthorized', `${token} is invalid`)];
    if (account.isThrottled) return [429, api.error('too_many_requests', 'limit reached')];
    return (
      api.serve(account, request, JSON.parse(body || '{}')) ?? [
        404,
        api.error('not_found', 'not found'),
      ]
    );
  };
  const server = createServer(async (request, response) => {
    const [status, body] = reply(
      `${request.method} ${request.url}`,
      request.headers.authorization,
      await text(request),
    );
    response.writeHead(status).end(JSON.stringify(body));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close());
  const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const clock = {
    ...systemClock,
    now: () => 0,
    after: (_: number, fn: () => void) => systemClock.after(0, fn),
  };
  return { account, provider: api.open(address, { base, token, agent: false, clock }) };
}

for (const [name, api] of Object.entries(APIS)) {
  for (const address of [V4, V6]) {
    test(`${name} assigns ${address} after an earlier action, and waits for the result`, async (t) => {
      const { account, provider } = await mock(t, api, address);
      t.is(await provider.get(signal), '');
      account.busy = 2;
      await provider.assign(SERVER, signal);
      t.is(account.server, 42);
      t.is(await provider.get(signal), '42');
    });

    test(`${name} reports an accepted action for ${address} that fails (hcloud-fip-controller 36)`, async (t) => {
      const { account, provider } = await mock(t, api, address);
      account.failsAction = true;
      await t.throwsAsync(provider.assign(SERVER, signal), {
        message: /has not completed the assignment: ./,
      });
    });
  }

  test(`${name} reports a wrong token without quoting it, an unknown address or server, and its rate limit`, async (t) => {
    const wrong = await mock(t, api, V4, 'another-token');
    const error = await t.throwsAsync(wrong.provider.get(signal), { message: /answers 401/ });
    t.notRegex(error.message, /another-token/);
    const unknown = await mock(t, api, '203.0.113.99');
    await t.throwsAsync(unknown.provider.get(signal), {
      message: /has no Floating IP|answers 404/,
    });
    const { account, provider } = await mock(t, api, V4);
    await t.throwsAsync(provider.assign({ ...SERVER, id: '43' }, signal), {
      message: /answers 422: .* not found/,
    });
    account.isThrottled = true;
    await t.throwsAsync(provider.get(signal), { instanceOf: ThrottledError });
  });
}

test('a program receives its request as JSON, and its failures are reported', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-address-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const programOf = async (name: string, script: string) => {
    await writeFile(join(directory, name), `#!/bin/sh\n${script}\n`, { mode: 0o700 });
    return programAddress(V4, join(directory, name), silentLog);
  };
  const working = await programOf('working', `cat >"$0.$1"; echo '{"node":"h2"}'`);
  t.is(await working.get(signal), 'h2');
  await working.assign({ id: 'h3', nodeAddress: '203.0.113.3' }, signal);
  t.deepEqual(JSON.parse(await readFile(join(directory, 'working.assign'), 'utf8')), {
    action: 'assign',
    address: V4,
    node: 'h3',
    nodeAddress: '203.0.113.3',
  });
  await t.throwsAsync((await programOf('silent', '')).get(signal), { message: /must print JSON/ });
  await t.throwsAsync(
    (await programOf('failing', 'echo refused >&2; exit 1')).assign(SERVER, signal),
    {
      message: 'the address program failed: refused',
    },
  );
});
