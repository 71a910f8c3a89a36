import type { Installed, Subject } from './ecosystems.ts';
import { compareRpm } from './order/rpm.ts';
import type { OsvAffected, OsvRecord } from './osv.ts';

/** Releases of modular packages contain `.module+el9` in Rocky Linux and `.module_el9` in AlmaLinux. */
const MODULAR = /\.module[+_]/;

/** Returns the names under which advisories list an rpm. Rocky Linux lists source packages, AlmaLinux binary packages. */
export function rpmSubjects({ name, version, subject }: Installed): Subject[] {
  return subject.name === name ? [{ name, version }] : [{ name, version }, subject];
}

/**
 * Returns the function that compares versions for one advisory subject of an rpm, which is its binary or source
 * package. The rpm database has no epoch for source packages. A subpackage with its own version, such as perl-Errno,
 * also has its own epoch, so epochs are ignored when the version of its source package is compared.
 */
export function rpmOrder(installed: Installed, subject: Subject): (a: string, b: string) => number {
  if (subject.version === installed.version) return compareRpm;
  return (a, b) => compareRpm(a.replace(/^\d+:/, ''), b.replace(/^\d+:/, ''));
}

/**
 * Reports whether an advisory is for another module stream than the installed package. Streams such as `nodejs:18` and
 * `nodejs:20` share package names. OSV has no field for the stream, but the summary names it.
 */
export function isForOtherStream(
  { version, moduleStream }: Installed,
  { summary = '' }: OsvRecord,
  { ranges = [] }: OsvAffected,
): boolean {
  const fixes = ranges.flatMap(({ events }) => events.flatMap(({ fixed }) => fixed ?? []));
  const isModular = MODULAR.test(version);
  if (fixes.length > 0 && fixes.every((fix) => MODULAR.test(fix) !== isModular)) return true;
  if (moduleStream === undefined) return false;
  const prefix = moduleStream.slice(0, moduleStream.indexOf(':') + 1);
  const streams = summary.split(/[\s,]+/).filter((word) => word.startsWith(prefix));
  return prefix !== '' && streams.length > 0 && !streams.includes(moduleStream);
}
