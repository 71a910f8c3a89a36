import { asArray, asObject, isObject } from '../json/fields.ts';
import { isRpm, splitEcosystem } from './ecosystems.ts';
import type { OsvAffected, OsvRecord, OsvSeverity } from './osv.ts';

export const SEVERITIES = ['unknown', 'low', 'medium', 'high', 'critical'] as const;
export type Severity = (typeof SEVERITIES)[number];

const SEVERITY_BY_NAME: Readonly<Record<string, Severity>> = {
  negligible: 'low',
  unimportant: 'low',
  low: 'low',
  moderate: 'medium',
  medium: 'medium',
  important: 'high',
  high: 'high',
  critical: 'critical',
};

/**
 * Returns the database's own severity rating, or else one derived from CVSS 3. If there are several, the highest wins.
 */
export function severityOf(record: OsvRecord, affected: OsvAffected): Severity {
  const [ecosystem] = splitEcosystem(affected.package?.ecosystem ?? '');
  const own = [...(affected.severity ?? []), ...cveSeverities(affected)];
  const general = record.severity ?? [];
  // Ubuntu can give one package a priority that differs from the priority of the vulnerability.
  const ubuntu = [affected.ecosystem_specific?.ubuntu_priority, ...own.map(({ score }) => score)];
  const names = [
    record.database_specific?.severity,
    affected.database_specific?.severity,
    affected.ecosystem_specific?.severity,
    affected.ecosystem_specific?.urgency,
    ...general.map(({ score }) => score),
    // Rocky Linux and AlmaLinux start the summary with the rating: "Important: openssl security update".
    isRpm(ecosystem) ? record.summary?.split(':', 1)[0] : undefined,
  ];
  const scored = [...own, ...general].map(levelOf);
  return highest([named(ubuntu), named(names)].find(({ length }) => length > 0) ?? scored);
}

function named(names: readonly unknown[]): Severity[] {
  return names.flatMap((name) =>
    typeof name === 'string' ? (SEVERITY_BY_NAME[name.toLowerCase()] ?? []) : [],
  );
}

/** Returns the severities of the CVEs that an Ubuntu Security Notice fixes in one package. */
function cveSeverities({ database_specific }: OsvAffected): OsvSeverity[] {
  return asArray(asObject(database_specific?.cves_map).cves)
    .flatMap((cve) => asArray(asObject(cve).severity))
    .filter((each): each is OsvSeverity => isObject(each) && typeof each.score === 'string');
}

function highest(all: readonly Severity[]): Severity {
  return SEVERITIES.findLast((each) => all.includes(each)) ?? 'unknown';
}

function levelOf({ score }: OsvSeverity): Severity {
  const points = cvss3(score);
  if (points === undefined) return 'unknown';
  return points >= 9 ? 'critical' : points >= 7 ? 'high' : points >= 4 ? 'medium' : 'low';
}

const WEIGHTS: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  AV: { N: 0.85, A: 0.62, L: 0.55, P: 0.2 },
  AC: { L: 0.77, H: 0.44 },
  PR: { N: 0.85, L: 0.62, H: 0.27 },
  UI: { N: 0.85, R: 0.62 },
  C: { H: 0.56, L: 0.22, N: 0 },
  I: { H: 0.56, L: 0.22, N: 0 },
  A: { H: 0.56, L: 0.22, N: 0 },
};
/** The Privileges Required weights that apply if the scope is changed (`S:C`). */
const SCOPE_CHANGED_PRIVILEGES: Readonly<Record<string, number>> = { N: 0.85, L: 0.68, H: 0.5 };

/** Computes the base score of a CVSS 3 vector according to the specification. Returns undefined for other strings. */
export function cvss3(vector: string): number | undefined {
  if (!/^CVSS:3\.[01]\//.test(vector)) return undefined;
  const metrics = Object.fromEntries(vector.split('/').map((part) => part.split(':')));
  const isWide = metrics.S === 'C';
  const weight = (name: string) =>
    (name === 'PR' && isWide ? SCOPE_CHANGED_PRIVILEGES : WEIGHTS[name])?.[metrics[name]] ??
    Number.NaN;
  const loss = 1 - (1 - weight('C')) * (1 - weight('I')) * (1 - weight('A'));
  const impact = isWide ? 7.52 * (loss - 0.029) - 3.25 * (loss - 0.02) ** 15 : 6.42 * loss;
  const exploitability = 8.22 * weight('AV') * weight('AC') * weight('PR') * weight('UI');
  const score = Math.min((isWide ? 1.08 : 1) * (impact + exploitability), 10);
  if (Number.isNaN(score)) return undefined;
  // Round up to one decimal, ignoring floating-point error.
  return impact <= 0 ? 0 : Math.ceil(Math.round(score * 100_000) / 10_000) / 10;
}
