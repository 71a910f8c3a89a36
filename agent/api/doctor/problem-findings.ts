import { causeText, objectText } from '../../../shared/dashboard/problem-text.ts';
import type { ProblemJson } from '../../../shared/docker/api/problems.ts';
import type { ProblemKind } from '../../../shared/problems/kinds.ts';
import { ok, warning } from './finding.ts';
import type { Finding } from './types.ts';

type Options = Readonly<{
  nodeId: string;
  /** The findings of this host's own checks. */
  ofHost: readonly Finding[];
  /** If false, only the kinds in `CHECKS` are included. */
  includesAll: boolean;
}>;

const MAX_FINDINGS = 20;

/**
 * The kinds that `GET /doctor` always includes, with the name of their check. `shoal node add` fails if that response has
 * a problem, so it must not depend on unrelated faults, such as a service that crashes.
 */
const CHECKS: Readonly<Record<string, string>> = {
  'certificate-failed': 'https',
  'certificate-expiring': 'https',
  'data-unavailable': 'data',
  'data-left-behind': 'data',
  'move-stalled': 'data',
  'volume-waiting': 'volumes',
  'volume-degraded': 'volumes',
  'volume-nearly-full': 'volumes',
  'proxy-failing': 'proxy',
  'node-unreachable': 'inbound',
  'quorum-at-risk': 'quorum',
  'no-quorum': 'quorum',
} satisfies Partial<Record<ProblemKind, string>>;

/** The host check that reports the same fault in more detail, if the fault is on this host. */
const HOST_CHECKS: Readonly<Record<string, readonly string[]>> = {
  'disk-pressure': ['disk'],
  'disk-nearly-full': ['disk'],
  'proxy-failing': ['proxy'],
  'node-unreachable': ['inbound', 'mesh'],
  'mesh-path-failing': ['mesh'],
  'address-collision': ['subnets'],
  'join-incomplete': ['inbound', 'mesh'],
} satisfies Partial<Record<ProblemKind, readonly string[]>>;

/** Converts the managers' list of problems, most severe first, to findings. */
export function problemFindings(problems: readonly ProblemJson[], options: Options): Finding[] {
  if (problems.length === 0) return [ok('cluster', 'the managers report no problems')];
  const found = problems
    .filter((one) => (options.includesAll || one.Kind in CHECKS) && !isReportedByHost(one, options))
    .map(findingOf)
    .sort((a, b) => Number(b.level === 'problem') - Number(a.level === 'problem'));
  const more = found.length - MAX_FINDINGS;
  if (more <= 0) return found;
  const rest = warning('cluster', `and ${more} more`, 'run "shoal status --all"');
  return [...found.slice(0, MAX_FINDINGS), rest];
}

function isReportedByHost(problem: ProblemJson, { nodeId, ofHost }: Options): boolean {
  const checks = problem.Object.ID === nodeId ? (HOST_CHECKS[problem.Kind] ?? []) : [];
  return ofHost.some(({ check, level }) => level !== 'ok' && checks.includes(check));
}

function findingOf(problem: ProblemJson): Finding {
  const { Kind, Severity, Remedy, Object: subject } = problem;
  // The check `inbound` has the same level on every host, whichever node is unreachable.
  const isBreaking = Severity === 'critical' || Kind === 'node-unreachable';
  return {
    check: CHECKS[Kind] ?? subject.Type,
    level: isBreaking ? 'problem' : 'warning',
    text: `${subject.Type === 'cluster' ? Kind : objectText(problem)}: ${causeText(problem)}`,
    remedy: Remedy,
  };
}
