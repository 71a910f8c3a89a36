// Removes the outdated copies that `shoal volume ls` sums up.
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import type {
  VolumeOverviewJson,
  VolumeRowJson,
} from '../../../shared/docker/api/volume-overview.ts';
import { messageOf } from '../../../shared/errors.ts';
import { nameBeforeSetAside } from '../../../shared/model/volume/volume-name.ts';
import { printable } from '../../../shared/text/text.ts';
import { replacedCopies, replacedText } from '../../../shared/volumes/listing.ts';
import { type Engine, isNotFound } from '../../engine/io/engine.ts';
import { inform, printError, printLine, warn } from '../../output/io/output.ts';
import { announceRemoval } from '../../output/io/removal.ts';
import { volumePath, type waiter } from './volume-progress.ts';

type Wait = ReturnType<typeof waiter>;

/** Removes the outdated copies of the volumes, from one node or from all. A failure does not stop the other removals. */
export async function removeOutdated(
  engine: Engine,
  names: readonly string[],
  node: string | undefined,
  wait: Wait,
): Promise<void> {
  const { Volumes, Warnings, OmitsLocal } = await engine.get<VolumeOverviewJson>(
    '/cluster/volumes?backups=1',
  );
  const nodeId = node && (await engine.get<NodeJson>(`/nodes/${encodeURIComponent(node)}`)).ID;
  const isOnNode = ({ ID, Nodes }: VolumeRowJson) =>
    node === undefined || (ID === '' && Nodes[0]?.ID === nodeId);
  const gaps = [...Warnings, ...(OmitsLocal ? ['local volumes require the hosts permission'] : [])];
  const unknown = names.find((name) => !Volumes.some(({ Name }) => Name === name));
  if (unknown !== undefined)
    throw new Error([`no such volume: ${unknown}. Nothing was removed`, ...gaps].join('\n'));
  const copies = replacedCopies(Volumes)
    .filter(({ ReplacedBy = '' }) => names.includes(ReplacedBy))
    .filter(isOnNode);
  if (copies.length > 0) announceRemoval(engine, replacedText(copies));
  else inform('no outdated copy can be removed');
  let failures = 0;
  for (const copy of copies) {
    try {
      await removeCopy(engine, copy, wait);
      printLine(copyText(copy));
    } catch (error) {
      failures += 1;
      printError(`cannot remove ${copyText(copy)}: ${messageOf(error)}`);
    }
  }
  for (const row of Volumes.filter(isOnNode)) {
    const { Name, Copy, ReplacedBy } = row;
    if (Copy !== 'outdated' || copies.includes(row)) continue;
    if (!names.includes(Name) && !names.includes(nameBeforeSetAside(Name) ?? '')) continue;
    warn(
      ReplacedBy === undefined
        ? `${copyText(row)} was kept, because it is in use, or because the current copy is unavailable`
        : `${copyText(row)} was kept, because it is now a copy of volume ${ReplacedBy}: run "shoal volume rm --outdated ${ReplacedBy}"`,
    );
  }
  for (const gap of gaps) warn(`other outdated copies can remain: ${gap}`);
  if (failures > 0) throw new Error(`${failures} of ${copies.length} copies were not removed`);
}

function copyText({ ID, Name, Nodes }: VolumeRowJson): string {
  return printable(ID === '' ? `${Name} on ${Nodes[0]?.Hostname}` : Name);
}

/** The node checks again that no service uses the copy, because the list can be seconds old. */
async function removeCopy(engine: Engine, { ID, Name, Nodes }: VolumeRowJson, wait: Wait) {
  const path = ID === '' ? `/nodes/${Nodes[0]?.ID}${volumePath(Name)}?unused=1` : volumePath(ID);
  await engine.remove(path).catch((error: unknown) => {
    // A node removes an outdated copy without data automatically.
    if (!isNotFound(error)) throw error;
  });
  if (ID !== '')
    await wait(ID, {
      subject: `the removal of volume ${Name}`,
      isDone: (one) => one === undefined,
    });
}
