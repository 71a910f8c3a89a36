// Describes the transfers of a release for its history and its progress.
import { CarryPhase, type Release } from '../../../shared/gen/shoal/v1/objects.ts';
import { ReleaseTransfer, type ServiceProgress } from '../../../shared/gen/shoal/v1/releases.ts';
import { isOnNode, isWanted } from '../../../shared/model/service/task-state.ts';
import { isOpenPhase, replacementProgress } from '../../../shared/model/volume/replacement.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { hostnameOf } from '../../model/volumes/claims.ts';
import { replacementTransfer } from '../../safety/transfers.ts';
import type { ReadView } from '../../store/types.ts';
import { activeCarries, carryText } from './carries.ts';
import { replacementOf } from './transfers.ts';

export function transfersOf(view: ReadView, { conversions, carries }: Release): ReleaseTransfer[] {
  const converted = conversions.map((one) => {
    const replacement = replacementOf(view, one);
    const done = replacement?.phase === 'done' ? replacement.volumes : [];
    const { nodeName = '', setAside = '' } = done.find(({ volume }) => volume === one.volume) ?? {};
    return { kind: 'conversion', from: one.volume, to: one.convertTo, nodeName, setAside };
  });
  const copied = carries.map(({ from, to, path, nodeId, phase }) => ({
    kind: 'copy',
    from: from?.source || path,
    to: to?.source ?? '',
    nodeName: phase === CarryPhase.DONE ? hostnameOf(view, nodeId) : '',
  }));
  return [...converted, ...copied].map((one) => ReleaseTransfer.fromPartial(one));
}

/** Returns the services that a running release cannot change or watch until their data is transferred. */
export function transferProgress(view: ReadView, release: Release): ServiceProgress[] {
  const converting = release.conversions.flatMap((one) => {
    const replacement = replacementOf(view, one);
    if (replacement === undefined || !isOpenPhase(replacement.phase)) return [];
    const { covers } = replacementTransfer(view, replacement);
    const text = `converting volume ${one.volume}: ${replacementProgress({ ...replacement, problem: '' })}`;
    return release.services
      .filter(({ serviceId }) => [...view.tasksOfService(serviceId)].some(covers))
      .map(({ name }) => ({ name, text, notice: replacement.problem, noticeKind: '' }));
  });
  const copying = activeCarries(release).map((carry) => {
    const text = `copying ${carry.phase === CarryPhase.PENDING ? '' : 'the last changes from '}${carryText(view, carry)}`;
    const tasks = view.tasksOfService(view.byName('service', carry.from?.service ?? '')?.id ?? '');
    const stopping = [...tasks].find((task) => isOnNode(task) && !isWanted(task.desiredState));
    const node = view.get('node', carry.nodeId);
    const notice =
      node && isDown(node)
        ? `${hostnameOf(view, node.id)} has the data, and is down. The copy continues when that node is back`
        : (carry.obstacle ?? stopping?.status?.err);
    return { name: carry.to?.service ?? '', text, notice: notice ?? '', noticeKind: '' };
  });
  return [...new Map(converting.map((one) => [one.name, one])).values(), ...copying];
}
