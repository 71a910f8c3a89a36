// The rule about replicas that should share one copy of their data, but have several.

import type { Service } from '../../shared/gen/shoal/v1/objects.ts';
import { volumeUse } from '../../shared/maintenance/volume-use.ts';
import { isBindVolumeName } from '../../shared/model/volume/derived-volumes.ts';
import { dataText } from '../../shared/model/volume/left-data.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { firstCopy, isLoose, isSpread, splitCopies } from '../model/volumes/locations/bindings.ts';
import type { LocationView } from '../model/volumes/locations/copies.ts';
import { copiesOfService } from '../model/volumes/locations/service-copies.ts';
import { wantsOneCopy } from '../model/volumes/locations/slot-volumes.ts';
import { perNodeChoice } from './data-choices.ts';
import type { Finding } from './finding.ts';

/**
 * Detects tasks that use several copies, although their service has not chosen that. A copy that loses its last task is
 * reported by `dataLeftBehind` instead.
 */
export function copiesSeparate(view: LocationView, service: Service): Finding {
  const own = copiesOfService(view, service).filter(
    ({ data, hasSlot }) =>
      hasSlot && !data.isScratch && !data.isOfSlot && data.sharing !== 'separate',
  );
  const groups = [...Map.groupBy(own, ({ copy }) => copy.volume)]
    .map(([name, all]) => {
      if (isBindVolumeName(name)) return wantsOneCopy(service) ? splitCopies(view, name) : [];
      const copies = all.map(({ copy }) => copy).filter((copy) => !isLoose(view, copy));
      return isSpread(view, service) ? copies : [];
    })
    .filter(({ length }) => length > 1);
  const [copies = []] = groups;
  const usable = copies.filter(({ nodeId }) => !isDown(view.get('node', nodeId)));
  const kept = firstCopy(view, [service], usable) ?? copies[0];
  if (kept === undefined) return {};
  const commands = groups.flatMap((group) => {
    const others = group.filter(({ nodeId }) => nodeId !== kept.nodeId);
    // One command joins all replicas, except for a shipped bind.
    const uses = others.map(({ volume, nodeName }) =>
      volumeUse(volume, kept.nodeName + (isBindVolumeName(volume) ? ` --from ${nodeName}` : '')),
    );
    return [...new Set(uses)];
  });
  const names = groups.map(([first]) => dataText(first?.volume ?? '')).join(' and ');
  const nodes = copies.map(({ nodeName }) => nodeName).sort();
  // Shoal spreads the replicas of an unwritten bind. Other copies are from an earlier release or an earlier choice.
  const isInherited = !groups.flat().some(({ volume }) => isBindVolumeName(volume));
  return {
    ...(isInherited && { severity: 'info' }),
    cause: `the replicas have separate copies of ${names} on ${nodes.join(', ')}, so a file that one of them writes is missing on the other nodes`,
    remedy: `to share one copy, copy the files that you need from the others to ${kept.nodeName} and run ${commands.join(' and ')}. To keep separate copies, ${perNodeChoice(service, kept.volume)}`,
  };
}
