// Runs `shoal address` and `shoal status` against the API with the real control plane. The tests play the leader's loop.
import { execFile } from 'node:child_process';
import test, { type ExecutionContext } from 'ava';
import { Engine } from '../../cli/engine/io/engine.ts';
import { updateAction } from '../../manager/store/tables.ts';
import { AddressStatus } from '../../shared/gen/shoal/v1/address.ts';
import { CLI } from '../support/cli.ts';
import { EngineHost } from '../support/engine-host.ts';
import { until } from '../support/until.ts';

const PATH = '/cluster/floating-addresses';

async function start(t: ExecutionContext) {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const { store, writer } = host;
  const [node] = store.all('node');
  return {
    engine: new Engine(`unix://${host.socketPath}`),
    node,
    specs: () => store.cluster()?.spec?.floating?.addresses,
    shoal: (line: string) =>
      new Promise<string>((resolve) => {
        const args = [CLI, '--host', `unix://${host.socketPath}`, ...line.split(' ')];
        execFile(process.execPath, args, (error, stdout, stderr) =>
          resolve(`${stderr}${stdout}exit ${error?.code ?? 0}`),
        );
      }),
    lead: (status: Partial<AddressStatus>) =>
      until('the address', async () => {
        const cluster = store.cluster();
        const [spec] = cluster?.spec?.floating?.addresses ?? [];
        if (cluster === undefined || spec === undefined) return false;
        const floating = [AddressStatus.fromPartial({ address: spec.address, ...status })];
        return writer.write([updateAction('cluster', { ...cluster, floating })]);
      }),
  };
}

test('add waits for a holder, ls and status show it and a failed move, and rm removes the address', async (t) => {
  const { shoal, lead, node, specs } = await start(t);
  const active = { holderId: node?.id ?? '', isActive: true, isClaimed: true };
  const [added] = await Promise.all([shoal('address add 2001:DB8:0::1'), lead(active)]);
  t.regex(added, /The address 2001:db8::1 is on h1\.\nexit 0$/);
  t.regex(await shoal('address ls'), /^2001:db8::1 +local network +h1 +active *\nexit 0$/m);
  await lead({ ...active, problem: 'cannot move the address to h2: busy' });
  t.regex(await shoal('address ls'), /failing +cannot move the address to h2: busy\nexit 1$/);
  t.regex(
    await shoal('status'),
    /^The address 2001:db8::1 is on h1: cannot move the address to h2: busy\.$/m,
  );
  t.is(await shoal('address rm 2001:db8::1'), '2001:db8::1\nexit 0');
  t.is(specs(), undefined);
  t.regex(await shoal('address rm 2001:db8::1'), /floating address 2001:db8::1 not found\nexit 1$/);
});

test('add removes a new address that does not work', async (t) => {
  const { shoal, lead, specs } = await start(t);
  const [added] = await Promise.all([
    shoal('address add 203.0.113.10'),
    lead({ problem: 'in use' }),
  ]);
  t.regex(added, /cannot add 203\.0\.113\.10: in use\nexit 1$/);
  t.is(specs(), undefined);
});

test('the managers refuse unusable settings, and keep the secret of an address', async (t) => {
  const { engine, node } = await start(t);
  await engine.post('/secrets/create', { Name: 'token', Data: btoa('the-token') });
  const cloud = (Provider: string, Address: string) => ({ Address, Provider, Secret: 'token' });
  await engine.post(PATH, cloud('hetzner', '2001:db8::1'));
  await engine.post(PATH, cloud('digitalocean', '203.0.113.10'));
  const rows: readonly (readonly [body: object, message: RegExp])[] = [
    [{ Address: '203.0.113.11/24' }, /is not an IP address/],
    [{ Address: 'shop.example.com' }, /is not an IP address/],
    ...['0.0.0.0', '127.0.0.2', '224.0.0.1', '255.255.255.255', '::1', 'fe80::1'].map(
      (Address) => [{ Address }, /cannot be a floating address/] as const,
    ),
    [{ Address: node?.status?.address }, /is an address of node h1/],
    [{ Address: '203.0.113.11', Provider: 'aws' }, /the provider must be one of/],
    [{ Address: '203.0.113.11', Provider: 'hetzner' }, /requires a secret/],
    [{ Address: '203.0.113.11', Secret: 'token' }, /a secret applies only/],
    [{ ...cloud('hetzner', '203.0.113.11'), Secret: 'missing' }, /secret missing not found/],
    [cloud('hetzner', '2001:db8::2'), /cannot move 2001:db8::2 independently of 2001:db8::1/],
    [cloud('digitalocean', '203.0.113.11'), /independently of 203\.0\.113\.10/],
  ];
  for (const [body, message] of rows) await t.throwsAsync(engine.post(PATH, body), { message });
  await t.throwsAsync(engine.remove('/secrets/token'), {
    message: /the floating address 2001:db8::1/,
  });
});
