// Decides which warnings are worth a question, and which of those stop an unattended command. A user who is
// asked about every deployment stops reading, and a pipeline that is stopped without cause gets `--yes`.

import { classOf, type Finding, type WarningCode } from './findings.ts';

/**
 * - `note` is only shown.
 * - `question` needs a confirmation if a user is present.
 * - `deletion` and `exposure` always need one. Without a user, the answer is no.
 */
export type Concern = 'note' | 'question' | 'deletion' | 'exposure';

const CONCERNS: {
  readonly [Code in WarningCode]: Concern | ((finding: Finding<Code>) => Concern);
} = {
  'files-deleted': 'deletion',
  'anonymous-volume-dropped': 'deletion',
  'database-emptied': 'deletion',
  // Redis overwrites the snapshot that it has ignored.
  'snapshot-ignored': 'deletion',
  'database-outside-volume': ({ isEmptied }) => (isEmptied ? 'deletion' : 'note'),
  'path-covered': ({ deletesData }) => (deletesData ? 'deletion' : 'question'),
  // A search that has failed does not show that there are no files.
  unchecked: (fact) => {
    if (fact.check !== 'written-files') return 'note';
    return fact.isUnavoidable ? 'note' : 'deletion';
  },
  'port-published': 'exposure',

  // The data stays in its volume.
  'data-unmounted': 'question',
  'data-left': 'question',
  'data-not-remounted': 'question',
  'data-stays-behind': 'question',
  'copies-left': 'question',
  'empty-replicas': 'question',
  'service-renamed': 'question',
  'database-relocated': 'question',
  'database-renamed': 'question',
  'replication-ended': 'question',
  'original-in-use': 'question',
  'driver-ignored': 'question',
  'fewer-replicas': ({ to, kept, perNode }) =>
    to === 0 || kept.length + perNode.length > 0 ? 'question' : 'note',

  'second-writer': 'question',
  'replicas-cannot-fit': 'question',
  'replicas-stay': ({ waits }) => (waits ? 'question' : 'note'),
  'image-with-data': ({ isDatabaseUpgrade }) => (isDatabaseUpgrade ? 'question' : 'note'),
  'postgres-mount-outdated': 'question',
  'secret-in-image': ({ isServed }) => (isServed ? 'question' : 'note'),
  'host-dropped': 'question',
  'variable-emptied': 'question',
  'value-overridden': 'question',
  'value-generated-for-data': 'question',
  'change-overwritten': 'question',
  'other-env-files': 'question',
  'project-runs-elsewhere': 'question',
  // The user of a rollback wants the branch's commit to stay away.
  'git-paused': ({ release }) => (release === 'rollback' ? 'note' : 'question'),

  // The release is refused until the user has chosen a version with another flag.
  'bind-conflict': 'note',
  'bind-unshipped': 'note',
  'initialization-skipped': 'note',
};

/** The fields that can differ between two plans of the same change, for example while a task keeps writing. */
const MEASUREMENTS = new Set(['files', 'sizeBytes', 'isComplete', 'reason', 'reasons', 'nodes']);

/** Returns undefined for a finding that is not a warning. */
export function concernOf(finding: Finding): Concern | undefined {
  if (classOf(finding) !== 'surprising') return undefined;
  const concern = CONCERNS[finding.code as WarningCode] as Concern | ((one: Finding) => Concern);
  return typeof concern === 'function' ? concern(finding) : concern;
}

/** Returns the warnings about which a user is asked. */
export function questionsOf(findings: readonly Finding[]): Finding[] {
  return findings.filter((finding) => (concernOf(finding) ?? 'note') !== 'note');
}

/** Returns the questions that stop a command if nobody can answer them. */
export function blockersOf(findings: readonly Finding[]): Finding[] {
  return findings.filter((one) => concernOf(one) === 'deletion' || concernOf(one) === 'exposure');
}

/** Returns a string that is equal for two findings if an answer to one also applies to the other. */
export function identityOf(finding: Finding): string {
  return JSON.stringify(finding, (name, value) => (MEASUREMENTS.has(name) ? undefined : value));
}
