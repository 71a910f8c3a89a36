import type { VolumeOverviewJson } from '../../../shared/docker/api/volume-overview.ts';
import { printable } from '../../../shared/text/text.ts';
import { follow } from '../../follow/io/follow.ts';
import { reasonPrinter } from '../../output/io/output.ts';
import { copiesOn } from '../lost-node.ts';
import type { Api } from './nodes.ts';

const POLL_MS = 2_000;

/**
 * Waits until the replicated volumes that have a copy on a drained node, and those in `names`, have two current copies
 * on other nodes. It ignores those in `except`. Returns a line for each that still lacks them after `withinMs`.
 */
export async function awaitCopies(
  api: Api,
  {
    nodeId,
    names,
    except = [],
  }: Readonly<{ nodeId: string; names: readonly string[]; except?: readonly string[] }>,
  withinMs: number,
  signal?: AbortSignal,
): Promise<string[]> {
  const endMs = performance.now() + withinMs;
  const showReasons = reasonPrinter();
  const operation = { subject: 'the new copies', check: 'shoal volume ls', intervalMs: POLL_MS };
  return follow({ ...operation, signal }, async () => {
    const { Volumes } = await api.get<VolumeOverviewJson>('/cluster/volumes?skipSizes=1');
    const staying = copiesOn(Volumes, nodeId).filter(({ Name }) => !except.includes(Name));
    const lines = Volumes.filter(
      (row) =>
        staying.includes(row) ||
        (row.ID !== '' && names.includes(row.Name) && row.Health !== 'healthy'),
    ).map(({ Name, Message }) =>
      printable(`volume ${Name}: ${Message || 'waiting for a new copy'}`),
    );
    showReasons(lines);
    return lines.length === 0 || performance.now() > endMs ? lines : undefined;
  });
}
