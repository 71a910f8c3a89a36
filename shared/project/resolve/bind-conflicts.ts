// Decides the conflicts in the files of writable binds by the user's choices.

import type { BindPreparationJson } from '../../docker/api/bind-files.ts';
import { messageOf } from '../../errors.ts';
import { CONTENT_PATH } from '../../shipped/archive.ts';
import { printable } from '../../text/text.ts';
import type { Finding } from '../plan/findings.ts';
import { conflictRemedy, findingText } from '../plan/text.ts';
import type { ClusterApi } from '../steps/apply.ts';
import { stackPath } from '../steps/release.ts';
import type { BindUpdate } from './bind-copies.ts';
import type { BindCopy } from './client.ts';

/** The values of `--keep-file` and `--overwrite-file`, which are files or directories relative to the project. */
export type FileChoices = Readonly<{ keep: readonly string[]; overwrite: readonly string[] }>;

export const NO_CHOICES: FileChoices = { keep: [], overwrite: [] };

export type BindPlan = Readonly<{
  findings: readonly Finding[];
  /** A message for each set of conflicts without a choice. */
  refusals: readonly string[];
  /** A warning for each value of `--overwrite-file` that matches no conflict. */
  notes: readonly string[];
  /** The requests that the nodes must receive before the release starts. */
  preparations: readonly BindPreparationJson[];
  /** The services that need new tasks for their files, although their specs have the right version. */
  restarts: readonly string[];
}>;

type Conflict = BindCopy['conflicts'][number];
type Choice = Finding<'bind-conflict'>['choice'];

export function planBinds(updates: readonly BindUpdate[], choices: FileChoices): BindPlan {
  const plans = updates.map((update) => planUpdate(update, choices));
  const findings = plans.flatMap((one) => one.findings);
  const open = findings
    .filter((one) => one.code === 'bind-conflict' || one.code === 'bind-unshipped')
    .filter((one) => (one.code === 'bind-conflict' ? !one.choice : !one.isKept));
  const files = findings.flatMap((one) => (one.code === 'bind-conflict' ? one.files : []));
  const unused = choices.overwrite.filter((path) =>
    files.every((file) => depthOf([path], file) < 0),
  );
  return {
    findings,
    notes: unused.map((path) =>
      printable(
        `--overwrite-file ${path} has no effect, because the plan has found no conflict there. A file that only tasks have changed, or that --keep-file has kept, stays until it changes in the project. To replace such a file, edit it and deploy with this flag`,
      ),
    ),
    refusals: open.map((one) => `${findingText(one)}. ${printable(conflictRemedy(one))}`),
    preparations: plans.flatMap((one) => one.preparations),
    restarts: [...new Set(plans.flatMap((one) => one.restarts))],
  };
}

