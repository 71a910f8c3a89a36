// The rule that only consecutive releases work together, and the messages of its refusals.
import type { NodeDescription } from './gen/shoal/v1/objects.ts';
import { PREVIOUS_RELEASE } from './version.ts';

/** The remedy for a cluster that is older than the previous release. */
export const UPGRADE_WAYS = `A cluster is upgraded host by host only from Shoal ${PREVIOUS_RELEASE}. Choose one of two ways:
1. Without downtime: install the client of ${PREVIOUS_RELEASE}, run "shoal cluster upgrade" with it, and then upgrade again.
2. With downtime: take a backup, stop all hosts, and start them with the new version.
   Run each command on all hosts before you run the next one:
     systemctl disable --now shoald
     reboot
     apt install ./shoal_*.deb
     systemctl enable --now shoald`;

/** Compares the first three numbers of two versions. A suffix such as a Debian revision is ignored. */
export function compareVersions(a: string, b: string): number {
  const numbers = (version: string) => /^(\d+)\.(\d+)\.(\d+)/.exec(version)?.slice(1) ?? [];
  const [left, right] = [numbers(a), numbers(b)];
  return [0, 1, 2].map((i) => Number(left[i] ?? 0) - Number(right[i] ?? 0)).find(Boolean) ?? 0;
}

/** Reports whether a version is older than the previous release. */
export function isTooOld(version: string): boolean {
  return compareVersions(version, PREVIOUS_RELEASE) < 0;
}

/** The remedy for one node that is older than the previous release. */
export const UPGRADE_NODE =
  'on that node, run "systemctl disable shoald", reboot, install the package that the managers run, and run "systemctl enable --now shoald"';

/** Returns why a node cannot take part in the cluster, or undefined if its version is supported or not known yet. */
export function nodeVersionProblem(description: NodeDescription | undefined): string | undefined {
  if (description === undefined) return undefined;
  const { hostname, engineVersion, shoalVersion } = description;
  // Some agents that are too old report only the version of the Engine API.
  const isRefused = shoalVersion === undefined ? engineVersion !== '' : isTooOld(shoalVersion);
  return isRefused ? tooOldText(`node ${hostname}`, shoalVersion) : undefined;
}

/** Describes a node that is older than the previous release. */
export function tooOldText(subject: string, version: string | undefined): string {
  const runs = version === undefined ? 'an older version of Shoal' : `Shoal ${version}`;
  return `${subject} runs ${runs}, but this cluster requires ${PREVIOUS_RELEASE} or later`;
}
