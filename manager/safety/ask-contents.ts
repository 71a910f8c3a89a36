import type { Clock } from '../../shared/clock.ts';
import { messageOf } from '../../shared/errors.ts';
import type { Node, NodeContents, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { parseJson } from '../../shared/json/fields.ts';
import {
  type ContentsQuery,
  contentsTarget,
  nodeContentsJson,
} from '../../shared/volumes/contents-request.ts';
import {
  bodyOf,
  checkResponse,
  locationOf,
  type NodeGet,
} from '../../shared/volumes/node-report.ts';

export type ContentsDeps = Readonly<{ clock: Clock; getFromNode: NodeGet }>;

/**
 * Asks a node what its storage holds now. The stored report can be seconds old, which is too old for a deletion. If the node
 * does not respond, the result is its stored report with the reason as its `problem`. The function never rejects.
 */
export async function askContents(
  { clock, getFromNode }: ContentsDeps,
  node: Node,
  { timeoutMs, ...query }: ContentsQuery & Readonly<{ timeoutMs: number }>,
  signal?: AbortSignal,
): Promise<NodeContents> {
  const late = new AbortController();
  const timer = clock.after(timeoutMs, () => late.abort(new Error('no response in time')));
  const within = AbortSignal.any([late.signal, ...(signal ? [signal] : [])]);
  try {
    const response = await getFromNode(locationOf(node), contentsTarget(query), within);
    await checkResponse(response);
    return nodeContentsJson.decode(parseJson(await bodyOf(response)), '');
  } catch (error) {
    const cause = messageOf(within.aborted ? within.reason : error);
    const storage = node.description?.contents?.storage ?? [];
    return { storage, problem: `the node cannot be asked for its data: ${cause}` };
  } finally {
    timer.cancel();
  }
}

/** Returns the `readyMs` of a query for the files that tasks have written outside their mounts. */
export function readyTimesOf(tasks: readonly Task[]): Map<string, number> {
  return new Map(
    tasks.map(({ status }) => [
      status?.container?.containerId ?? '',
      status?.readyAtMs ?? status?.atMs ?? 0,
    ]),
  );
}
