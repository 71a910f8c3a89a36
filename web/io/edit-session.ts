// Previews and applies the editor's draft, against one state of a stack or service.

import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import { pauseNotices } from '../../shared/git/text.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { applyEdit, reviewEdit } from '../../shared/project/edit/apply-edit.ts';
import {
  type Deployed,
  generatedSource,
  readDeployed,
} from '../../shared/project/edit/deployed.ts';
import { EditPreparer, type Hashes } from '../../shared/project/edit/prepare-edit.ts';
import { rebased } from '../../shared/project/edit/rebase.ts';
import { ROOT_FILE, type Source, sourceWith } from '../../shared/project/edit/source.ts';
import { filledVolumes } from '../../shared/project/plan/carries.ts';
import type { Finding } from '../../shared/project/plan/findings.ts';
import type { Allowed, Lifted } from '../../shared/project/preview/overrides.ts';
import type { DifferenceLine } from '../../shared/project/steps/io/difference.ts';
import { stackPath } from '../../shared/project/steps/release.ts';
import type { Step } from '../../shared/project/steps/steps.ts';
import { cluster } from './api.ts';
import { messageOf, refresh } from './feeds.ts';
import { browserHashes } from './hashes.ts';
import { applyPlan, loadOriginal, planText } from './service-edit.ts';

const START_POLL_MS = 200;
/** Maximum number of times that the editor checks whether its release has started. */
const MAX_START_POLLS = 50;

export type Changes = Readonly<{
  steps: readonly Step[];
  findings: readonly Finding[];
  difference: readonly DifferenceLine[];
  summary?: readonly string[];
  notes: readonly string[];
}>;

export type Preview = Readonly<{
  errors: readonly string[];
  missingFiles: readonly string[];
  changes?: Changes;
  lifted?: Lifted;
  /** Whether the changes can copy replaced data. */
  canCopy?: boolean;
  /** Applies the changes, and reports whether a release was recorded. Absent if there are errors or nothing to do. */
  apply?: (onStep: (step: Step) => void, allowed: Allowed) => Promise<boolean>;
}>;

export type EditSession = Readonly<{
  /** The source before the edit. Undefined for a new stack. */
  base: Source | undefined;
  /** Notices for the user about `base`. */
  notices: readonly string[];
  /** Present if `base` is stored. Returns a session with a file that is generated from the running services instead. */
  generate?: () => EditSession;
  preview: (draft: Source, keepData: boolean) => Promise<Preview>;
  /** Returns the names of the stack's stored variables. They are known after the first preview. */
  storedNames?: () => readonly string[];
  /** Reads the cluster again. `warning` is not empty if another user has deployed other files in the meantime. */
  reopen: (draft: Source) => Promise<Reopened>;
}>;

type Reopened = Readonly<{
  session: EditSession;
  draft: Source;
  warning: string;
  /** Whether a release already has the draft, as it does after a request whose response was lost. */
  isRecorded?: boolean;
}>;

export async function openStack(stack: string, isNew: boolean): Promise<EditSession> {
  const deployed = await readDeployed(cluster, stack);
  if (!isNew && deployed.live.length === 0) throw new Error(`stack ${stack} has no services`);
  const base = isNew ? undefined : (deployed.stored ?? generatedSource(deployed));
  return stackSession(deployed, base, browserHashes());
}

