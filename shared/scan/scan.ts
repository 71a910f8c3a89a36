import { printable } from '../text/text.ts';
import { type Installed, installedOf } from './ecosystems.ts';
import { type Finding, Matcher } from './match.ts';
import type { OsvRecord } from './osv.ts';
import { SEVERITIES, type Severity } from './severity.ts';

/** The fields of an SPDX document that the scanner uses. */
export type SbomJson = Readonly<{
  comment?: string;
  packages: readonly Readonly<{
    name: string;
    versionInfo: string;
    externalRefs?: readonly Readonly<{ referenceLocator: string }>[];
  }>[];
}>;

export type Scan = Readonly<{
  findings: readonly Finding[];
  /** Caveats, such as unchecked packages, that can make the list of findings incomplete. */
  notes: readonly string[];
}>;

export function severityNamed(name: string): Severity | undefined {
  return SEVERITIES.find((each) => each === name);
}

export async function scanned(
  sbom: SbomJson,
  records: AsyncIterable<OsvRecord>,
  minSeverity: Severity,
): Promise<Scan> {
  const listed = sbom.packages.flatMap(({ name, versionInfo, externalRefs = [] }) =>
    externalRefs.map(({ referenceLocator }) => installedOf(name, versionInfo, referenceLocator)),
  );
  const installed = listed.filter((one): one is Installed => one !== undefined);
  const matcher = new Matcher(installed);
  for await (const record of records) matcher.add(record);
  const all = matcher.findings();
  const rank = (severity: Severity) => SEVERITIES.indexOf(severity);
  const findings = all.filter(({ severity }) => rank(severity) >= rank(minSeverity));
  const unrated =
    minSeverity === 'unknown' ? 0 : all.filter(({ severity }) => severity === 'unknown').length;
  const foreign = listed.length - installed.length;
  return {
    findings,
    notes: [
      ...(listed.length === 0 ? ['no packages were found in the image'] : []),
      ...[...matcher.unchecked()].map(
        ([ecosystem, count]) =>
          `packages of ${ecosystem} not checked (${count}): the database has no advisories for them`,
      ),
      ...(foreign > 0
        ? [
            `packages not checked (${foreign}): advisories for this Linux distribution are not supported`,
          ]
        : []),
      ...(unrated > 0
        ? [`findings without a severity not shown (${unrated}): omit --severity to see them`]
        : []),
      ...(sbom.comment?.split('\n') ?? []),
    ].map(printable),
  };
}

const MAX_SUMMARY_CHARS = 80;

export function findingRows(findings: readonly Finding[]) {
  return {
    headings: ['PACKAGE', 'INSTALLED', 'FIXED IN', 'ID', 'SEVERITY', 'SUMMARY'],
    rows: findings.map((each) =>
      [
        each.package,
        each.installed,
        each.fixedIn || '-',
        each.id,
        each.severity,
        each.summary.length > MAX_SUMMARY_CHARS
          ? `${each.summary.slice(0, MAX_SUMMARY_CHARS - 3)}...`
          : each.summary,
      ].map(printable),
    ),
  };
}
