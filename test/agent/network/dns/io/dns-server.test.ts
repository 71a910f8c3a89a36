import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import test from 'ava';
import { decode, encode, type Packet } from 'dns-packet';
import { Directory } from '../../../../../agent/network/dns/directory.ts';
import { DnsForwarder } from '../../../../../agent/network/dns/io/dns-forwarder.ts';
import { FrameReader, frame } from '../../../../../agent/network/dns/io/dns-frames.ts';
import { DnsServer, type DnsServerDeps } from '../../../../../agent/network/dns/io/dns-server.ts';
import { systemClock } from '../../../../../shared/io/system.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';
import { freePort } from '../../../../support/ports.ts';
import fc from '../../../../support/properties.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { indexView } from '../../support/views.ts';

// The task `me` is on one network with a service of 200 tasks.
const directory = new Directory();
directory.update(
  indexView(
    {
      revision: 1,
      networks: [{ id: 'front', name: 'front', vni: 4097, subnet: '10.0.0.0/16' }],
      hosts: [],
      services: [
        {
          id: 'web',
          name: 'web',
          network: 'front',
          vip: '10.0.255.1',
          tasks: Array.from({ length: 200 }, (_, i) => ({
            id: `t${i}`,
            node: 'n1',
            address: `10.0.1.${i}`,
          })),
        },
      ],
    },
    'n1',
  ),
  [
    {
      task: {
        taskId: 'me',
        serviceId: '',
        hostname: 'me',
        hostPorts: [],
        attachments: [{ networkId: 'front', address: '10.0.2.2/16' }],
      },
      addresses: [{ networkId: 'front', address: '127.0.0.1' }],
    },
  ],
);

/**
 * A fake upstream DNS server. It answers A queries with 192.0.2.1 and "gone.example" with NXDOMAIN, and does not answer
 * "slow.example".
 */
const outside = createSocket('udp4');
const asked: string[] = [];
const reply = (query: Buffer): Buffer | undefined => {
  const packet = decode(query);
  const name = packet.questions?.[0]?.name ?? '';
  asked.push(name);
  if (name === 'slow.example') return undefined;
  const missing = name === 'gone.example';
  return encode({
    type: 'response',
    id: packet.id ?? 0,
    flags: 0x180 | (missing ? 3 : 0),
    questions: packet.questions ?? [],
    answers: missing ? [] : [{ type: 'A', name, ttl: 100, data: '192.0.2.1' }],
  });
};
outside.on('message', (query, from) => {
  const answer = reply(query);
  if (answer !== undefined) outside.send(answer, from.port, from.address);
});
const outsideTcp = createServer((socket) => {
  const frames = new FrameReader();
  socket.on('data', (chunk: Buffer) => {
    for (const query of frames.push(chunk)) {
      const answer = reply(Buffer.from(query));
      if (answer !== undefined) socket.write(frame(answer));
    }
  });
});

const servers: DnsServer[] = [];
let forwardPort = 0;
let ports = { udp: 0, tcp: 0 };

function startServer(deps: Partial<DnsServerDeps> = {}) {
  // Nothing listens on 127.0.0.3, so the forwarder continues with the next server at once.
  const upstreams = ['127.0.0.3', '127.0.0.2'];
  const server = new DnsServer({
    client: 'me',
    names: directory,
    forwarder: new DnsForwarder({ clock: systemClock, servers: upstreams, port: forwardPort }),
    upstreamsOf: () => undefined,
    clock: systemClock,
    random: new SeededRandom(1),
    log: silentLog,
    ...deps,
  });
  servers.push(server);
  const anyPort = { host: '127.0.0.1', port: 0 };
  return server.listen(anyPort, anyPort);
}

test.before(async () => {
  forwardPort = await freePort();
  await new Promise<void>((done) => outside.bind(forwardPort, '127.0.0.2', done));
  await new Promise<void>((done) => outsideTcp.listen(forwardPort, '127.0.0.2', done));
  ports = await startServer();
});
test.after.always(() => {
  for (const server of servers) server.close();
  outside.close();
  outsideTcp.close();
});

const query = (name: string, type: 'A' | 'AAAA' = 'A', edns = 0): Buffer =>
  encode({
    type: 'query',
    id: 4711,
    flags: 0x100,
    questions: [{ type, name }],
    additionals:
      edns === 0
        ? []
        : [
            {
              type: 'OPT',
              name: '.',
              udpPayloadSize: edns,
              extendedRcode: 0,
              ednsVersion: 0,
              flags: 0,
              flag_do: false,
              options: [],
            },
          ],
  });
