// The rule about replicas that should share one copy of their data, but have several.

import type { Service } from '../../shared/gen/shoal/v1/objects.ts';
import { dataText } from '../../shared/model/volume/left-data.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { firstCopy, isLoose, isSpread } from '../model/volumes/locations/bindings.ts';
import { isWritten, type LocationView } from '../model/volumes/locations/copies.ts';
import { copiesOfService, type ServiceCopy } from '../model/volumes/locations/service-copies.ts';
import { perNodeChoice, volumeUse } from './data-choices.ts';
import type { Finding } from './finding.ts';

/** Detects replicas that use several copies, although their service has not chosen that. */
export function copiesSeparate(view: LocationView, service: Service): Finding {
  const all = copiesOfService(view, service);
  const isKept = ({ copy, data, hasSlot }: ServiceCopy) => {
    if (!hasSlot || data.isScratch || data.isOfSlot || isLoose(view, copy)) return false;
    return data.sharing === 'once-written' ? isWritten(view, copy) : data.sharing === 'one';
  };
  const groups = [...Map.groupBy(all.filter(isKept), ({ copy }) => copy.volume).values()].filter(
    ([first, second]) => second && (first?.data.sharing !== 'one' || isSpread(view, service)),
  );
  const copies = groups[0]?.map(({ copy }) => copy) ?? [];
  const usable = copies.filter(({ nodeId }) => !isDown(view.get('node', nodeId)));
  const kept = firstCopy(view, [service], usable) ?? copies[0];
  if (kept === undefined) return {};
  const commands = groups.flatMap((group) => {
    const others = group.filter(({ copy }) => copy.nodeId !== kept.nodeId);
    // One command joins all replicas, except for a shipped bind.
    const uses = others.map(({ copy, data }) =>
      volumeUse(
        copy.volume,
        kept.nodeName + (data.sharing === 'one' ? '' : ` --from ${copy.nodeName}`),
      ),
    );
    return [...new Set(uses)];
  });
  const names = groups.map(([first]) => dataText(first?.copy.volume ?? '')).join(' and ');
  const nodes = copies.map(({ nodeName }) => nodeName).sort();
  return {
    cause: `the replicas have separate copies of ${names} on ${nodes.join(', ')}, so a file that one of them writes is missing on the other nodes`,
    remedy: `to share one copy, copy the files that you need from the others to ${kept.nodeName} and run ${commands.join(' and ')}. To keep separate copies, ${perNodeChoice(service, kept.volume)}`,
  };
}
