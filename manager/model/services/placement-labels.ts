import { NANO_CPUS_PER_CPU } from '../../../shared/docker/units.ts';
import {
  PLACE_COPIES_LABEL,
  PLACE_PREFIX,
  PLACE_VOLUME_LABEL,
} from '../../../shared/labels/names.ts';
import { parseSpreadSubject, type Subject } from '../../../shared/model/service/constraint.ts';
import { hasCacheVolumes } from '../../../shared/model/volume/classify.ts';
import { COPY_MODES, sharesOneCopy } from '../../../shared/model/volume/copies.ts';
import { nearest } from '../../../shared/text/nearest.ts';

const MAX_PRIORITY = 1000;
const MAX_PREEMPTED = 100;
/** The default for the maximum number of tasks that one task can preempt. */
export const DEFAULT_MAX_PREEMPTED = 3;
export const PLACEMENT_ORDERS = ['spread', 'pack'] as const;
export const VOLUME_POLICIES = ['follow', 'prefer', 'require', 'ignore'] as const;

/**
 * The target of an affinity or anti-affinity rule. `service` can be the service itself. `subject` defines which nodes
 * count as the same location: the same node, or nodes with the same label value.
 */
export type Affinity = Readonly<{ service: string; subject: Subject }>;

export type PlacementRules = Readonly<{
  near: readonly Affinity[];
  apart: readonly Affinity[];
  /** The placement strategy. `pack` fills one node before it uses the next. */
  order: (typeof PLACEMENT_ORDERS)[number];
  /** If no node has capacity for a task, it preempts tasks with a lower priority. */
  priority: number;
  /** Maximum number of tasks that one task can preempt. */
  displaces: number;
  /** How strongly a task is tied to the node that has its slot's local volumes. */
  volume: (typeof VOLUME_POLICIES)[number];
  /** Whether the replicas share the local volumes of one node. Empty if the service has not chosen. */
  copies: (typeof COPY_MODES)[number] | '';
  /** The services of a stack with the same group run on one node. Empty if the service is in no group. */
  group: string;
  /** The total reservations of the group, including its services that do not exist yet. */
  'group-reserve': GroupReserve;
}>;

type GroupReserve = Readonly<{ nanoCpus: number; memoryBytes: number }>;

type Labels = Readonly<Record<string, string>>;
type LabelParser = {
  readonly [K in keyof PlacementRules]: Readonly<{
    /** Parses the value of a placement label. Returns undefined if the value is invalid. */
    read(text: string): PlacementRules[K] | undefined;
    expected: string;
    otherwise: PlacementRules[K];
  }>;
};

const AFFINITY_SYNTAX =
  'service names, each with an optional node label: "db", "db by node.labels.zone"';
const PARSERS: LabelParser = {
  near: { read: parseAffinities, expected: AFFINITY_SYNTAX, otherwise: [] },
  apart: { read: parseAffinities, expected: AFFINITY_SYNTAX, otherwise: [] },
  order: { read: oneOf(...PLACEMENT_ORDERS), expected: 'spread or pack', otherwise: 'spread' },
  priority: {
    read: wholeNumber(-MAX_PRIORITY, MAX_PRIORITY),
    expected: `a whole number from -${MAX_PRIORITY} to ${MAX_PRIORITY}`,
    otherwise: 0,
  },
  displaces: {
    read: wholeNumber(0, MAX_PREEMPTED),
    expected: `a number of tasks from 0 to ${MAX_PREEMPTED}`,
    otherwise: DEFAULT_MAX_PREEMPTED,
  },
  volume: {
    read: oneOf(...VOLUME_POLICIES),
    expected: 'follow, prefer, require or ignore',
    otherwise: 'follow',
  },
  copies: { read: oneOf(...COPY_MODES), expected: 'one or per-node', otherwise: '' },
  group: {
    read: (text) => (/^[\w.-]{1,128}$/.test(text) ? text : undefined),
    expected: 'a name of at most 128 letters, digits, dots, hyphens and underscores',
    otherwise: '',
  },
  'group-reserve': {
    read: parseReserve,
    expected: 'CPUs, bytes of memory or both, such as cpus=1.5,memory=1073741824',
    otherwise: { nanoCpus: 0, memoryBytes: 0 },
  },
};