const RCODES = ['NOERROR', 'FORMERR', 'SERVFAIL', 'NXDOMAIN', 'NOTIMP', 'REFUSED'];
const codeOf = (packet: Packet) => RCODES[(packet.flags ?? 0) & 15];
const isCut = (packet: Packet) => ((packet.flags ?? 0) & 0x200) !== 0;
const data = (packet: Packet) =>
  (packet.answers ?? []).map((answer) => ('data' in answer ? String(answer.data) : ''));

function udp(bytes: Uint8Array, port = ports.udp): Promise<{ packet: Packet; length: number }> {
  return new Promise((resolve, reject) => {
    const socket = createSocket('udp4');
    socket.on('error', reject);
    socket.on('message', (answer) => {
      socket.close();
      resolve({ packet: decode(answer), length: answer.length });
    });
    socket.send(bytes, port, '127.0.0.1');
  });
}

function tcp(...queries: Uint8Array[]): Promise<Packet[]> {
  return new Promise((resolve, reject) => {
    const socket = connect(ports.tcp, '127.0.0.1');
    const frames = new FrameReader();
    const packets: Packet[] = [];
    socket.on('error', reject);
    socket.on('data', (chunk: Buffer) => {
      packets.push(...frames.push(chunk).map((bytes) => decode(Buffer.from(bytes))));
      if (packets.length < queries.length) return;
      socket.destroy();
      resolve(packets);
    });
    // Split the stream at an arbitrary point, as a network can.
    const stream = Buffer.concat(queries.map((bytes) => frame(bytes)));
    socket.write(stream.subarray(0, 3));
    setTimeout(() => socket.end(stream.subarray(3)), 20);
  });
}

test('a service name resolves to its VIP', async (t) => {
  const { packet } = await udp(query('web'));
  t.is(packet.id, 4711);
  t.is(codeOf(packet), 'NOERROR');
  t.deepEqual(data(packet), ['10.0.255.1']);
});

test('an AAAA query for a known name gets an empty answer, not NXDOMAIN', async (t) => {
  const { packet } = await udp(query('web', 'AAAA'));
  t.is(codeOf(packet), 'NOERROR');
  t.deepEqual(data(packet), []);
});

test("an oversized answer is truncated to the client's limit, and complete over TCP", async (t) => {
  for (const [edns, limit] of [
    [0, 512],
    [1000, 1000],
    [1232, 1232],
  ] as const) {
    const { packet, length } = await udp(query('tasks.web', 'A', edns));
    t.true(isCut(packet));
    t.true(length <= limit);
    t.true(length > limit - 16, 'as many as fit');
    t.true(data(packet).length >= 30, 'names are compressed');
    t.is(packet.additionals?.length, edns === 0 ? 0 : 1);
  }
  t.is(data((await udp(query('tasks.web', 'A', 4096))).packet).length, 200);
  const [packet] = await tcp(query('tasks.web'));
  t.is(data(packet ?? {}).length, 200);
  t.false(isCut(packet ?? {}));
});

test('the order of addresses varies between answers', async (t) => {
  const firsts = new Set<string>();
  for (let i = 0; i < 10; i++) firsts.add(data((await udp(query('tasks.web'))).packet)[0] ?? '');
  t.true(firsts.size > 3);
});

test('several queries on one connection are answered in order', async (t) => {
  const packets = await tcp(query('web'), query('outer.example'), query('web'));
  t.deepEqual(packets.map(data), [['10.0.255.1'], ['192.0.2.1'], ['10.0.255.1']]);
});

test("external names are forwarded upstream once and returned with the client's query id", async (t) => {
  for (let i = 0; i < 3; i++) {
    const { packet } = await udp(query('cached.example'));
    t.is(packet.id, 4711);
    t.deepEqual(data(packet), ['192.0.2.1']);
  }
  t.is(asked.filter((name) => name === 'cached.example').length, 1);
  t.is(codeOf((await udp(query('gone.example'))).packet), 'NXDOMAIN');
});

const forward = (forwarder: DnsForwarder, name: string, upstreams?: { address: string }[]) =>
  forwarder
    .forward({
      query: query(name),
      transport: 'udp',
      upstreams,
      signal: new AbortController().signal,
    })
    .then((response) => decode(Buffer.from(response ?? [])));