function stackSession(deployed: Deployed, base: Source | undefined, hashes: Hashes): EditSession {
  const { stack, stored, release, live } = deployed;
  const preparer = new EditPreparer(cluster, hashes, deployed, base);
  const isStored = base !== undefined && base === stored;
  const modified = release?.Modified ?? [];
  const preview = async (draft: Source, keepData: boolean): Promise<Preview> => {
    if (base === undefined && live.length > 0)
      return { errors: [`A stack named ${stack} already exists.`], missingFiles: [] };
    const { edit, ...result } = await preparer.prepare(draft);
    if (edit === undefined) return result;
    const {
      refusals: errors,
      lifted,
      warnings,
      findings,
    } = await reviewEdit(cluster, edit, keepData);
    // The summary describes what a volume starts with unless it gets copied data.
    const filled = filledVolumes(findings);
    const summary = edit.summary.flatMap(({ text, volume = '' }) =>
      filled.includes(volume) ? [] : text,
    );
    const changes = { ...edit, findings, summary, notes: [...warnings, ...edit.notes] };
    const hasEffect = edit.steps.length > 0 || !sameValue(draft, base);
    const apply = async (onStep: (step: Step) => void, allowed: Allowed) => {
      try {
        const recorded = await applyEdit(cluster, edit, { onStep, ...allowed, keepData, findings });
        if (recorded !== undefined && base === undefined) await untilStarted(recorded);
        return recorded !== undefined;
      } finally {
        refresh();
      }
    };
    return {
      ...result,
      errors,
      lifted,
      canCopy: true,
      changes,
      ...(errors.length === 0 && hasEffect && { apply }),
    };
  };
  const reopen = async (draft: Source): Promise<Reopened> => {
    const now = await readDeployed(cluster, stack);
    if (base === undefined || sameValue(now.stored, stored))
      return {
        session: stackSession(now, isStored ? now.stored : base, hashes),
        draft,
        warning: '',
      };
    // A release adds the stored values to the draft.
    if (
      now.stored &&
      sameValue({ ...now.stored, Values: undefined }, { ...draft, Values: undefined })
    ) {
      const warning = `Release ${now.release?.Number} already has your changes.`;
      return { session: stackSession(now, now.stored, hashes), draft, warning, isRecorded: true };
    }
    const changed = `Somebody has deployed ${stack} from other files in the meantime.`;
    if (!isStored || now.stored === undefined) {
      const warning = `${changed} Only your edits are applied, but your files replace theirs in the editor.`;
      return { session: stackSession(now, base, hashes), draft, warning };
    }
    const { source, conflicts } = rebased(base, draft, now.stored);
    const warning =
      conflicts.length === 0
        ? `${changed} Your draft now includes those changes.`
        : `${changed} Your draft keeps your version of what you both changed in ${conflicts.join(', ')}.`;
    return { session: stackSession(now, now.stored, hashes), draft: source, warning };
  };
  const notices = !isStored
    ? [generatedNotice(deployed)]
    : modified.length > 0
      ? [
          `Changed after release ${release?.Number}: ${modified.join(', ')}. The files do not show these changes, which stay unless you edit the same setting.`,
        ]
      : [];
  return {
    base,
    notices: [
      ...(isStored ? rollbackNotices(deployed) : []),
      ...(base === undefined ? [] : notices),
      ...pauseNotices(deployed.git),
    ],
    ...(isStored && { generate: () => stackSession(deployed, generatedSource(deployed), hashes) }),
    preview,
    storedNames: () => preparer.storedNames(),
    reopen,
  };
}

function rollbackNotices({ newest }: Deployed): string[] {
  if (newest?.RolledBack === undefined) return [];
  const event = `Rolled back after release ${newest.Number}: ${newest.RolledBack.join(', ')}.`;
  return [
    newest.RevertedTo === undefined
      ? `${event} The files show the version that failed. It is deployed again only if you edit that service.`
      : `${event} These are the files of release ${newest.RevertedTo}, which the stack runs.`,
  ];
}

function generatedNotice({ stored, release }: Deployed): string {
  const origin = stored
    ? 'This file is generated from the running services, and replaces the stored files when you apply it.'
    : 'No Compose files are available for this stack, so this file is generated from the running services.';
  return release?.Needs
    ? origin
    : `${origin} It has no depends_on, so all changed services are updated at the same time.`;
}

/** Waits for the first change of a release, and throws if it fails before. A stack without services has no page to show that. */
async function untilStarted(first: ReleaseJson): Promise<void> {
  let release = first;
  for (let polls = 0; polls < MAX_START_POLLS; polls++) {
    if (release.Services.some(({ Applied }) => Applied > 0)) return;
    if (release.State === 'failed') throw new Error(release.Message);
    if (release.State !== 'deploying') return;
    await new Promise((resolve) => setTimeout(resolve, START_POLL_MS));
    release = await cluster.get(`${stackPath(first.Stack)}/releases/${first.Number}`);
  }
}

/** Opens a service that belongs to no stack. Updates are merged with its current spec, so one read is enough. */
export async function openService(service: string): Promise<EditSession> {
  const original = await loadOriginal(service);
  const preview = async (draft: Source): Promise<Preview> => {
    try {
      const changes = await planText(original, draft.Files[ROOT_FILE] ?? '');
      const apply = (onStep: (step: Step) => void) => applyPlan(changes, onStep).then(() => false);
      return { errors: [], missingFiles: [], changes, ...(changes.steps.length > 0 && { apply }) };
    } catch (error) {
      return { errors: messageOf(error).split('\n'), missingFiles: [] };
    }
  };
  const session: EditSession = {
    base: sourceWith(original.text),
    notices: [],
    preview,
    reopen: async (draft) => ({ session, draft, warning: '' }),
  };
  return session;
}
