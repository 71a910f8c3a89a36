import {
  ECOSYSTEMS,
  type Installed,
  isRpm,
  nameIn,
  type Subject,
  splitEcosystem,
} from './ecosystems.ts';
import type { OsvAffected, OsvEvent, OsvRecord } from './osv.ts';
import { isForOtherStream, rpmOrder, rpmSubjects } from './rpm-advisories.ts';
import { SEVERITIES, type Severity, severityOf } from './severity.ts';

export type Finding = Readonly<{
  package: string;
  installed: string;
  ecosystem: string;
  /** The first version with a fix, or empty if there is none yet. */
  fixedIn: string;
  id: string;
  /** Other IDs of the vulnerability, such as its CVE ID. */
  aliases: readonly string[];
  severity: Severity;
  summary: string;
}>;

type Compare = (a: string, b: string) => number;

/**
 * Matches installed packages against OSV records. Records are streamed, because a database is much larger than the
 * findings.
 */
export class Matcher {
  readonly #installed: readonly Installed[];
  readonly #bySubject = new Map<string, (readonly [Installed, Subject])[]>();
  readonly #found = new Map<string, Finding>();
  readonly #seen = new Set<string>();

  constructor(installed: readonly Installed[]) {
    this.#installed = installed;
    for (const one of installed) {
      for (const subject of isRpm(one.ecosystem) ? rpmSubjects(one) : [one.subject]) {
        const key = keyOf(one.ecosystem, subject.name);
        this.#bySubject.set(key, [...(this.#bySubject.get(key) ?? []), [one, subject]]);
      }
    }
  }

  add(record: OsvRecord): void {
    if (record.withdrawn !== undefined) {
      for (const { package: named } of record.affected ?? [])
        this.#trackEcosystem(named?.ecosystem ?? '');
      return;
    }
    for (const affected of record.affected ?? []) {
      const { ecosystem = '', name = '' } = affected.package ?? {};
      const [base, release] = this.#trackEcosystem(ecosystem);
      const compare = ECOSYSTEMS[base];
      if (compare === undefined) continue;
      for (const [one, subject] of this.#bySubject.get(keyOf(base, nameIn(base, name))) ?? []) {
        // If the image's release is unknown, match all releases. A false positive is better than a missed
        // vulnerability.
        if (release !== '' && one.release !== '' && release !== one.release) continue;
        if (isRpm(base) && isForOtherStream(one, record, affected)) continue;
        const versionOrder = isRpm(base) ? rpmOrder(one, subject) : compare;
        const fixedIn = fixOf(subject.version, affected, versionOrder);
        if (fixedIn !== undefined) this.#addFinding(one, record, affected, fixedIn);
      }
    }
  }

  /** Returns the findings, most severe first. */
  findings(): Finding[] {
    const rank = ({ severity }: Finding) => SEVERITIES.indexOf(severity);
    return [...this.#found.values()].sort(
      (a, b) =>
        rank(b) - rank(a) ||
        order(a.package, b.package) ||
        order(a.id, b.id) ||
        order(a.installed, b.installed),
    );
  }

  /** Returns the number of installed packages in each ecosystem and release that no record covered. */
  unchecked(): Map<string, number> {
    const left = new Map<string, number>();
    for (const { ecosystem, release } of this.#installed) {
      const name = release === '' ? ecosystem : `${ecosystem}:${release}`;
      // Records without a release apply to all releases.
      if (this.#seen.has(name) || this.#seen.has(`${ecosystem}:`)) continue;
      left.set(name, (left.get(name) ?? 0) + 1);
    }
    return left;
  }

  #trackEcosystem(ecosystem: string): [base: string, release: string] {
    const [base, release] = splitEcosystem(ecosystem);
    this.#seen.add(base).add(`${base}:${release}`);
    return [base, release];
  }

  #addFinding(one: Installed, record: OsvRecord, affected: OsvAffected, fixedIn: string): void {
    const { id, aliases = [], upstream = [], summary = record.details ?? '' } = record;
    const key = [one.ecosystem, one.name, one.version, id].join('\0');
    const known = this.#found.get(key);
    // If a vulnerability affects several release branches of a package, prefer the finding that has a fixed version.
    if (known !== undefined && (known.fixedIn !== '' || fixedIn === '')) return;
    this.#found.set(key, {
      package: one.name,
      installed: one.version,
      ecosystem: one.ecosystem,
      fixedIn,
      id,
      aliases: [...new Set([...aliases, ...upstream])],
      severity: severityOf(record, affected),
      summary: summary.split('\n', 1)[0] ?? '',
    });
  }
}

function keyOf(ecosystem: string, name: string): string {
  return `${ecosystem}\0${name}`;
}

/**
 * Returns the version that fixes the vulnerability, an empty string if there is no fix, or undefined if `version` is
 * not affected.
 */
export function fixOf(
  version: string,
  affected: OsvAffected,
  compare: Compare,
): string | undefined {
  for (const { type, events } of affected.ranges ?? []) {
    if (type !== 'GIT' && isInRange(version, events, compare))
      return nextFix(version, events, compare);
  }
  if (!affected.versions?.some((each) => compare(each, version) === 0)) return undefined;
  const events = (affected.ranges ?? []).flatMap((range) =>
    range.type === 'GIT' ? [] : range.events,
  );
  return nextFix(version, events, compare);
}

/** Evaluates a range as the OSV schema specifies. The last event at or before the version determines the result. */
function isInRange(version: string, events: readonly OsvEvent[], compare: Compare): boolean {
  const limits = events.flatMap(({ limit }) => limit ?? []);
  const isWithin =
    limits.length === 0 || limits.some((each) => each === '*' || compare(version, each) < 0);
  if (!isWithin) return false;
  let isAffected = false;
  const sorted = events
    .map((event) => ({ event, at: event.introduced ?? event.fixed ?? event.last_affected ?? '' }))
    .sort((a, b) => orderOfEvents(a.at, b.at, compare));
  for (const { event, at } of sorted) {
    if (event.introduced !== undefined && (at === '0' || compare(version, at) >= 0))
      isAffected = true;
    if (event.fixed !== undefined && compare(version, at) >= 0) isAffected = false;
    if (event.last_affected !== undefined && compare(version, at) > 0) isAffected = false;
  }
  return isAffected;
}

/** Compares event versions. `0` sorts before all other versions. */
function orderOfEvents(a: string, b: string, compare: Compare): number {
  if (a === '0' || b === '0') return a === b ? 0 : a === '0' ? -1 : 1;
  return compare(a, b);
}

function nextFix(version: string, events: readonly OsvEvent[], compare: Compare): string {
  const later = events.flatMap(({ fixed }) =>
    fixed !== undefined && compare(fixed, version) > 0 ? [fixed] : [],
  );
  return later.sort(compare)[0] ?? '';
}

function order(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
