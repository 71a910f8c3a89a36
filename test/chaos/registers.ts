import type { RegisterInput } from '../sim/linearizability/register.ts';
import type { Reply } from './cluster.ts';

/**
 * The observed state of a register. Each register is a cluster object with its value in a label, and compare-and-swap
 * uses the object's version. A missing object holds 0, so creating it is a swap from 0.
 */
export type Seen = Readonly<{ value: number; version: number; id: string }>;
export type Ask = Readonly<{ method: string; path: string; body?: unknown }>;
/** The outcome of a call. For `done`, `output` is in the checker's format. */
export type Outcome =
  | Readonly<{ kind: 'done'; output: number; seen?: Seen }>
  | Readonly<{ kind: 'refused' | 'unknown' | 'absurd'; why: string }>;

/** Number of registers per round. The first `CONFIGS_OF_ROUND` are configs, and the rest are services. */
const KEYS_OF_ROUND = 8;
const CONFIGS_OF_ROUND = 6;
const FIRST_RARE_KEY = 1_000_000;

/** Returns a contended key. Each round uses new keys, so that no key's history grows too long to check. */
export const hotKey = (round: number, pick: number): number =>
  round * KEYS_OF_ROUND + (pick % KEYS_OF_ROUND);
/** Returns a key that only a few calls use, most of which are creates. */
export const rareKey = (count: number): number => FIRST_RARE_KEY + count;
export const configKeys = (round: number): number[] =>
  Array.from({ length: CONFIGS_OF_ROUND }, (_, i) => hotKey(round, i));

const isService = (key: number) => key < FIRST_RARE_KEY && key % KEYS_OF_ROUND >= CONFIGS_OF_ROUND;
const roundOf = (key: number) =>
  key >= FIRST_RARE_KEY ? 'rare' : `r${Math.floor(key / KEYS_OF_ROUND)}`;
const folderOf = (key: number) => (isService(key) ? 'services' : 'configs');
const nameOf = (key: number) => `chaos-${key}`;

export function askFor(input: RegisterInput, seen: Seen | undefined): Ask {
  const folder = folderOf(input.key);
  if (input.kind === 'get') return { method: 'GET', path: `/${folder}/${nameOf(input.key)}` };
  const body = specOf(input.key, input.value);
  if (seen === undefined) return { method: 'POST', path: `/${folder}/create`, body };
  return { method: 'POST', path: `/${folder}/${seen.id}/update?version=${seen.version}`, body };
}

/** Returns the request that lists the registers of one kind, optionally only those of one round. */
export function askForAll(folder: 'configs' | 'services', round?: number): Ask {
  const label = round === undefined ? 'chaos' : `chaos=r${round}`;
  const filters = encodeURIComponent(JSON.stringify({ label: [label] }));
  return { method: 'GET', path: `/${folder}?filters=${filters}` };
}

function specOf(key: number, value: number) {
  const common = {
    Name: nameOf(key),
    Labels: { chaos: roundOf(key), key: String(key), value: String(value) },
  };
  if (!isService(key)) return { ...common, Data: 'eA==' }; // One byte, because empty data is rejected.
  return {
    ...common,
    TaskTemplate: { ContainerSpec: { Image: 'none:1' } },
    Mode: { Replicated: { Replicas: 0 } },
  };
}

/** Classifies a reply. `refused` means that the call certainly had no effect. */
export function outcomeOf(input: RegisterInput, reply: Reply): Outcome {
  if (reply.kind === 'unsent') return { kind: 'refused', why: reply.why };
  if (reply.kind === 'lost') return { kind: 'unknown', why: reply.why };
  const { status, text } = reply;
  const isRead = input.kind === 'get';
  if (isRead && status === 404) return { kind: 'done', output: 0 };
  if (isRead && status === 200) {
    const seen = seenIn(JSON.parse(text));
    return { kind: 'done', output: seen.value, seen };
  }
  if (!isRead && (status === 200 || status === 201)) return { kind: 'done', output: 1 };
  if (input.kind === 'cas' && isLost(input, status, text)) return { kind: 'done', output: 0 };
  const why = `${status} ${text.trim()}`;
  if (status === 503 || text.includes('code = ResourceExhausted')) return { kind: 'refused', why };
  if (status === 500) return { kind: 'unknown', why };
  return { kind: 'absurd', why };
}

function isLost(input: Extract<RegisterInput, { kind: 'cas' }>, status: number, text: string) {
  return input.expected === 0 ? status === 409 : text.includes('update out of sequence');
}

type ObjectView = Readonly<{
  ID: string;
  Version: Readonly<{ Index: number }>;
  Spec: Readonly<{ Labels: Readonly<Record<string, string>> }>;
}>;

function seenIn(object: unknown): Seen {
  const { ID, Version, Spec } = object as ObjectView;
  return { id: ID, version: Version.Index, value: Number(Spec.Labels.value) };
}

/** Parses a list response into registers by key. */
export function seenInList(text: string): Map<number, Seen> {
  const objects = JSON.parse(text) as ObjectView[];
  return new Map(objects.map((object) => [Number(object.Spec.Labels.key), seenIn(object)]));
}

/**
 * Reports whether a failed swap implies a different value. It does not for a service, whose version the orchestrator
 * can also change.
 */
export const tellsByLosing = (key: number): boolean => !isService(key);
