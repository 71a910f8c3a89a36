import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { isOutsideError, redisRedirect } from '../../../shared/reasons/outside.ts';
import type { RedisCall } from '../../integrations/outbound/io/redis.ts';
import type { Measurement } from './readings.ts';

/** The location of a key or master. An empty host means the host that was queried. */
export type Redirect = Readonly<{ host: string; port: number }>;

/** Parses a Redis Cluster MOVED error. Returns undefined for any other message. */
export function movedTo(message: string): Redirect | undefined {
  return redisRedirect(message, 'MOVED');
}

/** Parses the ASK error with which Redis Cluster redirects one command while the key's hash slot is being migrated. */
export function askedAt(message: string): Redirect | undefined {
  return redisRedirect(message, 'ASK');
}

/** Asks a Sentinel for the address of a master. Throws ShoalError `failed-precondition` if the name is unknown. */
export async function masterOf(call: RedisCall, name: string): Promise<Redirect> {
  const answer = await call('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', name);
  if (answer === null) throw refused(`Redis Sentinel has no master named ${name}`);
  if (!Array.isArray(answer)) throw unexpected('SENTINEL GET-MASTER-ADDR-BY-NAME');
  const [host, port] = answer.map(String);
  if (host === undefined || port === undefined) {
    throw unexpected('SENTINEL GET-MASTER-ADDR-BY-NAME');
  }
  return { host, port: Number(port) };
}

/** The command that counts a key's elements, by key type. */
const COUNTERS: Readonly<Record<string, string>> = {
  list: 'LLEN',
  zset: 'ZCARD',
  set: 'SCARD',
  hash: 'HLEN',
};

/** Maximum number of stream entries counted with XRANGE, which also returns their content. */
export const MAX_COUNT = 500;

/**
 * Returns the number of elements in a list, sorted set, set or hash. A missing key counts as empty, because Redis
 * deletes a key with its last element. Throws ShoalError `failed-precondition` for other types.
 */
export async function elementsOf(call: RedisCall, key: string): Promise<number> {
  const type = await typeOf(call, key);
  if (type === 'none') return 0;
  const counter = COUNTERS[type];
  if (counter === undefined) {
    throw refused(`key ${key} is a ${type}: expected a list, zset, set or hash`);
  }
  return count(await call(counter, key), counter);
}

/**
 * Returns a consumer group's backlog, which is its undelivered entries (the lag) plus its unacknowledged entries.
 * Without a group, or if the group does not exist, it returns the stream's length. A missing stream counts as 0. Throws
 * ShoalError `failed-precondition` if the key is not a stream.
 *
 * Redis reports the lag only from version 7.0, and not always (for example, after XDEL). In those cases the entries
 * after the last delivered one are counted, up to `MAX_COUNT`.
 */
export async function backlogOf(
  call: RedisCall,
  stream: string,
  group: string,
): Promise<Measurement> {
  const type = await typeOf(call, stream);
  if (type === 'none') return { value: 0, absent: [`stream ${stream}`, ...absentGroup(group)] };
  if (type !== 'stream') throw refused(`key ${stream} is a ${type}, not a stream`);
  const found = group === '' ? undefined : groupOf(await call('XINFO', 'GROUPS', stream), group);
  if (found === undefined)
    return { value: count(await call('XLEN', stream), 'XLEN'), absent: absentGroup(group) };
  return { value: found.pending + (await undeliveredOf(call, stream, found)), absent: [] };
}

function absentGroup(group: string): string[] {
  return group === '' ? [] : [`consumer group ${group}`];
}

/** Verifies the lag, because Redis 7.0 keeps counting entries that were trimmed before their delivery. */
async function undeliveredOf(
  call: RedisCall,
  stream: string,
  { lag, lastDelivered }: Group,
): Promise<number> {
  if (lag === undefined) return await countBehind(call, stream, lastDelivered);
  if (lag === 0) return 0;
  try {
    const behind = await countBehind(call, stream, lastDelivered);
    if (behind < MAX_COUNT) return behind;
    return Math.min(lag, count(await call('XLEN', stream), 'XLEN'));
  } catch (error) {
    // A user that is not allowed to read entries still gets the reported lag.
    if (isOutsideError('redis-no-permission', messageOf(error))) return lag;
    throw error;
  }
}

type Group = Readonly<{ pending: number; lag: number | undefined; lastDelivered: string }>;

/** Finds a group in an XINFO GROUPS reply, where each group is an array of alternating names and values. */
function groupOf(answer: unknown, group: string): Group | undefined {
  if (!Array.isArray(answer)) throw unexpected('XINFO GROUPS');
  for (const one of answer) {
    const fields = fieldsOf(one, 'XINFO GROUPS');
    if (fields.get('name') !== group) continue;
    const lag = fields.get('lag');
    return {
      pending: count(fields.get('pending'), 'XINFO GROUPS'),
      // The lag is null if it is unknown, and absent before Redis 7.0.
      lag: lag === undefined || lag === null ? undefined : count(lag, 'XINFO GROUPS'),
      lastDelivered: String(fields.get('last-delivered-id')),
    };
  }
  return undefined;
}

async function countBehind(call: RedisCall, stream: string, id: string): Promise<number> {
  const behind = await call('XRANGE', stream, nextEntryId(id), '+', 'COUNT', MAX_COUNT);
  if (!Array.isArray(behind)) throw unexpected('XRANGE');
  return behind.length;
}

const LAST_SEQUENCE = 2n ** 64n - 1n;

/** Returns the next entry id, for example `5-2` for `5-1`. Exclusive ranges would require Redis 6.2. */
function nextEntryId(id: string): string {
  const [, milliseconds, sequence] = /^(\d+)-(\d+)$/.exec(id) ?? [];
  if (milliseconds === undefined || sequence === undefined) throw unexpected('XINFO GROUPS');
  if (BigInt(sequence) === LAST_SEQUENCE) return `${BigInt(milliseconds) + 1n}-0`;
  return `${milliseconds}-${BigInt(sequence) + 1n}`;
}

async function typeOf(call: RedisCall, key: string): Promise<string> {
  return String(await call('TYPE', key));
}

function fieldsOf(flat: unknown, command: string): Map<unknown, unknown> {
  if (!Array.isArray(flat)) throw unexpected(command);
  const fields = new Map<unknown, unknown>();
  for (let at = 0; at + 1 < flat.length; at += 2) fields.set(flat[at], flat[at + 1]);
  return fields;
}

/**
 * Resolves to undefined if the user is not allowed to run a command, the server lacks it, or its key belongs to another
 * application. It is for the commands that only refine a count.
 */
export async function ifAvailable<T>(reply: Promise<T>): Promise<T | undefined> {
  try {
    return await reply;
  } catch (error) {
    if (isOutsideError('redis-command-unavailable', messageOf(error))) return undefined;
    throw error;
  }
}

export function strings(reply: unknown, command: string): string[] {
  if (!Array.isArray(reply)) throw unexpected(command);
  return reply.map(String);
}

/** Parses JSON. Returns undefined for malformed text, which must not hide the other jobs. */
export function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

export function count(value: unknown, command: string): number {
  const number = typeof value === 'string' && value !== '' ? Number(value) : value;
  if (typeof number !== 'number' || !Number.isFinite(number)) throw unexpected(command);
  return number;
}

export function unexpected(command: string): ShoalError {
  return refused(`unexpected response to Redis command ${command}`);
}

function refused(message: string): ShoalError {
  return new ShoalError('failed-precondition', message);
}