test.serial('an upstream server has 4 seconds to respond', async (t) => {
  const clock = new ManualClock();
  const forwarder = new DnsForwarder({ clock, servers: ['127.0.0.2'], port: forwardPort });
  const late = forward(forwarder, 'slow.example');
  const [received, from] = await once(outside, 'message');
  await clock.advance(3_999);
  outside.send(
    encode({ ...decode(received), type: 'response', flags: 3 }),
    from.port,
    from.address,
  );
  t.is(codeOf(await late), 'NXDOMAIN');
  const never = forward(forwarder, 'slow.example', [{ address: '127.0.0.2' }]);
  await once(outside, 'message');
  await clock.advance(4_000);
  t.is(codeOf(await never), 'SERVFAIL');
});

test('responses from the servers of one container are not cached', async (t) => {
  const forwarder = new DnsForwarder({ clock: systemClock, servers: [], port: forwardPort });
  for (let i = 0; i < 2; i++) {
    t.is(codeOf(await forward(forwarder, 'own.example', [{ address: '127.0.0.2' }])), 'NOERROR');
  }
  t.is(asked.filter((name) => name === 'own.example').length, 2);
  t.is(codeOf(await forward(forwarder, 'own.example')), 'SERVFAIL');
});

test('a container can have 1024 pending queries, and does not use up those of others', async (t) => {
  const clock = new ManualClock();
  let pending = 0;
  const forwarder: DnsServerDeps['forwarder'] = {
    forward: async (request) => {
      if (decode(Buffer.from(request.query)).questions?.[0]?.name !== 'slow.example') {
        return encode({ type: 'response' });
      }
      pending += 1;
      await once(request.signal, 'abort');
      return undefined;
    },
  };
  const [flooded, other] = [
    await startServer({ forwarder, clock }),
    await startServer({ forwarder }),
  ];
  const socket = createSocket('udp4');
  t.teardown(() => socket.close());
  // The response to a local name shows that the server has read the queries before it.
  const send = async (count: number) => {
    for (let i = 0; i < count; i++) socket.send(query('slow.example'), flooded.udp, '127.0.0.1');
    socket.send(query('web'), flooded.udp, '127.0.0.1');
    await once(socket, 'message');
  };
  for (let i = 0; i < 16; i++) await send(64);
  await send(1);
  t.is(pending, 1024);
  t.is(codeOf((await udp(query('fast.example'), other.udp)).packet), 'NOERROR');
  const refused = once(socket, 'message');
  await clock.advance(4_000);
  t.is(codeOf(decode((await refused)[0])), 'REFUSED');
});

test('queries from a container whose networks are not known yet are refused', async (t) => {
  const { udp: port } = await startServer({ client: 'stranger' });
  t.is(codeOf((await udp(query('web'), port)).packet), 'REFUSED');
});

test('a malformed query gets FORMERR, and a response is ignored', async (t) => {
  t.is(codeOf((await udp(query('web').subarray(0, 15))).packet), 'FORMERR');
  const question = { type: 'A', name: 'web' } as const;
  t.is(codeOf((await udp(encode({ questions: [question, question] }))).packet), 'FORMERR');
  const socket = createSocket('udp4');
  t.teardown(() => socket.close());
  socket.send(encode({ type: 'response', id: 1 }), ports.udp, '127.0.0.1');
  socket.send(query('web'), ports.udp, '127.0.0.1');
  t.is(decode((await once(socket, 'message'))[0]).id, 4711);
});

test('every damaged query with a header gets a response with its id', async (t) => {
  const forwarder = new DnsForwarder({ clock: systemClock, servers: [] });
  const { udp: port } = await startServer({ forwarder });
  const valid = query('tasks.web', 'A', 1232);
  const damage = fc.tuple(fc.integer({ min: 3, max: valid.length - 1 }), fc.nat(255));
  const socket = createSocket('udp4');
  t.teardown(() => socket.close());
  await fc.assert(
    fc.asyncProperty(fc.array(damage, { maxLength: 4 }), async (changes) => {
      const bytes = Buffer.from(valid);
      for (const [at, value] of changes) bytes[at] = value;
      socket.send(bytes, port, '127.0.0.1');
      const [response] = await once(socket, 'message');
      t.is(response.readUInt16BE(0), 4711);
    }),
  );
});