/** Returns an error message for each invalid placement label. */
export function placementErrors(labels: Labels): string[] {
  if (sharesOneCopy(labels) && hasCacheVolumes(labels)) {
    return [
      `${PLACE_COPIES_LABEL}=one keeps the replicas with their volumes, which ${PLACE_VOLUME_LABEL}=ignore turns off: remove one of them`,
    ];
  }
  return Object.entries(labels).flatMap(([label, text]) => {
    if (!label.startsWith(PLACE_PREFIX)) return [];
    const key = label.slice(PLACE_PREFIX.length);
    if (!isRuleKey(key)) {
      const suggestion = nearest(key, Object.keys(PARSERS));
      const known = Object.keys(PARSERS).map((name) => `${PLACE_PREFIX}${name}`);
      const advice =
        suggestion === undefined
          ? `use ${known.join(', ')}`
          : `did you mean ${PLACE_PREFIX}${suggestion}?`;
      return [`${label} is unknown: ${advice}`];
    }
    if (PARSERS[key].read(text.trim()) !== undefined) return [];
    return [`${label} ${JSON.stringify(text)} is not valid: use ${PARSERS[key].expected}`];
  });
}

/**
 * Returns the placement rules of a service, or undefined if it has no placement labels. Invalid labels are rejected
 * when the service is created or updated.
 */
export function placementOf(labels: Labels): PlacementRules | undefined {
  if (!Object.keys(labels).some((label) => label.startsWith(PLACE_PREFIX))) return undefined;
  const read = <K extends keyof PlacementRules>(key: K): PlacementRules[K] => {
    const text = labels[`${PLACE_PREFIX}${key}`];
    const parser: LabelParser[K] = PARSERS[key];
    return (text === undefined ? undefined : parser.read(text.trim())) ?? parser.otherwise;
  };
  return {
    near: read('near'),
    apart: read('apart'),
    order: read('order'),
    priority: read('priority'),
    displaces: read('displaces'),
    volume: read('volume'),
    copies: read('copies'),
    group: read('group'),
    'group-reserve': read('group-reserve'),
  };
}

function parseAffinities(text: string): readonly Affinity[] | undefined {
  const found = text.split(',').map((part): Affinity | undefined => {
    const match = /^([\w.-]+)(?:\s+by\s+(\S+))?$/.exec(part.trim());
    const subject = parseSpreadSubject(match?.[2] ?? 'node.id');
    return match?.[1] === undefined || subject === undefined
      ? undefined
      : { service: match[1], subject };
  });
  return found.every((affinity) => affinity !== undefined) ? found : undefined;
}

function parseReserve(text: string): GroupReserve | undefined {
  const reserve = { nanoCpus: 0, memoryBytes: 0 };
  for (const part of text.split(',')) {
    const [, cpus, memory] =
      /^(?:cpus=(\d{1,6}(?:\.\d{1,20})?)|memory=(\d{1,15}))$/.exec(part.trim()) ?? [];
    if (cpus !== undefined) reserve.nanoCpus = Math.round(Number(cpus) * NANO_CPUS_PER_CPU);
    else if (memory !== undefined) reserve.memoryBytes = Number(memory);
    else return undefined;
  }
  return reserve;
}

function oneOf<const W extends string>(...choices: readonly W[]) {
  return (text: string): W | undefined => choices.find((choice) => choice === text);
}

function wholeNumber(min: number, max: number) {
  return (text: string): number | undefined => {
    const value = /^[+-]?\d{1,5}$/.test(text) ? Number(text) : Number.NaN;
    return value >= min && value <= max ? value : undefined;
  };
}

function isRuleKey(key: string): key is keyof PlacementRules {
  return Object.hasOwn(PARSERS, key);
}