function planUpdate(
  update: BindUpdate,
  choices: FileChoices,
): Omit<BindPlan, 'refusals' | 'notes'> {
  const { source, secret, deployed, services, databases, copies, unchecked } = update;
  if (update.problem !== undefined) {
    const isKept = depthOf(choices.keep, source) >= 0;
    const finding = { code: 'bind-unshipped', services, source, reason: update.problem } as const;
    return { findings: [{ ...finding, isKept }], preparations: [], restarts: [] };
  }
  const conflicts = copies.flatMap((copy) =>
    copy.conflicts.flatMap((conflict) => {
      const file = source + conflict.path.slice(CONTENT_PATH.length);
      // A choice also covers a leftover copy, because any new task can start on its node.
      const isChosen =
        conflict.isKept || depthOf([...choices.keep, ...choices.overwrite], file) >= 0;
      if (copy.isLeftover && !update.addsReplicas && !isChosen) return [];
      return { ...conflict, file, copy, choice: choiceFor(conflict, file, choices) };
    }),
  );
  const pathsOf = (wanted: Choice) =>
    unique(conflicts.filter(({ choice }) => choice === wanted).map(({ path }) => path));
  const news = conflicts.filter(({ isKept, choice }) => !isKept || choice !== 'keep');
  const findings = [
    ...Map.groupBy(news, ({ kind, choice }) => `${kind} ${choice}`).values(),
  ].flatMap(([first, ...others]): Finding[] => {
    if (first === undefined) return [];
    const files = unique([first, ...others].map(({ file }) => file));
    const nodes = unique([first, ...others].map(({ copy }) => copy.hostname));
    const cause = first.kind === 'shipped-database' ? 'database' : first.kind;
    return [
      {
        code: 'bind-conflict',
        services,
        files,
        nodes,
        cause,
        ...(first.choice && { choice: first.choice }),
      },
    ];
  });
  const relevant = copies.filter(({ isLeftover }) => !isLeftover);
  const changed = relevant.filter(
    (copy) =>
      copy.changes > 0 || conflicts.some((one) => one.copy === copy && one.choice === 'overwrite'),
  );
  const stale = secret === deployed ? changed.filter(({ isInUse }) => isInUse) : [];
  if (stale.length > 0)
    findings.push({ code: 'bind-outdated', source, nodes: stale.map(({ hostname }) => hostname) });
  if (unchecked.length > 0 && deployed !== undefined && secret !== deployed) {
    const fact = { check: 'bind-conflicts', source, reason: unchecked.join(', ') } as const;
    for (const service of services) findings.push({ code: 'unchecked', service, ...fact });
  }
  const Nodes = relevant.map(({ nodeId }) => nodeId);
  // A strict preparation that no release consumes could fail a later restart.
  const Strict = secret !== deployed || stale.length > 0;
  const isNeeded =
    Nodes.length > 0 &&
    (Strict || changed.length > 0 || news.some(({ kind }) => kind !== 'shipped-database'));
  const version = { Source: source, Secret: secret, Databases: databases };
  const decisions = { ...version, Keep: pathsOf('keep'), Overwrite: pathsOf('overwrite') };
  const leftovers = unique(news.flatMap(({ copy }) => (copy.isLeftover ? copy.nodeId : [])));
  return {
    findings,
    preparations: [
      ...(isNeeded ? [{ ...decisions, Nodes, Strict }] : []),
      ...(leftovers.length > 0 ? [{ ...decisions, Nodes: leftovers, Strict: false }] : []),
    ],
    restarts: stale.length > 0 ? services : [],
  };
}

/** The longest path that contains the file decides. Only a plain file can be overwritten. */
function choiceFor({ kind, isKept }: Conflict, file: string, choices: FileChoices): Choice {
  const keep = depthOf(choices.keep, file);
  if (kind === 'file' && depthOf(choices.overwrite, file) > keep) return 'overwrite';
  return keep >= 0 || isKept || kind === 'shipped-database' ? 'keep' : undefined;
}

/** Returns the number of components of the longest path that contains the file, or -1 if none does. */
function depthOf(paths: readonly string[], file: string): number {
  const partsOf = (path: string) => path.split(/[\\/]/).filter((part) => !['', '.'].includes(part));
  const own = partsOf(file);
  const around = paths.map(partsOf).filter((parts) => parts.every((part, at) => own[at] === part));
  return Math.max(-1, ...around.map(({ length }) => length));
}

/** Sends the decisions to the nodes. They take effect only when a task with their version starts. */
export async function prepareBinds(
  api: Pick<ClusterApi, 'post'>,
  stack: string,
  { preparations }: BindPlan,
): Promise<void> {
  const sent = preparations.map((one) =>
    api.post(`${stackPath(stack)}/binds/prepare`, one).catch((cause: unknown) => {
      throw new Error(
        `cannot prepare the update of ${one.Source}: ${messageOf(cause)}. Run the command again`,
        { cause },
      );
    }),
  );
  await Promise.all(sent);
}

const unique = (items: readonly string[]) => [...new Set(items)];
