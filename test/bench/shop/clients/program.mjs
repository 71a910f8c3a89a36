// `program.mjs CLIENT...` runs clients with their default settings, and prints "CLIENT TIME" after each successful call.
// `program.mjs grpc-server` runs the server of the gRPC client. `PROGRAMS` lists the other arguments.
import { once } from 'node:events';
import { createServer, get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import grpc from '@grpc/grpc-js';
import { connect } from '@nats-io/transport-node';
import { Redis } from 'ioredis';
import pg from 'pg';

const PAUSE_MS = 100;
const PROBE_INTERVAL_MS = 500;
const PROBE_TIMEOUT_MS = 5_000;
const TIMED_CALLS = 2_000;
const ECHO = '/bench.Echo/Echo';
const DATABASE = { host: 'db', user: 'postgres', password: process.env.DB_PASSWORD };

const same = (bytes) => bytes;
const report = (error) => console.error(error.message);

/** Each function connects, and returns a function that makes one call. */
const CLIENTS = {
  ioredis() {
    const redis = new Redis({ host: 'redis' }).on('error', report);
    return () => redis.incr('calls');
  },
  async nats() {
    const nats = await connect({ servers: 'nats' });
    nats.subscribe('echo', { callback: (_, message) => message.respond() });
    return () => nats.request('echo');
  },
  'grpc-js': () => openChannel('grpc'),
  pg() {
    const pool = new pg.Pool(DATABASE).on('error', report);
    return () => pool.query('SELECT 1');
  },
};

function openChannel(host) {
  const client = new grpc.Client(`${host}:50051`, grpc.credentials.createInsecure());
  const request = promisify(client.makeUnaryRequest.bind(client, ECHO, same, same));
  return () => request(Buffer.from('hello'));
}

function attempt(name, call) {
  return call().then(() => console.log(name, Date.now()), report);
}

/** Makes one call at a time, so that a call that hangs stops the client. */
async function runClient(name) {
  const call = await CLIENTS[name]();
  for (;;) {
    await attempt(name, call);
    await sleep(PAUSE_MS);
  }
}

/** Shows when a database without a health check is ready, by opening new connections. */
function runProbe(name) {
  const probe = async () => {
    const client = new pg.Client({ ...DATABASE, connectionTimeoutMillis: PROBE_TIMEOUT_MS });
    await client.on('error', report).connect();
    client.end().catch(report);
  };
  setInterval(() => attempt(name, probe), PROBE_INTERVAL_MS);
}

/** Responds with the time at which it began to listen. */
function runGrpcServer() {
  const server = new grpc.Server();
  let since;
  server.register(ECHO, (_, respond) => respond(null, since), same, same, 'unary');
  server.bindAsync('0.0.0.0:50051', grpc.ServerCredentials.createInsecure(), (error) => {
    if (error) throw error;
    since = Buffer.from(String(Date.now()));
  });
}

/** Prints for each server how long it had listened at its first response over one channel. */
async function watchChannel() {
  const [call, known] = [openChannel('routed'), new Set()];
  for (;;) {
    const since = await call().then(Number, report);
    if (since && !known.has(since)) console.log(Date.now() - since);
    known.add(since);
    await sleep(PAUSE_MS);
  }
}

/** Prints the median microseconds of a call over an open HTTP/1.1 connection, and of one over a gRPC channel. */
async function timeCalls(host) {
  const request = async () => {
    const [response] = await once(get({ host, port: 8000 }), 'response');
    await once(response.resume(), 'end');
  };
  const medians = [];
  for (const call of [request, openChannel(host)]) {
    const times = [];
    for (let count = 0; count < TIMED_CALLS; count++) {
      const startMs = performance.now();
      await call();
      times.push(performance.now() - startMs);
    }
    medians.push(Math.round(1_000 * times.sort((a, b) => a - b)[TIMED_CALLS / 2]));
  }
  console.log(medians.join(' '));
  process.exit();
}

const PROGRAMS = {
  'grpc-server': runGrpcServer,
  'http-server': () => createServer((_, response) => response.end('hello')).listen(8000),
  'pg-probe': runProbe,
  channel: watchChannel,
  'time-plain': () => timeCalls('plain'),
  'time-routed': () => timeCalls('routed'),
};

process.once('SIGTERM', () => process.exit());
for (const name of process.argv.slice(2)) void (PROGRAMS[name] ?? runClient)(name);
