/**
 * `client.ts REPORT SERVER...`
 * Sends requests and commits through every server until it receives SIGINT, and then writes a `Report` to the file REPORT.
 * It is a separate program, because it must run in the servers' network namespace.
 */
import { writeFile } from 'node:fs/promises';
import { get } from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../shared/errors.ts';
import { PostgresConnection } from '../replicated/postgres.ts';
import { addressOf, type Server, waitFor } from '../servers.ts';
import { type Call, DATABASE_PORT, READY, type Report, SITE } from './load.ts';

const TIMEOUT_MS = 60_000;
/** The pause after each call to a server. Emulated servers have little CPU time to spare. */
const PAUSE_MS = 3_000;
/** A new connection starts a PostgreSQL process, which is slow under emulation. */
const COMMITS_PER_CONNECTION = 20;

const [file = '', ...names] = process.argv.slice(2);
const all = names as Server[];
const acknowledged: number[] = [];
const connections = new Map<Server, { connection: PostgresConnection; commits: number }>();
/** Starts at the current time, so that no run repeats an id. */
let nextId = Date.now() * 1_000;
let isStopped = false;

function request(server: Server): Promise<void> {
  return new Promise((resolve, reject) => {
    const target = { host: addressOf(server), servername: SITE, headers: { host: SITE } };
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    get({ ...target, signal, agent: false, rejectUnauthorized: false }, (response) => {
      response.resume().on('error', reject);
      response.on('end', () =>
        response.statusCode === 200
          ? resolve()
          : reject(new Error(`status ${response.statusCode}`)),
      );
    }).on('error', reject);
  });
}

const connect = (server: Server) =>
  PostgresConnection.open(addressOf(server), DATABASE_PORT, TIMEOUT_MS);

async function commit(server: Server): Promise<void> {
  const { connection, commits } = connections.get(server) ?? {
    connection: await connect(server),
    commits: 0,
  };
  connections.delete(server);
  const id = nextId++;
  await connection.query(`INSERT INTO commits VALUES (${id})`);
  acknowledged.push(id);
  if (commits + 1 === COMMITS_PER_CONNECTION) connection.close();
  else connections.set(server, { connection, commits: commits + 1 });
}

async function query(sql: string): Promise<string[]> {
  const connection = await connect('s1');
  return connection.query(sql).finally(() => connection.close());
}

async function repeat(send: (server: Server) => Promise<void>, server: Server): Promise<Call[]> {
  const calls: Call[] = [];
  for (; !isStopped; await sleep(PAUSE_MS)) {
    const sentMs = Date.now();
    const error = await send(server).then(() => undefined, messageOf);
    if (error !== undefined && error !== calls.at(-1)?.error)
      console.log(`${new Date().toISOString()} ${send.name} through ${server}: ${error}`);
    calls.push({ server, sentMs, endMs: Date.now(), error });
  }
  return calls;
}

const everywhere = async (send: (server: Server) => Promise<void>) =>
  (await Promise.all(all.map((server) => repeat(send, server)))).flat();

await waitFor('the table', () =>
  query('CREATE TABLE IF NOT EXISTS commits (id bigint PRIMARY KEY)'),
);
for (const server of all) {
  await waitFor(`the route on ${server}`, () => request(server).then(() => true));
  await waitFor(`the database through ${server}`, () => commit(server).then(() => true));
}
process.once('SIGINT', () => {
  isStopped = true;
});
console.log(READY);
const [requests, commits] = await Promise.all([everywhere(request), everywhere(commit)]);
for (const { connection } of connections.values()) connection.close();
const stored = new Set(await waitFor('the rows', () => query('SELECT id FROM commits')));
const lost = acknowledged.filter((id) => !stored.has(String(id)));
await writeFile(file, JSON.stringify({ requests, commits, lost } satisfies Report));
