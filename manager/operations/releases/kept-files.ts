// Finds the files of writable binds that the nodes have not updated for a release, because tasks had changed them.

import type { Release, ReleaseService } from '../../../shared/gen/shoal/v1/objects.ts';
import { locationOf } from '../../../shared/volumes/node-report.ts';
import { kindOf } from '../../model/services/releases.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { isUpToDate } from '../../model/services/spec-change.ts';
import type { ReadView } from '../../store/types.ts';

/** The kept files of one mount. `paths` are relative to the project, and `nodes` are host names. */
export type KeptBind = Readonly<{
  target: string;
  paths: readonly string[];
  nodes: readonly string[];
}>;

/** Returns what the tasks that a release has created report. The report of an earlier task can predate a user's choice. */
export function keptBinds(
  view: ReadView,
  release: Release,
  { serviceId }: ReleaseService,
): KeptBind[] {
  const service = view.get('service', serviceId);
  if (service === undefined) return [];
  const sinceMs = release.meta?.createdAtMs ?? 0;
  const reports = replicaTasks(view, serviceId)
    .filter(({ meta, status }) => status?.keptFiles && (meta?.createdAtMs ?? 0) >= sinceMs)
    .filter((task) => isUpToDate(task, service))
    .flatMap(({ nodeId, status }) => {
      const found = view.get('node', nodeId);
      const node = found ? locationOf(found).nodeName : nodeId;
      return (status?.keptFiles?.files ?? []).map((file) => ({ ...file, node }));
    });
  return Array.from(
    Map.groupBy(reports, ({ target }) => target),
    ([target, own]) => ({
      target,
      paths: [...new Set(own.map(({ path }) => path))].sort(),
      nodes: [...new Set(own.map(({ node }) => node))].sort(),
    }),
  );
}

/** Reports whether a release is an undo that could not restore all files of a service. */
export function isPartlyUndone(view: ReadView, release: Release, service: string): boolean {
  const entry = kindOf(release) === 'undo' && release.services.find(({ name }) => name === service);
  return entry ? keptBinds(view, release, entry).length > 0 : false;
}

/** Returns why the files were not applied, followed by the remedy. */
export function keptReason(release: Release, { paths, nodes }: KeptBind): string {
  const [only = '', second] = paths;
  const path = second === undefined && /^[\w./-]+$/.test(only) ? only : 'PATH';
  const command =
    kindOf(release) === 'undo'
      ? `run "shoal stack rollback ${release.stack} --overwrite-file ${path}"`
      : `deploy with --overwrite-file ${path}`;
  return `the version that tasks have written on ${nodes.join(', ')} was kept. To replace that version, ${command}. To accept it, use --keep-file instead`;
}
