// Compares version, info, local networks and volumes.
import { observeContainer, observeEvents, remove, run } from './support/containers.ts';
import { eventTime } from './support/event-time.ts';
import { differentialSuite } from './support/suite.ts';

const compare = differentialSuite({ name: 'dh', section: 'Networks, volumes and the host' });
const FOREVER = 'exec sleep 1000';

compare('version, info and ping match Docker', async (engine) => {
  for (const version of ['1.51', '1.48', '1.41']) {
    await engine.observe('version', 'GET /version', { version });
    await engine.observe('info', 'GET /info', {
      version,
      label: version,
      measured: ['.NFd', '.NGoroutines'],
    });
  }
  const { headers } = await engine.observe('ping', 'GET /_ping');
  engine.record('ping', { ...headers, date: undefined, connection: undefined });
  await engine.observe('refusal', 'GET /info', { version: '1.99' });
  await engine.observe('old-version', 'GET /info', { version: '1.12' });
});

compare('networks match Docker', async (engine) => {
  await engine.observe('builtin-network', 'GET /networks', { unordered: { '': 'Name' } });
  const config = (...Config: object[]) => ({ IPAM: { Config } });
  const bodies = [
    {},
    {
      Driver: 'bridge',
      Internal: true,
      Attachable: true,
      Labels: { a: 'b' },
      Options: { 'com.docker.network.driver.mtu': '1400' },
    },
    config({ Subnet: '10.200.0.0/24' }),
    config({
      Subnet: '10.200.0.0/24',
      Gateway: '10.200.0.9',
      IPRange: '10.200.0.128/25',
      AuxiliaryAddresses: { r: '10.200.0.2' },
    }),
    config({ Subnet: '10.200.0.0/24', IPRange: '10.200.0.128/25' }),
    { EnableIPv6: true, ...config({ Subnet: 'fd00:200::/64' }) },
    { EnableIPv6: true },
    { IPAM: { Driver: 'default', Options: {}, Config: [] }, Options: {}, Labels: {} },
    { Driver: 'macvlan', Options: { parent: 'eth0' }, ...config({ Subnet: '192.0.2.0/24' }) },
    { ConfigOnly: true, ...config({ Subnet: '10.200.0.0/24' }) },
    { Name: 'bridge' },
    { Name: '' },
    { Driver: 'host' },
    config({ Subnet: 'x' }),
    config({ Subnet: '10.200.0.0/24', Gateway: '10.201.0.1' }),
  ];
  for (const given of bodies) {
    const label = JSON.stringify(given);
    const made = await engine.observe('network-create', 'POST /networks/create', {
      body: { Name: 'net', ...given },
      label,
    });
    if (made.status !== 201) continue;
    await engine.observe('network', 'GET /networks/net', { label });
    await engine.observe('network', 'GET /networks?filters={"name":["net"]}', { label });
    await engine.observe('action', 'DELETE /networks/net', { label });
  }
  const overlay = { body: { Name: 'net', Driver: 'overlay' } };
  await engine.observe('overlay-without-swarm', 'POST /networks/create', overlay);
  for (const line of [
    'GET /networks/nosuch',
    'DELETE /networks/nosuch',
    'DELETE /networks/bridge',
    'GET /networks?filters={"x":["y"]}',
  ]) {
    await engine.observe('refusal', line);
  }
});

compare('network attachments of containers and their events match Docker', async (engine) => {
  await observeEvents(engine, 'networks', async () => {
    await engine.ok('network create --subnet 10.201.0.0/24 front');
    await engine.observe('refusal', 'POST /networks/create', { body: { Name: 'front' } });
    await run(engine, 'member', FOREVER, { HostConfig: {} });
    const EndpointConfig = {
      Aliases: ['shop'],
      IPAMConfig: { IPv4Address: '10.201.0.7' },
      GwPriority: 5,
    };
    const body = { Container: 'member', EndpointConfig };
    for (const step of ['connect', 'connect', 'disconnect', 'disconnect', 'connect']) {
      await engine.observe('action', `POST /networks/front/${step}`, { body });
      await engine.observe('network', 'GET /networks/front', { label: step });
      await observeContainer(engine, 'member', step);
    }
    await engine.observe('builtin-network', 'GET /networks/bridge');
    await engine.observe('network', 'GET /networks?filters={"name":["front"]}');
    await engine.observe('refusal', 'DELETE /networks/front');
    await engine.observe('action', 'POST /networks/bridge/disconnect', {
      body: { Container: 'member' },
    });
    await engine.request('POST /containers/member/stop?t=0');
    await observeContainer(engine, 'member', 'stopped');
    await remove(engine, 'member');
    await engine.observe('prune', 'POST /networks/prune');
    await engine.observe('prune', 'POST /networks/prune');
  });
});

compare('volumes, disk usage and their events match Docker', async (engine) => {
  const unordered = { '*.Volumes': 'Name', '*.VolumesDeleted': '' };
  await engine.observe('volume', 'GET /volumes');
  await observeEvents(engine, 'volumes', async () => {
    const DriverOpts = { type: 'tmpfs', device: 'tmpfs', o: 'size=1m' };
    const bodies = [
      { Name: 'plain' },
      { Name: 'plain', Labels: { a: 'b' } },
      { Name: 'labelled', Labels: { a: 'b' } },
      { Name: 'memory', DriverOpts },
      { Name: 'bad/name' },
      { Name: 'options', DriverOpts: { x: 'y' } },
      {},
    ];
    for (const body of bodies) {
      const label = JSON.stringify(body);
      const made = await engine.observe('volume', 'POST /volumes/create', { body, label });
      if (made.status === 201)
        await engine.observe('volume', `GET /volumes/${made.body.Name}`, { label });
    }
    await engine.observe('empty-volume', 'POST /volumes/create', { body: { DriverOpts: {} } });
    await engine.observe('prune', 'POST /volumes/prune');
    await run(engine, 'writer', 'echo 12345 >/data/file', {
      HostConfig: { NetworkMode: 'none', Binds: ['plain:/data'] },
    });
    await engine.request('POST /containers/writer/wait');
    for (const filters of [
      '{}',
      '{"dangling":["true"]}',
      '{"label":["a=b"]}',
      '{"name":["m"]}',
      '{"x":["y"]}',
    ]) {
      await engine.observe('volume', `GET /volumes?filters=${filters}`, { unordered });
    }
    await engine.observe('disk-usage', 'GET /system/df?type=volume', { unordered });
    await engine.observe('refusal', 'GET /system/df?type=x');
    for (const line of [
      'DELETE /volumes/plain',
      'DELETE /volumes/nosuch',
      'DELETE /volumes/nosuch?force=1',
      'GET /volumes/nosuch',
      'DELETE /volumes/memory',
      'DELETE /volumes/labelled',
    ]) {
      await engine.observe('action', line);
    }
    await remove(engine, 'writer');
    await engine.observe('prune', 'POST /volumes/prune?filters={"all":["true"]}', { unordered });
  });
});

compare('events since 0 include the buffered events, as in Docker', async (engine) => {
  await engine.ok('volume create buffered');
  const query = `since=0&until=${await eventTime()}&filters={"volume":["buffered"]}`;
  await engine.observe('event', `GET /events?${query}`, { label: 'since=0' });
  await engine.ok('volume rm buffered');
});
