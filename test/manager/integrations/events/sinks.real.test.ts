// Tests the sinks against real Redis and NATS servers and a local HTTP server.

import { createHmac } from 'node:crypto';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import test from 'ava';
import { Redis } from 'ioredis';
import { type CloudEvent, eventsOf } from '../../../../manager/integrations/events/cloud-event.ts';
import { sinkOpener } from '../../../../manager/integrations/events/io/sinks.ts';
import { runEvents } from '../../../../manager/integrations/events/runner.ts';
import { parseSink } from '../../../../manager/integrations/events/settings.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { EVENT_SINK_LABEL } from '../../../../shared/labels/names.ts';
import { silentLog } from '../../../../shared/log.ts';
import {
  clusterFixture,
  configFixture,
  secretFixture,
  serviceFixture,
} from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';
import { soon, TestServer } from '../../autoscaler/sources/support/servers.ts';

const never = new AbortController().signal;
const KEY = secretFixture({ spec: { name: 'key', data: Buffer.from('hunter2\n') } });

async function sinkOf(settings: object) {
  const { store } = await storeFixture({ secret: [KEY] });
  return sinkOpener(store, systemClock)(parseSink(Buffer.from(JSON.stringify(settings))));
}

function eventsFor(...names: string[]): CloudEvent[] {
  return names.flatMap((name, index) => {
    const object = serviceFixture({ spec: { name } });
    const changes = [{ action: 'create', table: 'service', object, previous: undefined }] as const;
    return eventsOf({ index: index + 1, changes, atMs: 1_000 }, '/shoal/clusters/c', []);
  });
}

test('a webhook receives signed events, which are retried until it responds with 2xx', async (t) => {
  const received: { headers: IncomingHttpHeaders; body: Buffer }[] = [];
  const server = createServer(async (request, response) => {
    received.push({ headers: request.headers, body: await buffer(request) });
    response.writeHead(received.length === 1 ? 503 : 204).end();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/hook?a=b`;
  const data = Buffer.from(JSON.stringify({ type: 'webhook', url, 'signature-secret': 'key' }));
  const config = configFixture({
    spec: { name: 'hook', labels: { [EVENT_SINK_LABEL]: '' }, data },
  });
  const { store, writer, random } = await storeFixture({
    cluster: [clusterFixture()],
    secret: [KEY],
    config: [config],
  });
  const stop = new AbortController();
  const openSink = sinkOpener(store, systemClock);
  const deps = { store, writer, random, clock: systemClock, log: silentLog, openSink };
  const alertSinks = { deliver: () => Promise.reject(new Error('there is no alert sink')) };
  const ended = runEvents({ ...deps, alertSinks }, stop.signal);
  await writer.write([createAction('service', serviceFixture({ spec: { name: 'web' } }))]);
  await soon(() => received.length >= 2);
  stop.abort();
  await ended;
  const [first, second] = received;
  t.deepEqual(first?.body, second?.body);
  const signature = createHmac('sha256', 'hunter2')
    .update(second?.body ?? '')
    .digest('hex');
  t.is(second?.headers['x-shoal-signature'], `sha256=${signature}`);
  t.is(second?.headers['content-type'], 'application/cloudevents-batch+json; charset=utf-8');
  const [event] = JSON.parse(String(second?.body)) as CloudEvent[];
  t.is(event?.specversion, '1.0');
  t.is(event?.type, 'shoal.service.create');
  t.deepEqual(event?.data.Actor.Attributes, { name: 'web' });
});

test('JetStream stores each event once, however often it is sent', async (t) => {
  const server = await TestServer.nats('--user', 'me', '--pass', 'hunter2');
  t.teardown(() => server.remove());
  const servers = `127.0.0.1:${server.port}`;
  const client = await connect({ servers, user: 'me', pass: 'hunter2' });
  t.teardown(() => client.close());
  const manager = await jetstreamManager(client);
  const auth = { username: 'me', 'password-secret': 'key' };
  const sink = await sinkOf({ type: 'nats', url: `nats://${servers}`, ...auth });
  t.teardown(() => sink.close());
  const events = eventsFor('a', 'b');
  await t.throwsAsync(sink.send(events, never), undefined, 'there is no stream yet');
  await manager.streams.add({ name: 'EVENTS', subjects: ['shoal.events'] });
  await sink.send(events, never);
  await sink.send(events, never);
  t.is((await manager.streams.info('EVENTS')).state.messages, 2);
  const stored = await manager.streams.getMessage('EVENTS', { seq: 2 });
  t.deepEqual(stored?.json(), events[1]);
});

test('a Redis stream receives events in order and is trimmed, and the sink reconnects after an outage', async (t) => {
  const server = await TestServer.redis('--requirepass', 'hunter2');
  t.teardown(() => server.remove());
  const url = `127.0.0.1:${server.port}`;
  const settings = { type: 'redis', url, 'password-secret': 'key', 'max-length': 1 };
  const sink = await sinkOf(settings);
  t.teardown(() => sink.close());
  await sink.send(eventsFor('a', 'b'), never);
  await server.kill();
  const error = await t.throwsAsync(sink.send(eventsFor('c'), never));
  t.notRegex(error?.message ?? '', /hunter2/);
  await server.start();
  await sink.send(eventsFor('c'), never);
  const redis = new Redis({ port: server.port, password: 'hunter2' });
  t.teardown(() => redis.disconnect());
  const entries = await redis.xrange('shoal:events', '-', '+');
  const names = entries.map(([, fields]) => {
    const event = JSON.parse(fields[5] ?? '') as CloudEvent;
    return event.data.Actor.Attributes.name;
  });
  t.deepEqual(names, ['a', 'b', 'c']);
  // Redis trims a stream in whole nodes of 100 entries.
  await sink.send(eventsFor(...Array.from({ length: 250 }, (_, i) => `s${i}`)), never);
  t.true((await redis.xlen('shoal:events')) < 250);
});

test('a hung sink is aborted by the signal', async (t) => {
  const server = await TestServer.redis();
  t.teardown(() => server.remove());
  const sink = await sinkOf({ type: 'redis', url: `127.0.0.1:${server.port}` });
  await sink.send(eventsFor('a'), never);
  await server.pause();
  const stop = new AbortController();
  const sending = sink.send(eventsFor('b'), stop.signal);
  stop.abort(new Error('leadership ended'));
  await t.throwsAsync(sending);
  server.resume();
});
