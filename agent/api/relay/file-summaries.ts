// Removes from the summaries of a task's files what a caller is not allowed to learn.

import type { HiddenFilesJson } from '../../../shared/docker/api/image-files.ts';
import type { WrittenFilesJson } from '../../../shared/docker/api/written-files.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import { absolutePath } from '../../../shared/project/compose/paths.ts';
import { bodyOf } from '../../../shared/volumes/node-report.ts';
import { json, type Reply } from '../http/http.ts';

/** The calls that everyone who can change a task's service is allowed to make. They return names and sizes, and no content. */
export const SUMMARY_CALLS: ReadonlySet<string> = new Set([
  'GET /containers/{id}/written-files',
  'GET /containers/{id}/hidden-files',
]);

/** Returns a summary without its findings about the content of the mounts at `targets`. */
export async function withoutMounts(reply: Reply, targets: readonly string[]): Promise<Reply> {
  if (targets.length === 0 || (reply.kind !== 'json' && reply.kind !== 'stream')) return reply;
  if (reply.status !== 200) return reply;
  const body = reply.kind === 'json' ? reply.body : parseJson(await bodyOf(reply));
  const summary = body as HiddenFilesJson | WrittenFilesJson;
  const denied = new Set(targets.map((target) => absolutePath('/', target)));
  const isAllowed = (target: string) => !denied.has(absolutePath('/', target));
  return json(
    'Mounts' in summary
      ? { Mounts: summary.Mounts.filter(({ Target }) => isAllowed(Target)) }
      : { ...summary, EmptyVolumes: summary.EmptyVolumes?.filter(isAllowed) },
  );
}
