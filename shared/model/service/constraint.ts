import { ShoalError } from '../../errors.ts';
import { type Cidr, cidrContains, parseCidr, parseIp } from '../network/cidr.ts';

/** The node attribute that a constraint tests. For labels, it includes the label key. */
export type Subject =
  | Readonly<{ kind: 'node.id' | 'node.hostname' | 'node.ip' | 'node.role' }>
  | Readonly<{ kind: 'node.platform.os' | 'node.platform.arch' }>
  | Readonly<{ kind: 'node.labels' | 'engine.labels'; label: string }>;
/** A placement constraint that tests for equality or inequality. The whole value is compared, ignoring case. */
export type Constraint = Readonly<{ subject: Subject; negated: boolean; value: string }>;
type Labels = Readonly<Record<string, string>>;
/** The fields of a stored node that constraints can test. They are declared here, because the dashboard cannot import generated code. */
export type ConstrainedNode = Readonly<{
  id: string;
  spec: Readonly<{ labels: Labels }> | undefined;
  description:
    | Readonly<{
        hostname: string;
        platform: Readonly<{ os: string; architecture: string }> | undefined;
        engineLabels: Labels;
      }>
    | undefined;
  status: Readonly<{ address: string }> | undefined;
  certificateRole: number;
}>;

/** The values of the enum `NodeRole`. */
export const NODE_ROLES = { worker: 0, manager: 1 } as const;

const PLAIN_KINDS = [
  'node.id',
  'node.hostname',
  'node.ip',
  'node.role',
  'node.platform.os',
  'node.platform.arch',
] as const;
const LABEL_KINDS = ['node.labels', 'engine.labels'] as const;
export const SUBJECT_KINDS = [...PLAIN_KINDS, ...LABEL_KINDS];
const KEY_PATTERN = /^[a-z_][a-z0-9\-_.]+$/i;
// The characters that Swarm accepts. Quotes, commas and other characters with a meaning in other syntaxes are excluded.
const VALUE_PATTERN = /^[a-z0-9:\-_\s.*()?+[\]\\^$|/]+$/i;

/**
 * Parses `key==value` or `key!=value`. Throws ShoalError `invalid-argument`, with Swarm's message where one exists. An
 * unknown key is rejected, whereas Swarm accepts it and leaves the tasks pending forever.
 */
export function parseConstraint(expression: string): Constraint {
  const match = /==|!=/.exec(expression);
  if (match === null) {
    throw invalid(`constraint expected one operator from ==, !=: got "${expression}"`);
  }
  const key = expression.slice(0, match.index).trim();
  const value = expression.slice(match.index + 2).trim();
  if (!KEY_PATTERN.test(key)) throw invalid(`key '${key}' is invalid`);
  if (!VALUE_PATTERN.test(value)) throw invalid(`value '${value}' is invalid`);
  const subject = subjectOf(key);
  if (subject === undefined) {
    const known = [...PLAIN_KINDS, ...LABEL_KINDS.map((kind) => `${kind}.<label>`)].join(', ');
    throw invalid(`key '${key}' is invalid: expected one of ${known}`);
  }
  if (subject.kind === 'node.ip' && parseIp(value) === undefined && !parseCidr(value)) {
    throw invalid(`value '${value}' is invalid: node.ip needs an address or a subnet`);
  }
  return { subject, negated: match[0] === '!=', value };
}

export function parseConstraints(expressions: readonly string[]): Constraint[] {
  return expressions.map(parseConstraint);
}

/** Reports whether the node satisfies all constraints. */
export function meetsConstraints(
  constraints: readonly Constraint[],
  node: ConstrainedNode,
): boolean {
  return constraints.every((constraint) => meetsConstraint(constraint, node));
}

/**
 * Reports whether the node satisfies a constraint. A missing label counts as an empty string, so `==` fails and `!=`
 * holds.
 */
export function meetsConstraint(constraint: Constraint, node: ConstrainedNode): boolean {
  const { subject, value, negated } = constraint;
  if (subject.kind === 'node.ip')
    return addressMatches(value, node.status?.address ?? '') !== negated;
  const [wanted, actual] = [value.toLowerCase(), subjectValue(subject, node).toLowerCase()];
  // IDs never contain a bar, so it can separate alternatives. In other values it is a literal character.
  const equal = subject.kind === 'node.id' ? wanted.split('|').includes(actual) : wanted === actual;
  return equal !== negated;
}

/**
 * Parses a spread descriptor such as `node.labels.zone` or `node.hostname`. Returns undefined for an unknown attribute.
 */
export function parseSpreadSubject(descriptor: string): Subject | undefined {
  return subjectOf(descriptor);
}

/** Returns the value of an attribute on a node, or an empty string if it has none. */
export function subjectValue(subject: Subject, node: ConstrainedNode): string {
  switch (subject.kind) {
    case 'node.id':
      return node.id;
    case 'node.hostname':
      return node.description?.hostname ?? '';
    case 'node.ip':
      return node.status?.address ?? '';
    case 'node.role':
      return node.certificateRole === NODE_ROLES.manager ? 'manager' : 'worker';
    case 'node.platform.os':
      return node.description?.platform?.os ?? '';
    case 'node.platform.arch':
      return node.description?.platform?.architecture ?? '';
    case 'node.labels':
      return labelValue(node.spec?.labels, subject.label);
    case 'engine.labels':
      return labelValue(node.description?.engineLabels, subject.label);
  }
}

function subjectOf(key: string): Subject | undefined {
  const plain = PLAIN_KINDS.find((kind) => kind === key.toLowerCase());
  if (plain !== undefined) return { kind: plain };
  for (const kind of LABEL_KINDS) {
    // Label keys are case-sensitive, but the `node.labels.` prefix is not.
    const label = key.slice(kind.length + 1);
    if (key.toLowerCase().startsWith(`${kind}.`) && label !== '') return { kind, label };
  }
  return undefined;
}

function addressMatches(value: string, address: string): boolean {
  const ip = parseIp(address);
  if (ip === undefined) return false;
  const subnet: Cidr | undefined = parseCidr(value);
  if (subnet !== undefined) return cidrContains(subnet, ip);
  const wanted = parseIp(value);
  return wanted?.family === ip.family && wanted.value === ip.value;
}

/** Looks up a label without matching inherited properties, because a user can name a label `constructor`. */
function labelValue(labels: Readonly<Record<string, string>> | undefined, key: string): string {
  return labels !== undefined && Object.hasOwn(labels, key) ? (labels[key] ?? '') : '';
}

function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}

/** Maximum number of placement preferences of a service. The scheduler recurses once for each. */
export const MAX_SPREAD_LEVELS = 100;
